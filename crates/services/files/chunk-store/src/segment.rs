//! The file name and header of a segment.

use bytes::Bytes;
use synod_codec::{Reader, Writer, checksum, extend_checksum};

/// Version of the format in `docs/format/chunks.md`.
pub const FORMAT_VERSION: u32 = 3;

/// The directory of the segments.
pub const DIRECTORY: &str = "segments";

/// Records begin at multiples of this, so that no two share a block of the file system: an append
/// cannot tear an earlier record, and a hole frees all of a record's space.
pub(crate) const PAGE_BYTES: u64 = 4096;

/// The offset of the first record. The header has its own page.
pub(crate) const FIRST_OFFSET: u64 = PAGE_BYTES;

/// The part of the first page that the header's checksum covers.
pub(crate) const HEADER_BYTES: usize = 512;

const MAGIC: &[u8; 8] = b"SYNODCHK";
const CHECKSUM_OFFSET: usize = 12;
const SUFFIX: &str = ".chunks";
const TEMPORARY_SUFFIX: &str = ".new";

/// The identity of a segment, which is part of the checksum of each record's header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Segment {
    /// Counts from 1.
    pub(crate) number: u64,
    /// Unknown to clients, so that their data cannot pass as a record.
    pub(crate) salt: u32,
}

/// The contents of a segment's header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Header {
    Valid(Segment),
    OtherVersion(u32),
    Damaged,
}

impl Segment {
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut out = Writer::with_capacity(HEADER_BYTES);
        out.raw(MAGIC).u32(FORMAT_VERSION).u32(0).u64(self.number).u32(self.salt);
        let mut header = out.into_vec();
        header.resize(HEADER_BYTES, 0);
        let sum = header_checksum(&header);
        header[CHECKSUM_OFFSET..CHECKSUM_OFFSET + 4].copy_from_slice(&sum.to_le_bytes());
        header
    }
}

impl Header {
    pub(crate) fn decode(header: &Bytes) -> Self {
        Self::try_decode(header).unwrap_or(Self::Damaged)
    }

    fn try_decode(header: &Bytes) -> Option<Self> {
        let sum = header_checksum(header.get(..HEADER_BYTES)?);
        let mut fields = Reader::new(header.slice(MAGIC.len()..));
        let version = fields.u32().ok()?;
        if !header.starts_with(MAGIC) || fields.u32().ok()? != sum {
            return None;
        }
        if version != FORMAT_VERSION {
            return Some(Self::OtherVersion(version));
        }
        Some(Self::Valid(Segment { number: fields.u64().ok()?, salt: fields.u32().ok()? }))
    }
}

/// Returns the checksum of a header, without its own four bytes.
fn header_checksum(header: &[u8]) -> u32 {
    extend_checksum(checksum(&header[..CHECKSUM_OFFSET]), &header[CHECKSUM_OFFSET + 4..])
}

/// Returns `segments/00000000000000000001.chunks`. Names sort like their numbers.
pub(crate) fn path_of(number: u64) -> String {
    format!("{DIRECTORY}/{number:020}{SUFFIX}")
}

/// Returns the path of a segment while its header is written.
pub(crate) fn temporary_path_of(number: u64) -> String {
    format!("{DIRECTORY}/{number:020}{TEMPORARY_SUFFIX}")
}

/// Returns the number in a segment's file name, or `None` for other files.
pub(crate) fn number_of(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(SUFFIX)?;
    // The leading zero leaves room for further numbers.
    let is_well_formed = digits.len() == 20 && digits.starts_with('0');
    digits.parse().ok().filter(|number| is_well_formed && *number > 0)
}

/// Returns whether a file is a segment that was never completed.
pub(crate) fn is_temporary(name: &str) -> bool {
    name.ends_with(TEMPORARY_SUFFIX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_segments_have_numbers() {
        assert_eq!(number_of("00000000000000000012.chunks"), Some(12));
        for digits in ["12", "00000000000000000000", "0000000000000000001x", "18446744073709551615"]
        {
            assert_eq!(number_of(&format!("{digits}.chunks")), None, "{digits}");
        }
    }
}
