//! Reads the primitive types of a message from untrusted bytes.

use bytes::{Buf, Bytes};

/// Why bytes are no message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The bytes end in the middle of a field.
    #[error("it ends in the middle of a field")]
    Truncated,
    /// A length is negative, or larger than its type allows.
    #[error("it has an invalid length")]
    Length,
    /// A string is not UTF-8.
    #[error("it has a string that is not UTF-8")]
    Text,
    /// The arrays of the message together have more elements than this limit.
    #[error("it names more than {0} topics, partitions or other elements")]
    TooManyElements(usize),
    /// A response has another correlation id than the request that is next in order.
    #[error("it belongs to another request")]
    Correlation,
}

/// The unread rest of a frame.
pub(crate) struct Reader {
    rest: Bytes,
    pub(crate) version: i16,
    pub(crate) flexible: bool,
    elements: usize,
    max_elements: usize,
}

impl Reader {
    pub(crate) fn new(frame: Bytes, max_elements: usize) -> Self {
        Self { rest: frame, version: 0, flexible: false, elements: 0, max_elements }
    }

    pub(crate) fn into_rest(self) -> Bytes {
        self.rest
    }

    pub(crate) fn fixed<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let bytes = *self.rest.first_chunk().ok_or(Malformed::Truncated)?;
        self.rest.advance(N);
        Ok(bytes)
    }

    pub(crate) fn take(&mut self, length: usize) -> Result<Bytes, Malformed> {
        if length > self.rest.len() {
            return Err(Malformed::Truncated);
        }
        Ok(self.rest.split_to(length))
    }

    fn varint(&mut self) -> Result<usize, Malformed> {
        let mut value = 0_u64;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.fixed()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return usize::try_from(value).map_err(|_| Malformed::Length);
            }
        }
        Err(Malformed::Length)
    }

    /// The length of bytes or of an array; `None` for null.
    pub(crate) fn length(&mut self) -> Result<Option<usize>, Malformed> {
        if self.flexible {
            return Ok(self.varint()?.checked_sub(1));
        }
        Ok(usize::try_from(i32::from_be_bytes(self.fixed()?)).ok())
    }

    /// The bytes of a string; `None` for null.
    pub(crate) fn string(&mut self) -> Result<Option<Bytes>, Malformed> {
        let length = if self.flexible {
            self.length()?
        } else {
            usize::try_from(i16::from_be_bytes(self.fixed()?)).ok()
        };
        match length {
            // Every version must be able to send the string back.
            Some(length) if i16::try_from(length).is_err() => Err(Malformed::Length),
            _ => length.map(|length| self.take(length)).transpose(),
        }
    }

    /// Counts the elements of an array against the limit of the message.
    pub(crate) fn count_elements(&mut self, count: usize) -> Result<(), Malformed> {
        if count > self.rest.len() {
            return Err(Malformed::Truncated);
        }
        self.elements += count;
        if self.elements > self.max_elements {
            return Err(Malformed::TooManyElements(self.max_elements));
        }
        Ok(())
    }

    /// Skips the tagged fields at the end of a structure. All of them are optional.
    pub(crate) fn skip_tagged_fields(&mut self) -> Result<(), Malformed> {
        if self.flexible {
            let count = self.varint()?;
            self.count_elements(count)?;
            for _ in 0..count {
                let _tag = self.varint()?;
                let length = self.varint()?;
                self.take(length)?;
            }
        }
        Ok(())
    }
}
