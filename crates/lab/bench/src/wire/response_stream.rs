//! The response of a call: a stream of messages, then a status.

use super::Failure;
use bytes::{Buf, Bytes, BytesMut};
use h2::RecvStream;
use http::HeaderMap;
use prost::Message;
use std::marker::PhantomData;

/// The size of a gRPC message header: one byte for compression, four for the length.
pub(super) const PREFIX_BYTES: usize = 5;

/// The responses to one request.
pub(crate) struct ResponseStream<A> {
    head: HeaderMap,
    body: RecvStream,
    /// The received part of the next message.
    partial: BytesMut,
    /// Keeps the request stream open: the server sees its end when this is dropped.
    _request: h2::SendStream<Bytes>,
    answer: PhantomData<A>,
}

impl<A: Message + Default> ResponseStream<A> {
    pub(super) fn new(
        response: http::Response<RecvStream>,
        request: h2::SendStream<Bytes>,
    ) -> Self {
        let (head, body) = response.into_parts();
        let partial = BytesMut::new();
        Self { head: head.headers, body, partial, _request: request, answer: PhantomData }
    }

    /// Returns the response headers.
    pub(crate) fn head(&self) -> &HeaderMap {
        &self.head
    }

    /// Returns the next message, or `None` if the call ended successfully.
    pub(crate) async fn next(&mut self) -> Result<Option<A>, Failure> {
        loop {
            if let Some(message) = take_message(&mut self.partial) {
                return decode(message).map(Some);
            }
            let Some(data) = self.body.data().await else { return self.end().await };
            let mut data = data?;
            // This fails only when releasing more than was received.
            let _ = self.body.flow_control().release_capacity(data.len());
            // Fast path: most messages arrive in one piece and are not copied.
            if self.partial.is_empty() && length(&data) == Some(data.len()) {
                data.advance(PREFIX_BYTES);
                return decode(data).map(Some);
            }
            self.partial.extend_from_slice(&data);
        }
    }

    async fn end(&mut self) -> Result<Option<A>, Failure> {
        let trailers = self.body.trailers().await?;
        match Failure::of(trailers.as_ref().unwrap_or(&self.head)) {
            Some(failure) => Err(failure),
            None => Ok(None),
        }
    }
}

/// Returns the length of the first message including its header, once the header has arrived.
fn length(bytes: &[u8]) -> Option<usize> {
    let prefix = bytes.first_chunk::<PREFIX_BYTES>()?;
    let length = u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]);
    Some(PREFIX_BYTES + usize::try_from(length).expect("32 bits fit"))
}

/// Removes and returns the first message, if it is complete.
fn take_message(partial: &mut BytesMut) -> Option<Bytes> {
    let length = length(partial).filter(|length| partial.len() >= *length)?;
    let mut message = partial.split_to(length).freeze();
    message.advance(PREFIX_BYTES);
    Some(message)
}

fn decode<A: Message + Default>(message: Bytes) -> Result<A, Failure> {
    A::decode(message)
        .map_err(|error| Failure::InvalidResponse(format!("an answer is damaged: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_taken_when_all_of_it_is_there() {
        let mut partial = BytesMut::new();
        for byte in [0, 0, 0, 0, 2, b'a'] {
            partial.extend_from_slice(&[byte]);
            assert_eq!(take_message(&mut partial), None);
        }
        partial.extend_from_slice(b"bcd");
        assert_eq!(take_message(&mut partial).as_deref(), Some(b"ab".as_slice()));
        assert_eq!(&partial[..], b"cd", "the next message has begun");
    }
}
