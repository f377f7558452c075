//! The frame of a gRPC message: a compression flag, the length in four bytes, and the message.

use super::errors::{out_of_memory, oversized, unsendable};
use bytes::{BufMut, Bytes, BytesMut};
use h2::RecvStream;
use prost::Message;
use synod_memory::Reservation;
use tonic::Status;

/// The size of the flag and the length.
pub(super) const FRAME_HEADER_BYTES: usize = 5;

/// The size limit of an answer: what HTTP/2 allows in flight for one call, and what gRPC clients
/// accept.
const ANSWER_BYTES_MAX: usize = i32::MAX as usize - FRAME_HEADER_BYTES;

/// Receives the message of a unary call, of at most `bytes_max`. Most arrive in one piece, which is
/// not copied.
///
/// A message without memory is refused at once. If it waited, it would fill the window of its connection, which lease renewals
/// share.
pub(super) async fn receive(
    body: &mut RecvStream,
    bytes_max: usize,
    memory: &mut Reservation,
) -> Result<Bytes, Status> {
    let mut first = Bytes::new();
    let mut rest = BytesMut::new();
    while let Some(piece) = body.data().await {
        let piece = piece.map_err(|error| Status::from_error(Box::new(error)))?;
        // Reopens the window for what was read; the length is checked below.
        let _ = body.flow_control().release_capacity(piece.len());
        if first.is_empty() && rest.is_empty() {
            first = piece;
        } else {
            if rest.is_empty() {
                // Its length was checked. Growing piece by piece would copy it again and again.
                rest.reserve(length(&first).map_or(0, |length| FRAME_HEADER_BYTES + length));
            }
            rest.extend_from_slice(&std::mem::take(&mut first));
            rest.extend_from_slice(&piece);
        }
        let begun: &[u8] = if rest.is_empty() { &first } else { &rest };
        check(begun, bytes_max)?;
        // The message and the command that is encoded from it exist at the same time.
        if !memory.try_resize(2 * length(begun).unwrap_or(0)) {
            return Err(out_of_memory());
        }
    }
    let framed = if rest.is_empty() { first } else { rest.freeze() };
    match length(&framed) {
        Some(length) if framed.len() == FRAME_HEADER_BYTES + length => {
            Ok(framed.slice(FRAME_HEADER_BYTES..))
        }
        _ => Err(Status::internal("a unary call must have exactly one whole message")),
    }
}

/// Refuses a message as soon as its length or its compression flag is known.
fn check(framed: &[u8], bytes_max: usize) -> Result<(), Status> {
    match length(framed) {
        Some(length) if length > bytes_max => Err(oversized(length as u64, bytes_max as u64)),
        Some(length) if framed.len() > FRAME_HEADER_BYTES + length => {
            Err(Status::internal("a unary call has more than one message"))
        }
        Some(_) if framed[0] != 0 => {
            Err(Status::internal("the message is compressed, but the headers name no compression"))
        }
        _ => Ok(()),
    }
}

fn length(framed: &[u8]) -> Option<usize> {
    let length = framed.get(1..FRAME_HEADER_BYTES)?;
    Some(u32::from_be_bytes(length.try_into().expect("four bytes")) as usize)
}

/// Frames a message.
///
/// # Errors
/// It is too large to be sent.
pub fn framed(message: &impl Message) -> Result<Bytes, Status> {
    let length = message.encoded_len();
    let head = u32::try_from(length).ok().filter(|_| length <= ANSWER_BYTES_MAX);
    let head = head.ok_or_else(|| unsendable(length as u64, ANSWER_BYTES_MAX as u64))?;
    let mut framed = BytesMut::with_capacity(FRAME_HEADER_BYTES + length);
    framed.put_u8(0);
    framed.put_u32(head);
    message.encode(&mut framed).expect("there is room for it");
    Ok(framed.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::DecodeError;
    use prost::encoding::{DecodeContext, WireType};
    use tonic::Code;

    /// Reports a length, and is never encoded.
    #[derive(Debug)]
    struct Vast(usize);

    impl Message for Vast {
        fn encode_raw(&self, _: &mut impl BufMut) {
            unreachable!("nobody has room for it")
        }

        fn merge_field(
            &mut self,
            _: u32,
            _: WireType,
            _: &mut impl bytes::Buf,
            _: DecodeContext,
        ) -> Result<(), DecodeError> {
            unreachable!("it is only answered")
        }

        fn encoded_len(&self) -> usize {
            self.0
        }

        fn clear(&mut self) {}
    }

    #[test]
    fn an_answer_too_large_to_be_sent_is_an_error_of_its_call() {
        for length in [ANSWER_BYTES_MAX + 1, u32::MAX as usize + 1] {
            assert_eq!(framed(&Vast(length)).unwrap_err().code(), Code::ResourceExhausted);
        }
    }
}
