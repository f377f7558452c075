//! Finds out when a development cluster can store files.

use std::io;
use std::time::Duration;
use synod_tls::{ClientFiles, ClientTls, Identity, Stream, Trust};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;

/// The pause between two requests to a port that is not ready.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Waits until none of these ports for S3 answers that it is unavailable.
pub(crate) async fn wait_until_available(ports: &[u16], identity: Option<&Identity>) {
    for port in ports {
        while !is_available(*port, identity).await.unwrap_or(false) {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Asks for the buckets, without a signature. A port refuses that only once it could serve it.
async fn is_available(port: u16, identity: Option<&Identity>) -> io::Result<bool> {
    let address = format!("127.0.0.1:{port}");
    let mut stream = connect(&address, identity).await?;
    let request = format!("GET / HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut status = [0; "HTTP/1.1 503".len()];
    stream.read_exact(&mut status).await?;
    Ok(!status.ends_with(b"503"))
}

async fn connect(address: &str, identity: Option<&Identity>) -> io::Result<Stream> {
    let socket = TcpStream::connect(address).await?;
    let Some(identity) = identity else { return Ok(socket.into()) };
    let trust = Trust::Authorities(identity.certificate.clone());
    let tls = ClientTls::for_clients(ClientFiles { trust, identity: None, self_signed: None });
    Ok(tls.map_err(io::Error::other)?.without_http2().connect(address, socket).await?)
}
