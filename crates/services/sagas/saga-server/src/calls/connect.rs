//! Opens connections to services.

use super::failed::FailedAddresses;
use crate::allow_list::{is_encrypted, port_of};
use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;
use synod_frontend::DescriptorLimit;
use synod_tls::{ClientTls, Stream, dial_any};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout_at};

/// The pool goes on connecting after a call has given up. This is long enough for two lost SYN packets.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) tls: Arc<OnceLock<ClientTls>>,
    /// Services share the file descriptors of clients, so that the node keeps its own.
    pub(crate) descriptors: DescriptorLimit,
}

/// What the pool asks for a new connection.
#[derive(Clone)]
pub(super) struct Dialler {
    pub(super) connector: Connector,
    pub(super) failed: FailedAddresses,
}

impl Dialler {
    async fn connect(self, uri: Uri) -> io::Result<Socket> {
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        let late = |_| Err(io::Error::other("no connection in time"));
        let address = format!("{}:{}", uri.host().unwrap_or_default(), port_of(&uri).unwrap_or(0));
        let socket = timeout_at(deadline, self.dial(&address)).await.unwrap_or_else(late)?;
        let chosen = socket.peer_addr()?;
        let stream = timeout_at(deadline, self.connector.set_up(&uri, &address, socket)).await;
        let stream = stream.unwrap_or_else(|_| Err(io::Error::other("no TLS handshake in time")));
        Ok(Socket(TokioIo::new(stream.inspect_err(|_| self.failed.add(chosen))?), chosen))
    }

    async fn dial(&self, address: &str) -> io::Result<TcpStream> {
        let mut addresses: Vec<_> = lookup_host(address).await?.collect();
        self.failed.sort(&mut addresses);
        dial_any(&addresses).await
    }
}

impl Connector {
    async fn set_up(&self, uri: &Uri, address: &str, socket: TcpStream) -> io::Result<Stream> {
        if !self.descriptors.allows(&socket) {
            return Err(io::Error::other(
                "this member has no file descriptor left: raise its limit of open files",
            ));
        }
        socket.set_nodelay(true)?;
        match (is_encrypted(uri), self.tls.get()) {
            (false, _) => Ok(Stream::from(socket)),
            (true, Some(tls)) => {
                let secured = tls.connect(address, socket).await;
                secured.map_err(|error| io::Error::other(format!("TLS: {error}")))
            }
            (true, None) => Err(io::Error::other("this member trusts no CA: set --saga-ca-file")),
        }
    }
}

impl tower::Service<Uri> for Dialler {
    type Response = Socket;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Socket>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

/// A connection as the pool needs it.
pub(super) struct Socket(TokioIo<Stream>, SocketAddr);

impl Connection for Socket {
    fn connected(&self) -> Connected {
        Connected::new().extra(self.1)
    }
}

impl Read for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl Write for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
