//! The body of a request, in pieces that need not be copied.

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use ring::digest;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::task::yield_now;

/// How much is hashed before other requests get the thread: less than 1 ms on a CPU without SHA instructions.
const HASHED_BYTES: usize = 128 << 10;

/// The body of a request.
#[derive(Default)]
pub(crate) struct Payload(pub(crate) VecDeque<Bytes>);

impl Payload {
    pub(super) fn len(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }

    /// Returns the SHA-256 in hexadecimal digits.
    pub(super) async fn sha256(&self) -> String {
        let mut hash = digest::Context::new(&digest::SHA256);
        for piece in &self.0 {
            for bytes in piece.chunks(HASHED_BYTES) {
                hash.update(bytes);
                if bytes.len() == HASHED_BYTES {
                    yield_now().await;
                }
            }
        }
        hex::encode(hash.finish().as_ref())
    }
}

impl Body for Payload {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Poll::Ready(self.0.pop_front().map(Frame::data).map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.len() as u64)
    }
}
