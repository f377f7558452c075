//! Meta pages: where the root bucket is, and how many pages the file has.

use super::page::{self, PageId, PageKind};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};

const MAGIC: u32 = 0xED0C_DAED;
const FORMAT_VERSION: u32 = 2;

/// The length of the record up to its checksum, in bytes.
const CHECKED_BYTES: usize = 56;

/// The length of a meta page without its padding, in bytes.
pub(crate) const META_BYTES: usize = page::HEADER_BYTES + CHECKED_BYTES + 8;

/// The record of a meta page.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Meta {
    pub(crate) page_bytes: u32,
    /// The root page of the root bucket.
    pub(crate) root: PageId,
    pub(crate) free_list: PageId,
    /// The number of pages in the file.
    pub(crate) page_count: u64,
    pub(crate) transaction: u64,
}

impl Meta {
    /// Encodes the page that belongs to the transaction: 0 or 1.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut record = Writer::with_capacity(CHECKED_BYTES);
        record.u32(MAGIC).u32(FORMAT_VERSION).u32(self.page_bytes).u32(0);
        record.u64(self.root).u64(0).u64(self.free_list);
        record.u64(self.page_count).u64(self.transaction);
        let mut writer = Writer::with_capacity(page::PAGE_BYTES);
        page::encode_header(&mut writer, self.transaction % 2, PageKind::Meta, 0, 0);
        writer.raw(record.as_slice()).u64(fnv_1a(record.as_slice()));
        let mut page = writer.into_vec();
        page.resize(page::PAGE_BYTES, 0);
        page
    }

    /// Decodes a page of at least [`META_BYTES`].
    pub(crate) fn decode(page: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(page);
        reader.take(page::HEADER_BYTES)?;
        let checked = reader.take(CHECKED_BYTES)?;
        if reader.u64()? != fnv_1a(&checked) {
            return Err(DecodeError::Invalid("the checksum of a meta page does not match"));
        }
        let mut reader = Reader::new(checked);
        if (reader.u32()?, reader.u32()?) != (MAGIC, FORMAT_VERSION) {
            return Err(DecodeError::Invalid("a meta page has another format"));
        }
        let (page_bytes, _flags) = (reader.u32()?, reader.u32()?);
        let (root, _sequence) = (reader.u64()?, reader.u64()?);
        let (free_list, page_count, transaction) = (reader.u64()?, reader.u64()?, reader.u64()?);
        Ok(Self { page_bytes, root, free_list, page_count, transaction })
    }
}

/// The 64-bit FNV-1a hash.
fn fnv_1a(bytes: &[u8]) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(PRIME))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_that_of_the_published_vectors() {
        assert_eq!(fnv_1a(b""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(fnv_1a(b"a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(fnv_1a(b"foobar"), 0x8594_4171_f739_67e8);
    }

    #[test]
    fn every_flipped_byte_of_a_meta_page_is_noticed() {
        let meta = Meta { page_bytes: 4096, root: 9, free_list: 2, page_count: 10, transaction: 1 };
        let page = meta.encode();
        assert_eq!(Meta::decode(page.clone().into()), Ok(meta));
        for at in page::HEADER_BYTES..META_BYTES {
            let mut damaged = page.clone();
            damaged[at] ^= 1;
            assert!(Meta::decode(damaged.into()).is_err(), "byte {at}");
        }
    }
}
