//! Writes the primitive types of a message into the parts of a frame.

use bytes::{BufMut, Bytes, BytesMut};

/// Bytes of this length or more become a part of their own. Copying shorter ones is cheaper than
/// one more slice in a vectored write.
const SHARED_FROM_BYTES: usize = 4096;

/// The longest string of the protocol.
const MAX_STRING_BYTES: usize = 0x7fff;

/// A frame in the making.
pub(crate) struct Writer {
    /// Finished parts. The first begins with room for the frame's length.
    first: Option<BytesMut>,
    later: Vec<Bytes>,
    open: BytesMut,
    pub(crate) version: i16,
    pub(crate) flexible: bool,
}

impl Writer {
    pub(crate) fn new(version: i16) -> Self {
        let mut open = BytesMut::with_capacity(256);
        open.put_i32(0);
        Self { first: None, later: Vec::new(), open, version, flexible: false }
    }

    pub(crate) fn put(&mut self, bytes: &[u8]) {
        self.open.extend_from_slice(bytes);
    }

    pub(crate) fn share(&mut self, bytes: &Bytes) {
        if bytes.len() < SHARED_FROM_BYTES {
            return self.put(bytes);
        }
        self.end_part();
        self.later.push(bytes.clone());
    }

    fn end_part(&mut self) {
        let part = self.open.split();
        if self.first.is_none() {
            self.first = Some(part);
        } else if !part.is_empty() {
            self.later.push(part.freeze());
        }
    }

    /// The length of bytes or of an array; `None` for null.
    pub(crate) fn length(&mut self, length: Option<usize>) {
        if !self.flexible {
            return self.open.put_i32(length.map_or(-1, frame_length));
        }
        let mut rest = length.map_or(0, |length| length + 1);
        while rest >= 0x80 {
            self.open.put_u8(rest.to_le_bytes()[0] | 0x80);
            rest >>= 7;
        }
        self.open.put_u8(rest.to_le_bytes()[0]);
    }

    /// Cuts a string that is too long, such as an error message that quotes a long name.
    pub(crate) fn string(&mut self, text: Option<&str>) {
        let text = text.map(|text| &text[..text.floor_char_boundary(MAX_STRING_BYTES)]);
        let length = text.map(str::len);
        if self.flexible {
            self.length(length);
        } else {
            self.open.put_i16(length.and_then(|length| length.try_into().ok()).unwrap_or(-1));
        }
        self.put(text.unwrap_or_default().as_bytes());
    }

    /// Ends a structure. It never has tagged fields: librdkafka before 2.2 misreads them.
    pub(crate) fn no_tagged_fields(&mut self) {
        if self.flexible {
            self.open.put_u8(0);
        }
    }

    pub(crate) fn finish(mut self) -> Vec<Bytes> {
        self.end_part();
        let mut first = self.first.expect("a part has just ended");
        let length = first.len() - 4 + self.later.iter().map(Bytes::len).sum::<usize>();
        first[..4].copy_from_slice(&frame_length(length).to_be_bytes());
        self.later.insert(0, first.freeze());
        self.later
    }
}

/// Saturates, so that the peer refuses a frame of 2 GiB by its length.
fn frame_length(length: usize) -> i32 {
    i32::try_from(length).unwrap_or(i32::MAX)
}
