//! Recognizes compressed data by its first bytes. Pure.

use crate::storage::Compression;

/// The number of bytes that [`compression_of`] looks at.
pub(super) const MAGIC_BYTES: usize = 10;

pub(super) fn compression_of(beginning: &[u8]) -> Option<Compression> {
    match beginning {
        [0x1f, 0x8b, ..] => Some(Compression::Gzip),
        // Text may begin with the first three letters, so this includes the magic of a block.
        [b'B', b'Z', b'h', _, b'1', b'A', b'Y', b'&', b'S', b'Y', ..] => Some(Compression::Bzip2),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Some(Compression::Zstd),
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Compression::Xz),
        _ => None,
    }
}

pub(super) fn is_zip(beginning: &[u8]) -> bool {
    matches!(beginning, [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..])
}

pub(super) fn is_lz4(beginning: &[u8]) -> bool {
    matches!(beginning, [0x04, 0x22, 0x4d, 0x18, ..])
}
