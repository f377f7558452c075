//! Ends a stream of messages early.

use bytes::Bytes;
use http_body::Frame;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Body as HttpBody;
use tonic::codegen::http::HeaderMap;

/// The status with which a stream ends early.
type End = Pin<Box<dyn Future<Output = Status> + Send>>;

/// Passes on responses until `end` completes. Then it drops them, which ends the work behind them, and sends the status.
pub(super) fn responses_until(body: Body, end: End) -> Body {
    let last = |status: Status| {
        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
    };
    Body::new(Until { body: Some(body), end, last })
}

/// Passes on requests until `end` completes. Then the service gets the status instead of the next one.
pub(super) fn requests_until(body: Body, end: End) -> Body {
    Body::new(Until { body: Some(body), end, last: Err })
}

struct Until {
    /// `None` after the last frame.
    body: Option<Body>,
    end: End,
    last: fn(Status) -> Result<Frame<Bytes>, Status>,
}

impl HttpBody for Until {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let Some(body) = &mut this.body else { return Poll::Ready(None) };
        // A frame of `tonic` has whole responses, so their stream may end after any of them.
        if let Poll::Ready(status) = this.end.as_mut().poll(context) {
            this.body = None;
            return Poll::Ready(Some((this.last)(status)));
        }
        let frame = ready!(Pin::new(body).poll_frame(context));
        if !matches!(&frame, Some(Ok(frame)) if frame.is_data()) {
            this.body = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::{BodyExt, Full};

    #[tokio::test]
    async fn a_service_never_takes_an_upload_that_was_cut_for_complete() {
        let upload = Body::new(Full::new(Bytes::from_static(b"rest")));
        let end = Box::pin(async { Status::permission_denied("withdrawn") });
        assert_eq!(requests_until(upload, end).collect().await.unwrap_err().message(), "withdrawn");
    }
}
