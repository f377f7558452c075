//! Finds the records of a segment without the index.
//!
//! A header is valid only where it was written, so the scan can try every page of a hole or of a
//! damaged record. It skips payloads.

use crate::record::{HEADER_BYTES_MAX, RecordHeader};
use crate::segment::{PAGE_BYTES, Segment};
use bytes::Bytes;
use std::ops::Range;
use synod_storage::DiskFile;

/// The size of a read after a page without a header: holes are usually long.
const READ_AHEAD_BYTES: u64 = 256 << 10;

/// The result of a scan.
#[derive(Debug, Default)]
pub(crate) struct Scan {
    /// The valid headers, in the order of the file.
    pub(crate) headers: Vec<RecordHeader>,
    /// Whether a read failed, so that there may be more records.
    pub(crate) is_incomplete: bool,
}

/// Scans a range of a segment that begins at a page and lies within the file.
pub(crate) fn scan(file: &dyn DiskFile, segment: Segment, range: Range<u64>) -> Scan {
    let mut found = Scan::default();
    let mut offset = range.start;
    // Bytes from `offset` on that were read ahead.
    let mut ahead = Bytes::new();
    let mut is_in_gap = false;
    while offset < range.end {
        if ahead.is_empty() {
            // After an error, each page gets its own read, so that a bad sector hides no other page.
            let reads_ahead = is_in_gap && !found.is_incomplete;
            let wanted = if reads_ahead { READ_AHEAD_BYTES } else { HEADER_BYTES_MAX as u64 };
            match file.read_at(offset, wanted.min(range.end - offset) as usize) {
                Ok(bytes) => ahead = bytes,
                Err(_) => found.is_incomplete = true,
            }
            if ahead.is_empty() && reads_ahead {
                continue;
            }
        }
        let header = RecordHeader::decode(&ahead, segment, offset);
        let step = header.as_ref().map_or(PAGE_BYTES, |header| header.record.padded_bytes());
        is_in_gap = header.is_none();
        found.headers.extend(header);
        ahead = ahead.slice(ahead.len().min(step as usize)..);
        offset += step;
    }
    found
}
