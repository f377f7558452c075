//! The pages of the console.

use crate::Target;
use crate::loopback::exchange;
use synod_access::AccessControl;
use synod_frontend::{Frontend, ShutdownSignal};
use synod_service::Limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// The rest of a request line after `GET /console/`, which may go on with header lines.
pub(crate) const CONSOLE: Target = Target {
    name: "console",
    run: |input| {
        let at = input.iter().position(|byte| *byte == b'\n').unwrap_or(input.len());
        let (target, headers) = input.split_at(at);
        let request =
            [b"GET /console/", target, b" HTTP/1.1\nhost: localhost", headers, b"\n\n"].concat();
        exchange(serve, async |mut socket| {
            socket.write_all(&request).await.ok()?;
            let mut start = *b"HTTP/1.1 000";
            socket.read_exact(&mut start).await.ok()?;
            Some(start.ends_with(b"200"))
        })
    },
    seeds: || {
        let seeds = [
            "keys?prefix=a%2F%FF&from=a/b+c\ncookie: a=b; synod-0=token",
            "leases?from=-1",
            "locks?from=9223372036854775807",
            "lock?name=a&name-rest=-",
            "services?name=web&after=web/a",
            "users?from=root\nsynod-quick: 1",
        ];
        seeds.map(Into::into).into()
    },
    is_slow: true,
};

async fn serve(listener: TcpListener, access: AccessControl) {
    let server = |closing| {
        let mut frontend = Frontend::new(access, closing);
        frontend.extensions.insert(synod_console::SITE);
        synod_server::client_port::serve_with(
            listener.into(),
            frontend,
            Limits::default(),
            |routes| routes,
        )
    };
    ShutdownSignal::run(std::future::pending(), server).await;
}
