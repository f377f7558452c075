//! Looks at the only message of a request before its service reads it.

use crate::limits::BODY_TIMEOUT;
use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use tokio::time::timeout;
use tonic::body::Body;

/// How much is read. A release names one key a few times, so a longer request is none.
const PREVIEW_BYTES_MAX: usize = 8 << 10;

/// What gRPC puts before a message: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;

/// A copy of the beginning of a body.
#[derive(Default)]
pub(super) struct Preview {
    bytes: Vec<u8>,
    is_whole: bool,
}

impl Preview {
    /// Reads the beginning of `body`, and puts it back.
    pub(super) async fn read(body: &mut Body) -> Self {
        let (mut frames, mut bytes) = (Vec::new(), Vec::new());
        let read = async {
            while let Some(frame) = body.frame().await {
                let data = frame.as_ref().ok().and_then(|frame| frame.data_ref()).cloned();
                // Empty frames must not pile up.
                if data.as_ref().is_some_and(Bytes::is_empty) {
                    continue;
                }
                frames.push(frame);
                let Some(data) = data else { return false };
                let room = PREVIEW_BYTES_MAX - bytes.len();
                bytes.extend_from_slice(&data[..data.len().min(room)]);
                if data.len() > room {
                    return false;
                }
            }
            true
        };
        let is_whole = timeout(BODY_TIMEOUT, read).await.unwrap_or(false);
        let rest = if is_whole { Body::empty() } else { std::mem::take(body) };
        *body = Body::new(StreamBody::new(stream::iter(frames).chain(BodyStream::new(rest))));
        Self { bytes, is_whole }
    }

    /// The length that the message has announced; 0 if there is none.
    pub(super) fn message_bytes(&self) -> u64 {
        let prefix = self.bytes.first_chunk::<PREFIX_BYTES>();
        prefix.map_or(0, |&[_, length @ ..]| u32::from_be_bytes(length).into())
    }

    /// The message, unless it is long or compressed.
    pub(super) fn message(&self) -> Option<&[u8]> {
        match self.bytes.split_first_chunk::<PREFIX_BYTES>() {
            Some(([0, ..], message)) if self.is_whole => Some(message),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body::Frame;
    use tonic::Status;

    /// Sends a message in pieces, and checks that the service still gets all of it.
    async fn preview_of(message: &[u8]) -> Preview {
        let length = u32::try_from(message.len()).unwrap().to_be_bytes();
        let sent = [&[0], &length[..], message].concat();
        let pieces = sent.chunks(3).map(Bytes::copy_from_slice).chain([Bytes::new()]);
        let frames: Vec<Result<_, Status>> = pieces.map(|piece| Ok(Frame::data(piece))).collect();
        let mut body = Body::new(StreamBody::new(stream::iter(frames)));
        let preview = Preview::read(&mut body).await;
        assert_eq!(body.collect().await.unwrap().to_bytes(), sent);
        preview
    }

    #[tokio::test]
    async fn it_has_a_short_message_and_the_length_of_a_long_one() {
        let short = preview_of(b"lock").await;
        assert_eq!((short.message(), short.message_bytes()), (Some(&b"lock"[..]), 4));
        let long = preview_of(&vec![7; 20_000]).await;
        assert_eq!((long.message(), long.message_bytes()), (None, 20_000));
    }
}
