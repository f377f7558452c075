//! Opens connections to services.

use crate::allow_list::{is_encrypted, port_of};
use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use synod_port::DescriptorLimit;
use synod_tls::{ClientTls, Stream};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The pool goes on connecting after a call has given up. This is long enough for two lost SYN packets.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) tls: Option<ClientTls>,
    /// Services share the file descriptors of clients, so that the node keeps its own.
    pub(crate) descriptors: DescriptorLimit,
}

impl Connector {
    async fn connect(self, uri: Uri) -> io::Result<Socket> {
        let address = format!("{}:{}", uri.host().unwrap_or_default(), port_of(&uri).unwrap_or(0));
        let socket = TcpStream::connect(&address).await?;
        if !self.descriptors.allows(&socket) {
            return Err(io::Error::other(
                "this member has no file descriptor left: raise its limit of open files",
            ));
        }
        socket.set_nodelay(true)?;
        let stream = match (is_encrypted(&uri), self.tls) {
            (false, _) => Stream::from(socket),
            (true, Some(tls)) => {
                let secured = tls.connect(&address, socket).await;
                secured.map_err(|error| io::Error::other(format!("TLS: {error}")))?
            }
            (true, None) => {
                return Err(io::Error::other("this member trusts no CA: set --saga-ca-file"));
            }
        };
        Ok(Socket(TokioIo::new(stream)))
    }
}

impl tower::Service<Uri> for Connector {
    type Response = Socket;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Socket>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connecting = timeout(CONNECT_TIMEOUT, self.clone().connect(uri));
        Box::pin(async { connecting.await.map_err(|_| io::Error::other("no connection in time"))? })
    }
}

/// A connection as the pool needs it.
pub(crate) struct Socket(TokioIo<Stream>);

impl Connection for Socket {
    fn connected(&self) -> Connected {
        Connected::new()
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
