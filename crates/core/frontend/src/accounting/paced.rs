//! Slows a body down to its user's limit of bytes.
//!
//! Bytes pass first, and the pause follows. So a response of one frame occupies no memory while it is paid for.

use super::Throttle;
use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use http_body_util::BodyExt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::time::{Sleep, sleep};
use tonic::Status;
use tonic::body::Body;

/// A transfer passes in pieces of this fraction of a second, so that a few of them do not use up the time that the user's other
/// requests may wait.
const PIECES_PER_SECOND: u64 = 50;

/// Smaller pieces would cost more in headers and system calls than they carry.
const PIECE_BYTES_MIN: usize = 1 << 10;

struct Paced {
    body: Body,
    throttle: Throttle,
    splits_frames: bool,
    /// What is left of the last frame.
    rest: Bytes,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Throttle {
    /// Paces a body in small pieces.
    pub(super) fn pace(&self, body: Body) -> Body {
        self.paced(body, true)
    }

    /// Charges the messages of a gRPC call. Only a stream is paced: a single message passes at once, and its bytes
    /// delay the user's next requests.
    pub(crate) fn pace_messages(&self, body: Body, is_stream: bool) -> Body {
        if is_stream {
            return self.paced(body, false);
        }
        let throttle = self.clone();
        Body::new(body.map_frame(move |frame| {
            if let Some(data) = frame.data_ref() {
                throttle.charge_bytes(data.len() as u64);
            }
            frame
        }))
    }

    fn paced(&self, body: Body, splits_frames: bool) -> Body {
        let throttle = self.clone();
        Body::new(Paced { body, throttle, splits_frames, rest: Bytes::new(), pause: None })
    }
}

impl Paced {
    fn piece_bytes_max(&self) -> usize {
        let bytes_per_second = self.throttle.limits().bytes_per_second;
        if !self.splits_frames || bytes_per_second == 0 {
            return usize::MAX;
        }
        let bytes = usize::try_from(bytes_per_second / PIECES_PER_SECOND).unwrap_or(usize::MAX);
        bytes.max(PIECE_BYTES_MIN)
    }

    /// Takes the next piece of `rest`, and charges it.
    fn take_piece(&mut self) -> Bytes {
        let bytes = self.rest.len().min(self.piece_bytes_max());
        let wait = self.throttle.charge_bytes(bytes as u64);
        if !wait.is_zero() {
            self.pause = Some(Box::pin(sleep(wait)));
        }
        if bytes == self.rest.len() {
            // An empty remainder would keep the frame's memory.
            return std::mem::take(&mut self.rest);
        }
        self.rest.split_to(bytes)
    }
}

impl HttpBody for Paced {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        if let Some(pause) = &mut this.pause {
            ready!(pause.as_mut().poll(context));
            this.pause = None;
        }
        if this.rest.is_empty() {
            let frame = match ready!(Pin::new(&mut this.body).poll_frame(context)) {
                Some(Ok(frame)) => frame,
                ended => return Poll::Ready(ended),
            };
            match frame.into_data() {
                Ok(data) => this.rest = data,
                Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
            }
        }
        Poll::Ready(Some(Ok(Frame::data(this.take_piece()))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let (inner, rest) = (self.body.size_hint(), self.rest.len() as u64);
        let mut hint = SizeHint::new();
        hint.set_lower(inner.lower().saturating_add(rest));
        if let Some(upper) = inner.upper() {
            hint.set_upper(upper.saturating_add(rest));
        }
        hint
    }
}
