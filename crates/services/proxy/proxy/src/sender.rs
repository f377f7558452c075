//! A connection to a server, for requests of any kind.

use crate::limits::HEADERS_MAX;
use crate::server_stream::ServerStream;
use crate::sockets::connect;
use crate::upload::Upload;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::TrySendError;
use hyper::client::conn::http1::{Builder, SendRequest};
use std::io;
use tokio::task::AbortHandle;

/// Closes the connection when it is dropped, also if the server does not take what was sent.
pub(crate) struct Sender {
    requests: SendRequest<Upload>,
    connection: AbortHandle,
}

impl Sender {
    pub(crate) async fn open(address: &str) -> io::Result<Self> {
        let stream = ServerStream::new(connect(address).await?);
        let handshake = Builder::new()
            .max_headers(HEADERS_MAX)
            .preserve_header_case(true)
            // `hyper` repairs both, as RFC 9112 asks of intermediaries (sections 5.1 and 5.2).
            .allow_spaces_after_header_name_in_responses(true)
            .allow_obsolete_multiline_headers_in_responses(true)
            .handshake(stream);
        let (requests, connection) = handshake.await.map_err(io::Error::other)?;
        let connection = tokio::spawn(async move {
            // `send` returns the error.
            let _ = connection.with_upgrades().await;
        });
        Ok(Self { requests, connection: connection.abort_handle() })
    }

    pub(crate) async fn send(
        &mut self,
        request: Request<Upload>,
    ) -> Result<Response<Incoming>, TrySendError<Request<Upload>>> {
        self.requests.try_send_request(request).await
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.requests.is_ready()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.requests.is_closed()
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        self.connection.abort();
    }
}
