//! Reader, writer and checksum for the binary formats that Synod owns: log records, peer frames,
//! commands and recordings.
//!
//! [`Reader`] checks every bound, [`Writer`] appends fields, [`checksum`] is CRC-32C. Integers are
//! little-endian; lengths and small numbers are LEB128 varints of at most ten bytes. There is no
//! derive: the crate that owns a format spells it out field by field and describes it in
//! `docs/format/`.
//!
//! # Invariants
//!
//! - Decoding never panics and never allocates more than the length of its input, whatever the
//!   bytes are.
//! - `decode(encode(x)) == x`.
//!
//! # Tests
//!
//! Each module ends with round trips and arbitrary bytes.

mod reader;
mod writer;

pub use reader::{DecodeError, Reader};
pub use writer::Writer;

/// Returns the CRC-32C (Castagnoli) of `bytes`, the checksum of every Synod format.
#[must_use]
pub fn checksum(bytes: &[u8]) -> u32 {
    crc32c::crc32c(bytes)
}

/// Extends `checksum` with more bytes: `extend(checksum(a), b) == checksum(a ++ b)`.
#[must_use]
pub fn extend_checksum(checksum: u32, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(checksum, bytes)
}
