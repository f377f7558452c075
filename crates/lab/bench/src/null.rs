//! A server that answers every call with an empty message. Measuring it shows the limits of the
//! load generator, the protocol and the machine.

use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use http::{HeaderMap, HeaderValue, Request, Response, header};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::net::{TcpListener, TcpStream};

/// An empty gRPC message: the compression flag and a length of zero.
const EMPTY: [u8; 5] = [0; 5];

/// The flow-control window of a connection, large enough never to limit a measurement.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;

/// Serves until accepting fails. `answered` counts the answers.
///
/// # Errors
/// A connection cannot be accepted.
pub fn serve(
    listener: TcpListener,
    answered: Arc<AtomicU64>,
) -> Pin<Box<dyn Future<Output = io::Result<()>> + Send>> {
    // The box keeps the server's code in this crate, which is optimized whatever its caller is.
    Box::pin(accept(listener, answered))
}

async fn accept(listener: TcpListener, answered: Arc<AtomicU64>) -> io::Result<()> {
    loop {
        let (socket, _) = listener.accept().await?;
        socket.set_nodelay(true)?;
        tokio::spawn(serve_connection(socket, answered.clone()));
    }
}

/// Serves one connection. The caller ignores errors, which concern only the client.
async fn serve_connection(socket: TcpStream, answered: Arc<AtomicU64>) -> Result<(), h2::Error> {
    let mut builder = h2::server::Builder::new();
    builder.initial_connection_window_size(CONNECTION_WINDOW_BYTES);
    let mut connection = builder.handshake(socket).await?;
    while let Some(asked) = connection.accept().await {
        let (request, respond) = asked?;
        tokio::spawn(answer(request, respond, answered.clone()));
    }
    Ok(())
}

async fn answer(
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
    answered: Arc<AtomicU64>,
) -> Result<(), h2::Error> {
    let mut body = request.into_body();
    while let Some(data) = body.data().await {
        body.flow_control().release_capacity(data?.len())?;
    }
    let mut head = Response::new(());
    let grpc = HeaderValue::from_static("application/grpc");
    head.headers_mut().insert(header::CONTENT_TYPE, grpc);
    let mut answer = respond.send_response(head, false)?;
    answer.send_data(Bytes::from_static(&EMPTY), false)?;
    let mut status = HeaderMap::new();
    status.insert("grpc-status", HeaderValue::from_static("0"));
    answer.send_trailers(status)?;
    answered.fetch_add(1, Ordering::Relaxed);
    Ok(())
}
