//! The ids of blobs, pieces and writers, and the names of chunks that are made of them.

use std::fmt;
use synod_chunk_store::{ChunkName, NAME_BYTES};
use synod_mvcc::LeaseId;

/// The bytes of one object. A copy gets a new blob, and a rename keeps it. It is also the id of a multipart upload.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Blob(pub [u8; 16]);

impl Blob {
    /// A new blob. The time comes first, so that new pieces and chunks are neighbours in their engines.
    #[must_use]
    pub fn new(time_ms: u64, random: [u8; 10]) -> Self {
        Self(joined(&[&time_ms.to_be_bytes()[2..], &random]))
    }

    /// The blob that is displayed as `text`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let is_hex = text.len() == 32 && text.bytes().all(|it| it.is_ascii_hexdigit());
        u128::from_str_radix(text, 16).ok().filter(|_| is_hex).map(|it| Self(it.to_be_bytes()))
    }
}

impl fmt::Display for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

/// A gateway for as long as it may send chunks and commit them. It is never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct WriterId(pub u64);

impl WriterId {
    /// The lease that its key is attached to.
    #[must_use]
    pub fn lease(self) -> LeaseId {
        LeaseId((self.0 >> 1).cast_signed().max(1))
    }
}

/// One attempt to write one piece. It is never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Stamp {
    /// Who writes.
    pub writer: WriterId,
    /// Counts the attempts of that writer.
    pub number: u32,
}

/// A part of a blob. A single put has part 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct PieceId {
    /// The blob.
    pub blob: Blob,
    /// The part number.
    pub part: u16,
}

/// What a chunk's name consists of. Names are ordered as these fields.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ChunkId {
    /// The one piece that may ever name it.
    pub piece: PieceId,
    /// The attempt that wrote it.
    pub stamp: Stamp,
    /// Its position in the piece.
    pub index: u32,
}

impl From<ChunkId> for ChunkName {
    fn from(ChunkId { piece, stamp, index }: ChunkId) -> Self {
        Self(joined(&[
            &piece.blob.0,
            &piece.part.to_be_bytes(),
            &stamp.writer.0.to_be_bytes(),
            &stamp.number.to_be_bytes(),
            &index.to_be_bytes(),
        ]))
    }
}

impl From<ChunkName> for ChunkId {
    fn from(ChunkName(name): ChunkName) -> Self {
        let piece =
            PieceId { blob: Blob(field(&name, 0)), part: u16::from_be_bytes(field(&name, 16)) };
        let writer = WriterId(u64::from_be_bytes(field(&name, 18)));
        let stamp = Stamp { writer, number: u32::from_be_bytes(field(&name, 26)) };
        Self { piece, stamp, index: u32::from_be_bytes(field(&name, 30)) }
    }
}

fn field<const N: usize>(name: &[u8; NAME_BYTES], start: usize) -> [u8; N] {
    std::array::from_fn(|at| name[start + at])
}

fn joined<const N: usize>(fields: &[&[u8]]) -> [u8; N] {
    let mut bytes = fields.iter().copied().flatten().copied();
    std::array::from_fn(|_| bytes.next().expect("the fields have this size together"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn names_are_ordered_as_their_fields(mut one: [u8; NAME_BYTES], other: [u8; NAME_BYTES], same in 0..NAME_BYTES) {
            one[..same].copy_from_slice(&other[..same]);
            let (one, other) = (ChunkName(one), ChunkName(other));
            prop_assert_eq!(ChunkName::from(ChunkId::from(one)), one);
            prop_assert_eq!(ChunkId::from(one).cmp(&other.into()), one.cmp(&other));
        }

        #[test]
        fn a_blob_is_parsed_as_it_is_displayed(bytes: [u8; 16]) {
            let text = Blob(bytes).to_string();
            prop_assert_eq!(Blob::parse(&text), Some(Blob(bytes)));
            prop_assert_eq!(Blob::parse(&format!("+{}", &text[1..])), None);
        }
    }
}
