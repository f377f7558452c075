//! Chunks, their names, and the checksums of their blocks.

use bytes::Bytes;
use std::fmt;
use synod_codec::checksum;

/// The length of a chunk's name.
pub const NAME_BYTES: usize = 34;

/// The bytes that one checksum covers, and so the least that a read fetches from the disk.
pub const BLOCK_BYTES: usize = 64 << 10;

/// The largest chunk. Writers and stores hold whole chunks in memory.
pub const CHUNK_BYTES_MAX: usize = 4 << 20;

/// The name of a chunk, which the store only compares. It is displayed in hexadecimal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ChunkName(pub [u8; NAME_BYTES]);

impl ChunkName {
    pub(crate) fn from_slice(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }
}

impl fmt::Display for ChunkName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// Consecutive blocks of a chunk, with the checksums that its writer computed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Blocks {
    /// The blocks, of [`BLOCK_BYTES`] each. The last one may be shorter.
    pub data: Bytes,
    /// The CRC-32C of each block.
    pub checksums: Vec<u32>,
}

impl Blocks {
    /// Computes the checksums of `data`.
    #[must_use]
    pub fn of(data: Bytes) -> Self {
        Self { checksums: data.chunks(BLOCK_BYTES).map(checksum).collect(), data }
    }

    /// Returns how many leading blocks match their checksums.
    #[must_use]
    pub fn intact_blocks(&self) -> usize {
        let blocks = self.data.chunks(BLOCK_BYTES).zip(&self.checksums);
        blocks.take_while(|(block, expected)| checksum(block) == **expected).count()
    }

    /// Returns whether there is data, and a matching checksum for each block.
    #[must_use]
    pub fn is_intact(&self) -> bool {
        self.is_well_formed() && self.intact_blocks() == self.checksums.len()
    }

    /// Returns whether there is data, and as many checksums as blocks.
    pub(crate) fn is_well_formed(&self) -> bool {
        !self.data.is_empty() && self.checksums.len() == self.data.len().div_ceil(BLOCK_BYTES)
    }
}

/// A whole chunk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Chunk {
    /// Its name. A name is never used for other contents.
    pub name: ChunkName,
    /// The row of the slot table that names its holders.
    pub slot: u16,
    /// Its contents: 1 to [`CHUNK_BYTES_MAX`] bytes.
    pub blocks: Blocks,
}

/// What the index knows of a chunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct IndexEntry {
    /// The chunk's name.
    pub name: ChunkName,
    /// The row of the slot table that names its holders.
    pub slot: u16,
    /// Its length in bytes.
    pub length: u32,
}

/// How much a store holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// The number of chunks.
    pub chunks: u64,
    /// The sum of their lengths, without headers and padding.
    pub bytes: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_intact_up_to_the_first_mismatch() {
        let mut blocks = Blocks::of(vec![7; 2 * BLOCK_BYTES + 1].into());
        assert_eq!((blocks.intact_blocks(), blocks.is_intact()), (3, true));
        blocks.checksums[1] ^= 1;
        assert_eq!((blocks.intact_blocks(), blocks.is_intact()), (1, false));
    }

    #[test]
    fn blocks_without_data_or_with_a_wrong_number_of_checksums_are_not_intact() {
        assert!(!Blocks::of(Bytes::new()).is_intact());
        for count in [1, 3] {
            let mut blocks = Blocks::of(vec![7; 2 * BLOCK_BYTES].into());
            blocks.checksums.resize(count, 0);
            assert!(!blocks.is_intact(), "{count} checksums");
        }
    }

    #[test]
    fn a_name_is_displayed_in_hexadecimal() {
        assert_eq!(ChunkName([0x0a; NAME_BYTES]).to_string(), "0a".repeat(NAME_BYTES));
    }
}
