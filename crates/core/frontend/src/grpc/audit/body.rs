//! Keeps the first message of a request.

use super::CallMessage;
use bytes::{Buf, Bytes, BytesMut};
use http_body::Frame;
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Body as HttpBody;

/// How much of a message is kept. Administrative requests, and the names in others, are shorter.
const MESSAGE_BYTES_MAX: usize = 4096;

/// What gRPC puts before a message: a flag and the length.
const PREFIX_BYTES: usize = 5;

/// The beginning of a request's body, once it was received.
#[derive(Clone, Default)]
pub(crate) struct FirstMessage(Arc<Mutex<BytesMut>>);

impl FirstMessage {
    /// Keeps the beginning of a body as it passes.
    pub(crate) fn observe(&self, body: Body) -> Body {
        Body::new(ObservedBody { body, first: self.clone() })
    }

    fn add(&self, data: &[u8]) {
        let mut kept = self.0.lock();
        let space = MESSAGE_BYTES_MAX.saturating_sub(kept.len());
        kept.extend_from_slice(&data[..data.len().min(space)]);
    }
}

impl CallMessage for FirstMessage {
    /// `None` if the message is longer than what is kept.
    fn get(&self) -> Option<Bytes> {
        let mut kept = self.0.lock().clone();
        if kept.len() < PREFIX_BYTES {
            return None;
        }
        kept.advance(1);
        let length = kept.get_u32() as usize;
        (kept.len() >= length).then(|| kept.split_to(length).freeze())
    }
}

struct ObservedBody {
    body: Body,
    first: FirstMessage,
}

impl HttpBody for ObservedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(data) = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref()) {
            self.first.add(data);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_taken_once_it_is_complete() {
        let first = FirstMessage::default();
        assert_eq!(first.get(), None);
        first.add(&[0, 0, 0]);
        first.add(&[0, 3, b'a']);
        assert_eq!(first.get(), None);
        first.add(&[b'b', b'c', 0]);
        assert_eq!(first.get().as_deref(), Some(&b"abc"[..]));
        let long = FirstMessage::default();
        long.add(&[0, 0, 1, 0, 0]);
        long.add(&vec![b'x'; 1 << 20]);
        assert_eq!(long.get(), None, "it is too long");
    }
}
