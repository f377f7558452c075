//! A backup has no checksums of parts, so a restore computes them. For an encrypted part, it must open the bytes that it copies.

use bytes::BytesMut;
use synod_chunk_store::BLOCK_BYTES;
use synod_files_rules::{Algorithm, Checksum, Cipher, Hasher};

/// Computes the checksums of one part from its sealed bytes.
pub(super) struct PartChecksums {
    cipher: Cipher,
    part: u16,
    opened_blocks: u32,
    /// Less than a block.
    unopened: BytesMut,
    /// `None` once a block does not decrypt. The restore goes on, and a download of the object reports the damage.
    hasher: Option<Hasher>,
}

impl PartChecksums {
    pub(super) fn new(cipher: Cipher, part: u16, algorithm: Algorithm) -> Self {
        let hasher = Some(Hasher::new([algorithm]));
        Self { cipher, part, opened_blocks: 0, unopened: BytesMut::new(), hasher }
    }

    pub(super) fn update(&mut self, sealed: &[u8]) {
        self.unopened.extend_from_slice(sealed);
        while self.unopened.len() >= BLOCK_BYTES {
            self.open(BLOCK_BYTES);
        }
    }

    pub(super) fn finish(mut self) -> Vec<Checksum> {
        self.open(self.unopened.len());
        self.hasher.map(|hasher| hasher.finish().checksums).unwrap_or_default()
    }

    fn open(&mut self, length: usize) {
        let block = self.unopened.split_to(length);
        let plain = self.cipher.open((self.part, self.opened_blocks), &block);
        self.opened_blocks += 1;
        match (plain, &mut self.hasher) {
            (Some(plain), Some(hasher)) => hasher.update(&plain),
            _ => self.hasher = None,
        }
    }
}
