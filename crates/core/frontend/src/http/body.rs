//! Answers calls through a [`Services`] stack, and converts bodies between `h2` and `http-body`.

use super::Services;
use super::panics::{Panicked, contain, response_to_panic};
use super::window::{send_within_window, wait_for_capacity};
use crate::grpc::answer::unless_cancelled;
use crate::grpc::deadline::{time_limit, within};
use crate::grpc::is_grpc;
use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use http_body::{Body as HttpBody, Frame};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use synod_memory::{FREE_BYTES_MAX, Pool};
use tonic::body::Body;
use tonic::codegen::http::header::CONTENT_LENGTH;
use tonic::codegen::http::{Extensions, HeaderValue, Method, Request, Response};
use tower::Service;

/// Answers one request, unless its client cancels it first.
pub(super) async fn handle(
    mut services: Services,
    responses: Pool,
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
) {
    let time_limit = time_limit(request.headers());
    let only_head = request.method() == Method::HEAD;
    let (path, is_grpc) = (request.uri().path().to_owned(), is_grpc(&request));
    let request = request.map(|body| Body::new(RequestBody(body)));
    let answer = async { services.call(request).await.map_err(|never| match never {}) };
    let answer = contain(&path, within(time_limit, answer));
    let Some(answer) = unless_cancelled(&mut respond, answer).await else { return };
    let answer = match answer {
        Ok(answer) => answer.unwrap_or_else(|status| status.into_http()),
        Err(Panicked) => response_to_panic(is_grpc),
    };
    let (mut head, body) = answer.into_parts();
    if let Some(length) = body.size_hint().exact()
        && !body.is_end_stream()
    {
        head.headers.entry(CONTENT_LENGTH).or_insert_with(|| HeaderValue::from(length));
    }
    let reserved = std::mem::take(&mut head.extensions);
    let ends = only_head || body.is_end_stream();
    // An error means that the client is gone. Dropping the body stops its source.
    if let Ok(mut stream) = respond.send_response(Response::from_parts(head, ()), ends)
        && !ends
        && let Err(Panicked) = contain(&path, send(body, reserved, &mut stream, &responses)).await
    {
        // gRPC clients report it as `Internal`.
        stream.send_reset(Reason::INTERNAL_ERROR);
    }
}

/// The body of a request.
struct RequestBody(RecvStream);

impl HttpBody for RequestBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        if let Some(data) = ready!(self.0.poll_data(context)) {
            return Poll::Ready(match data {
                Ok(data) => {
                    // Reopens the window for what was read. An error means that nothing more will
                    // arrive.
                    let _ = self.0.flow_control().release_capacity(data.len());
                    Some(Ok(Frame::data(data)))
                }
                // A client that cancels its call sends no more. That is not an error.
                Err(error) if matches!(error.reason(), Some(Reason::CANCEL | Reason::NO_ERROR)) => {
                    None
                }
                Err(error) => Some(Err(error)),
            });
        }
        let trailers = ready!(self.0.poll_trailers(context))?;
        Poll::Ready(trailers.map(Frame::trailers).map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }
}

/// Sends a body as fast as the client reads it. A frame waits until the window has room for its
/// beginning, and no other is made meanwhile. A stream without data reserves no room, which others
/// would lack. `reserved` has the memory that the service has reserved for making the first frame.
async fn send(
    body: Body,
    mut reserved: Extensions,
    stream: &mut SendStream<Bytes>,
    responses: &Pool,
) -> Result<(), h2::Error> {
    let mut body = pin!(body);
    loop {
        let frame = poll_fn(|context| match body.as_mut().poll_frame(context) {
            Poll::Ready(frame) => Poll::Ready(Ok(frame)),
            Poll::Pending => stream.poll_reset(context).map(|reason| Err(h2::Error::from(reason?))),
        });
        let Some(frame) = frame.await? else { return stream.send_data(Bytes::new(), true) };
        let Ok(frame) = frame else {
            stream.send_reset(Reason::INTERNAL_ERROR);
            return Ok(());
        };
        match frame.into_data() {
            Ok(data) if data.len() > FREE_BYTES_MAX => {
                let data = responses.charge(data.len()).attach(data);
                reserved.clear();
                send_within_window(stream, data, responses).await?;
            }
            Ok(data) => {
                let ends = body.is_end_stream();
                if !data.is_empty() {
                    poll_fn(|context| wait_for_capacity(stream, 1, context)).await?;
                }
                stream.send_data(data, ends)?;
                if ends {
                    return Ok(());
                }
            }
            Err(frame) => {
                if let Ok(trailers) = frame.into_trailers() {
                    return stream.send_trailers(trailers);
                }
            }
        }
    }
}
