//! HTTP/1.1 for a protocol with large bodies, on ports of its own.
//!
//! Unlike the connections of [`serve`](super::serve), these have no write buffer, which would copy every byte. There is no
//! HTTP/2: its flow-control windows would let one connection hold megabytes for each request.
//!
//! # Invariants
//! - A client that stops reading loses its connection, and with it the memory of its response.
//! - A client that is still sending when the server closes the connection gets the response, not a reset.

use super::keepalive::Activity;
use super::{Services, http1};
use crate::accept::Accepted;
use crate::client_port::ClientPort;
use crate::limits::{LINGER_TIMEOUT, SEND_TIMEOUT, TRANSFER_BUFFER_BYTES_MAX};
use crate::metrics::protocols::ProtocolCounters;
use crate::protocol::until_one_ends;
use crate::shutdown::ShutdownSignal;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http_body::{Frame, SizeHint};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use synod_memory::Pool;
use synod_tls::Stream;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Response;
use tonic::codegen::http::header::CONTENT_LENGTH;
use tower::ServiceExt;

/// Serves at least one port until `closing`, and counts their connections. Responses are charged to `documents`, except for
/// downloads, which state their `Content-Length` and have limits of their own.
#[must_use]
pub fn serve_transfers(
    ports: Vec<ClientPort>,
    services: &Services,
    documents: &Pool,
    counters: &Arc<ProtocolCounters>,
    closing: &ShutdownSignal,
) -> BoxFuture<'static, ()> {
    let accept = |port: ClientPort| {
        let (name, closed) = (counters.name(), closing.clone().signal());
        let (services, documents, counters, closing) =
            (services.clone(), documents.clone(), Arc::clone(counters), closing.clone());
        let serve = move |accepted| {
            let open = counters.connect();
            let served = serve_connection(
                accepted,
                services.clone(),
                documents.clone(),
                closing.clone(),
                SEND_TIMEOUT,
            );
            async move {
                let _open = open;
                served.await
            }
        };
        port.without_http2().accept(name, serve, closed)
    };
    until_one_ends(ports.into_iter().map(accept).collect(), closing.clone())
}

async fn serve_connection(
    accepted: Accepted,
    services: Services,
    documents: Pool,
    closing: ShutdownSignal,
    send_timeout: Duration,
) -> io::Result<()> {
    let (peer, activity) = (accepted.peer(), Activity::default());
    let mut http = http1::builder(activity.clone());
    http.max_buf_size(TRANSFER_BUFFER_BYTES_MAX);
    let memory = Arc::new(ResponseMemory { pool: documents, is_charged: AtomicBool::new(false) });
    let of_responses = Arc::clone(&memory);
    let services = Services::new(services.map_response(move |it| of_responses.charge(it)));
    let mut connection =
        Connection { stream: accepted.stream, activity, send_timeout, memory, stalled: None };
    let served = http1::run(&http, &mut connection, peer, services, closing.clone()).await;
    tokio::select! {
        _ = timeout(LINGER_TIMEOUT, linger(connection.stream)) => {}
        () = closing.signal() => {}
    }
    served.map_err(io::Error::other)
}

/// Discards what the client still sends. Closing a socket with unread bytes resets it (RFC 9112, section 9.6).
async fn linger(mut stream: Stream) -> io::Result<u64> {
    stream.shutdown().await?;
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
}

/// The memory of one connection's responses.
struct ResponseMemory {
    pool: Pool,
    /// Whether the last response draws on the pool.
    is_charged: AtomicBool,
}

impl ResponseMemory {
    fn charge(&self, response: Response<Body>) -> Response<Body> {
        let is_download = response.headers().contains_key(CONTENT_LENGTH);
        self.is_charged.store(!is_download, Ordering::Relaxed);
        if is_download {
            return response;
        }
        response.map(|body| Body::new(Charged { body, pool: self.pool.clone() }))
    }

    /// Completes once a client that does not read has to give its memory up.
    async fn stalled(self: Arc<Self>) {
        self.pool.stalled().await;
        if !self.is_charged.load(Ordering::Relaxed) {
            std::future::pending().await
        }
    }
}

/// A body whose frames count until the socket has taken them. Unlike `map_frame`, it keeps the length of `body`.
struct Charged {
    body: Body,
    pool: Pool,
}

impl http_body::Body for Charged {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        polled.map_ok(|frame| frame.map_data(|data| self.pool.charge(0).attach(data)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A stream whose writes fail if they make no progress.
struct Connection {
    stream: Stream,
    activity: Activity,
    send_timeout: Duration,
    memory: Arc<ResponseMemory>,
    /// Runs while the client accepts no bytes.
    stalled: Option<BoxFuture<'static, ()>>,
}

impl Connection {
    fn send<T>(
        &mut self,
        context: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut Stream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if let Poll::Ready(written) = write(Pin::new(&mut self.stream), context) {
            self.stalled = None;
            return Poll::Ready(written);
        }
        let stalled = self.stalled.get_or_insert_with(|| {
            timeout(self.send_timeout, Arc::clone(&self.memory).stalled()).map(drop).boxed()
        });
        ready!(stalled.as_mut().poll(context));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client stopped reading")))
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.activity.note();
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.send(context, |stream, context| stream.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.send(context, |stream, context| stream.poll_write_vectored(context, slices))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.send(context, |stream, context| stream.poll_flush(context))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.send(context, |stream, context| stream.poll_shutdown(context))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::StreamBody;
    use std::convert::Infallible;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::sync::watch;

    #[tokio::test]
    #[ignore = "slow set: real sockets wait for real time"]
    async fn a_client_that_stops_reading_loses_its_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let accepted = Accepted::from(Stream::from(listener.accept().await.unwrap().0));
        client.write_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
        let endless = tower::service_fn(async |_| {
            let frame = || Ok::<_, Infallible>(Frame::data(Bytes::from_static(&[0; 4096])));
            Ok(Response::new(Body::new(StreamBody::new(futures::stream::repeat_with(frame)))))
        });
        let (_closer, closing) = watch::channel(false);
        let served = serve_connection(
            accepted,
            Services::new(endless),
            synod_memory::Memory::default().listings,
            closing.into(),
            Duration::from_millis(50),
        );
        let error = served.await.unwrap_err();
        assert!(format!("{error:?}").contains("stopped reading"), "{error:?}");
    }
}
