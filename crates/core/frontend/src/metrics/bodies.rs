//! Counts the bytes of bodies as they pass.

use super::count::RunningCall;
use super::{AccountedCall, Metrics};
use bytes::Bytes;
use http_body::Frame;
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::codegen::Body as HttpBody;
use tonic::{Code, Status, body::Body};

/// The direction of a body.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Direction {
    In,
    Out,
}

/// A body that is counted. That of a streamed response also ends its call, when it ends or is
/// dropped.
pub(super) struct CountedBody {
    pub(super) body: Body,
    pub(super) direction: Direction,
    /// `None` for a call outside of the API, which is only accounted.
    pub(super) metrics: Option<Metrics>,
    pub(super) running: Option<RunningCall>,
    pub(super) accounted: Arc<Mutex<AccountedCall>>,
}

impl CountedBody {
    fn count(&mut self, frame: &Frame<Bytes>) {
        if let Some(data) = frame.data_ref() {
            let mut accounted = self.accounted.lock();
            match self.direction {
                Direction::In => {
                    self.metrics.iter().for_each(|it| it.count_received(data.len()));
                    accounted.entry.whole.received_bytes += data.len() as u64;
                }
                Direction::Out => {
                    self.metrics.iter().for_each(|it| it.count_sent(data.len()));
                    accounted.entry.whole.sent_bytes += data.len() as u64;
                }
            }
            accounted.flush();
        }
        if let Some(trailers) = frame.trailers_ref().filter(|_| self.direction == Direction::Out) {
            let status = Status::from_header_map(trailers);
            self.accounted.lock().answered(status.as_ref());
            if let Some(running) = &mut self.running {
                running.end(status.map_or(Code::Unknown, |status| status.code()));
            }
        }
    }
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &frame {
            self.count(frame);
        }
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> http_body::SizeHint {
        self.body.size_hint()
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
