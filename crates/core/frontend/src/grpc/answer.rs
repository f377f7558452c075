//! Sends the answer to a unary call, and detects that the client has cancelled it.

use crate::http::window::send_within_window;
use bytes::Bytes;
use h2::server::SendResponse;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;
use synod_memory::{FREE_BYTES_MAX, Pool};
use tonic::Status;
use tonic::codegen::http::header::CONTENT_TYPE;
use tonic::codegen::http::{HeaderMap, HeaderValue, Response};

/// Awaits an answer; `None` if the client cancels the call first. The future that makes the answer
/// is then dropped.
pub(crate) async fn unless_cancelled<T>(
    respond: &mut SendResponse<Bytes>,
    answer: impl Future<Output = T>,
) -> Option<T> {
    let mut answer = pin!(answer);
    poll_fn(|context| match answer.as_mut().poll(context) {
        Poll::Ready(answer) => Poll::Ready(Some(answer)),
        Poll::Pending => respond.poll_reset(context).map(|_| None),
    })
    .await
}

/// Sends a framed message or an error.
///
/// # Errors
/// If the client is gone.
pub(super) async fn send(
    respond: &mut SendResponse<Bytes>,
    answer: Result<Bytes, Status>,
    responses: &Pool,
) -> Result<(), h2::Error> {
    match answer {
        Ok(message) => {
            let mut head = Response::new(());
            let kind = HeaderValue::from_static("application/grpc");
            head.headers_mut().insert(CONTENT_TYPE, kind);
            let mut stream = respond.send_response(head, false)?;
            if message.len() <= FREE_BYTES_MAX {
                stream.send_data(message, false)?;
            } else {
                Box::pin(send_within_window(&mut stream, message, responses)).await?;
            }
            let mut trailers = HeaderMap::with_capacity(1);
            trailers.insert("grpc-status", HeaderValue::from_static("0"));
            stream.send_trailers(trailers)
        }
        Err(status) => {
            let (head, ()) = status.into_http::<()>().into_parts();
            respond.send_response(Response::from_parts(head, ()), true).map(drop)
        }
    }
}
