//! Finds the valid batches of a segment, and how far later ones confirm that it was synced.

use super::frame::{self, Frame};
use super::segment::HEADER_BYTES;
use super::{LogPosition, SECTOR_BYTES, SegmentHeader};
use bytes::Bytes;

/// The contents of a segment after its header.
#[derive(Debug)]
pub(super) struct Scan {
    /// The valid batches that follow the header without a gap.
    pub(super) frames: Vec<Frame>,
    /// The end of the last of them, in bytes: the end of the file, or an offset without a valid
    /// batch.
    pub(super) end: u64,
    /// The highest position that any valid batch, even one after a gap, confirms as synced.
    pub(super) confirmed: LogPosition,
}

/// Scans `file`, the contents of the segment with the header `segment`.
pub(super) fn scan(file: &Bytes, segment: &SegmentHeader) -> Scan {
    let mut frames = Vec::new();
    let mut end = HEADER_BYTES;
    while let Some(frame) = frame::read(file, segment, end) {
        end = frame.end;
        frames.push(frame);
    }
    // The header was synced before the segment got its name.
    let start = LogPosition { segment: segment.number, offset: HEADER_BYTES };
    let before = frames.iter().map(|frame| frame.header.synced).max().unwrap_or(start);
    let confirmed = before.max(start).max(confirmed_after(file, segment, end));
    Scan { frames, end, confirmed }
}

/// Searches every sector after an invalid frame for valid batches. Pages reach a disk in any order,
/// so a torn tail can contain whole batches. Only the position that they confirm as synced counts.
fn confirmed_after(file: &Bytes, segment: &SegmentHeader, bad: u64) -> LogPosition {
    let mut confirmed = LogPosition::default();
    let mut offset = bad + SECTOR_BYTES;
    while offset < file.len() as u64 {
        match frame::read(file, segment, offset) {
            Some(frame) => {
                confirmed = confirmed.max(frame.header.synced);
                offset = frame.end;
            }
            None => offset += SECTOR_BYTES,
        }
    }
    confirmed
}
