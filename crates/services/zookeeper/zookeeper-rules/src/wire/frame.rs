//! Frames: a length, and as many bytes.

use super::field::Field;
use super::response::ResponseHead;
use bytes::{BufMut, Bytes, BytesMut};

/// A frame with its length, whose fields `write` appends.
#[must_use]
pub fn frame(write: impl FnOnce(&mut BytesMut)) -> Bytes {
    /// Enough for most answers.
    const FIRST_BYTES: usize = 128;

    let mut out = BytesMut::with_capacity(FIRST_BYTES);
    out.put_u32(0);
    write(&mut out);
    let length = u32::try_from(out.len() - 4).expect("answers are smaller");
    out[..4].copy_from_slice(&length.to_be_bytes());
    out.freeze()
}

/// The frame of a response.
#[must_use]
pub fn response(head: &ResponseHead, write: impl FnOnce(&mut BytesMut)) -> Bytes {
    frame(|out| {
        head.write(out);
        write(out);
    })
}
