//! Encodes and decodes the frames of gRPC messages: a compression flag (here never set), the length
//! in four bytes, and the message.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

const FRAME_HEADER_BYTES: usize = 5;

/// Frames a message.
pub(super) fn framed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut frame = BytesMut::with_capacity(FRAME_HEADER_BYTES + length);
    frame.put_u8(0);
    frame.put_u32(u32::try_from(length).expect("bodies are bounded far below 4 GiB"));
    message.encode(&mut frame).expect("the buffer grows");
    frame.freeze()
}

/// The message of a single frame, without a copy.
pub(super) fn only(frame: &Bytes) -> Option<Bytes> {
    (frame.len() >= FRAME_HEADER_BYTES).then(|| frame.slice(FRAME_HEADER_BYTES..))
}

/// Extracts messages from a byte stream that may be split anywhere.
#[derive(Default)]
pub(super) struct Frames {
    buffer: BytesMut,
}

impl Frames {
    pub(super) fn push(&mut self, data: &[u8]) {
        self.buffer.extend_from_slice(data);
    }

    /// The next message, if it is complete.
    pub(super) fn next(&mut self) -> Option<Bytes> {
        let length = self.buffer.get(1..FRAME_HEADER_BYTES)?;
        let length = u32::from_be_bytes(length.try_into().expect("four bytes")) as usize;
        if self.buffer.len() - FRAME_HEADER_BYTES < length {
            return None;
        }
        assert_eq!(self.buffer[0], 0, "no request accepts compression");
        self.buffer.advance(FRAME_HEADER_BYTES);
        Some(self.buffer.split_to(length).freeze())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_api::etcdserverpb::PutRequest;

    #[test]
    fn messages_come_out_whole_wherever_the_stream_is_cut() {
        let messages = ["", "a", "a longer value"]
            .map(|value| PutRequest { value: value.into(), ..Default::default() });
        let stream: Vec<u8> = messages.iter().flat_map(framed).collect();
        for piece in 1..stream.len() {
            let mut frames = Frames::default();
            let mut found = Vec::new();
            for piece in stream.chunks(piece) {
                frames.push(piece);
                found.extend(std::iter::from_fn(|| frames.next()));
            }
            let found: Vec<_> =
                found.iter().map(|raw| PutRequest::decode(&raw[..]).unwrap()).collect();
            assert_eq!(found, messages);
        }
    }
}
