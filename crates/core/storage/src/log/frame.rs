//! The frame of a batch: a header, the records, and zeros up to the next sector.
//!
//! # Invariants
//!
//! - A frame is valid only at the position and in the segment for which it was written: both go
//!   into its checksum.
//! - Frames begin at sector boundaries, so that writing one never rewrites a sector of another, and
//!   a search for frames tries only those.

use super::{BATCH_BYTES_MAX, LogPosition, SECTOR_BYTES, SegmentHeader};
use bytes::Bytes;
use synod_codec::{Reader, Writer, checksum, extend_checksum};

const MAGIC: &[u8; 4] = b"SYNB";
const CHECKSUM_OFFSET: usize = 4;
const FIELDS_OFFSET: usize = 8;
pub(super) const FRAME_HEADER_BYTES: usize = 40;

/// The header fields of a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct FrameHeader {
    /// The number of records.
    pub(super) count: u32,
    /// Everything before this position was synced before the batch was written.
    pub(super) synced: LogPosition,
    /// The oldest segment that is needed once this batch is durable.
    pub(super) first: u64,
}

/// A valid batch that was read.
#[derive(Clone, Debug)]
pub(super) struct Frame {
    /// Its start in the segment's file, in bytes.
    pub(super) offset: u64,
    /// Its end, where the next frame begins.
    pub(super) end: u64,
    pub(super) header: FrameHeader,
    /// The encoded records, which share the segment's buffer.
    pub(super) records: Bytes,
}

/// Returns the size on disk of a batch whose records take `payload_bytes`.
pub(super) fn frame_bytes(payload_bytes: usize) -> u64 {
    ((FRAME_HEADER_BYTES + payload_bytes) as u64).next_multiple_of(SECTOR_BYTES)
}

/// Creates a writer for the records of a batch, with room for the header in front.
pub(super) fn begin() -> Writer {
    let mut out = Writer::with_capacity(SECTOR_BYTES as usize);
    out.raw(&[0; FRAME_HEADER_BYTES]);
    out
}

/// Completes a batch that [`begin`] created, for `offset` in `segment`.
pub(super) fn finish(
    records: Writer,
    header: FrameHeader,
    segment: &SegmentHeader,
    offset: u64,
) -> Vec<u8> {
    let payload_bytes = records.len() - FRAME_HEADER_BYTES;
    let mut frame = records.into_vec();
    frame.resize(frame_bytes(payload_bytes) as usize, 0);
    let mut front = Writer::with_capacity(FRAME_HEADER_BYTES);
    let length = u32::try_from(payload_bytes).expect("BATCH_BYTES_MAX fits in 32 bits");
    front.raw(MAGIC).u32(0).u32(length).u32(header.count);
    front.u64(header.synced.segment).u64(header.synced.offset).u64(header.first);
    frame[..FRAME_HEADER_BYTES].copy_from_slice(front.as_slice());
    let sum = frame_checksum(&frame, segment, offset);
    frame[CHECKSUM_OFFSET..FIELDS_OFFSET].copy_from_slice(&sum.to_le_bytes());
    frame
}

/// Returns the frame at `offset` of a segment's file, if it is valid.
pub(super) fn read(file: &Bytes, segment: &SegmentHeader, offset: u64) -> Option<Frame> {
    let start = usize::try_from(offset).ok().filter(|start| *start <= file.len())?;
    parse(&file.slice(start..), segment, offset)
}

/// Returns the length that the frame at the start of `bytes` claims, if `bytes` begin like a frame.
pub(super) fn length_bytes(bytes: &Bytes) -> Option<usize> {
    let front = bytes.get(..FRAME_HEADER_BYTES)?;
    let mut fields = Reader::new(bytes.slice(FIELDS_OFFSET..FRAME_HEADER_BYTES));
    let payload_bytes = fields.u32().ok()? as usize;
    let fits = front.starts_with(MAGIC) && payload_bytes <= BATCH_BYTES_MAX;
    fits.then(|| frame_bytes(payload_bytes) as usize)
}

/// Returns the frame at the start of `bytes`, which were read at `offset` of a segment, if it is
/// valid.
pub(super) fn parse(bytes: &Bytes, segment: &SegmentHeader, offset: u64) -> Option<Frame> {
    let front = bytes.get(..FRAME_HEADER_BYTES)?;
    if !front.starts_with(MAGIC) {
        return None;
    }
    let mut fields = Reader::new(bytes.slice(CHECKSUM_OFFSET..FRAME_HEADER_BYTES));
    let sum = fields.u32().ok()?;
    let payload_bytes = fields.u32().ok()? as usize;
    if payload_bytes > BATCH_BYTES_MAX {
        return None;
    }
    let end = offset + frame_bytes(payload_bytes);
    let frame = bytes.get(..usize::try_from(end - offset).ok()?)?;
    if frame_checksum(frame, segment, offset) != sum {
        return None;
    }
    let count = fields.u32().ok()?;
    let synced = LogPosition { segment: fields.u64().ok()?, offset: fields.u64().ok()? };
    let header = FrameHeader { count, synced, first: fields.u64().ok()? };
    let records = bytes.slice(FRAME_HEADER_BYTES..FRAME_HEADER_BYTES + payload_bytes);
    Some(Frame { offset, end, header, records })
}

/// Covers the frame's position and its whole contents with padding, except for the checksum itself.
fn frame_checksum(frame: &[u8], segment: &SegmentHeader, offset: u64) -> u32 {
    let mut place = Writer::with_capacity(24);
    place.u64(segment.salt).u64(segment.number).u64(offset);
    let sum = extend_checksum(checksum(place.as_slice()), &frame[..CHECKSUM_OFFSET]);
    extend_checksum(sum, &frame[FIELDS_OFFSET..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use synod_consensus::StoreId;

    const SEGMENT: SegmentHeader =
        SegmentHeader { store: StoreId(1), number: 5, salt: 77, previous_end: 0, first: 1 };
    const FRAME: FrameHeader =
        FrameHeader { count: 2, synced: LogPosition { segment: 4, offset: 512 }, first: 3 };

    fn file_with(payload: &[u8], offset: usize) -> Bytes {
        let mut records = begin();
        records.raw(payload);
        let mut file = vec![0; offset];
        file.extend(finish(records, FRAME, &SEGMENT, offset as u64));
        Bytes::from(file)
    }

    proptest! {
        #[test]
        fn a_frame_survives_a_round_trip(payload in proptest::collection::vec(any::<u8>(), 0..2000)) {
            let frame = read(&file_with(&payload, 512), &SEGMENT, 512).unwrap();
            prop_assert_eq!(frame.records, payload);
            prop_assert_eq!(frame.header, FRAME);
        }

        #[test]
        fn arbitrary_bytes_are_no_frame(raw: Vec<u8>, length: u32) {
            let mut file = MAGIC.to_vec();
            file.extend([0; 4]);
            file.extend(length.to_le_bytes());
            file.extend(raw);
            prop_assert!(read(&Bytes::from(file), &SEGMENT, 0).is_none());
        }
    }

    #[test]
    fn a_frame_is_valid_only_where_it_was_written() {
        let file = file_with(b"records", 512);
        assert!(read(&file, &SEGMENT, 512).is_some());
        assert!(read(&file.slice(512..), &SEGMENT, 0).is_none(), "another offset");
        for other in [SegmentHeader { salt: 78, ..SEGMENT }, SegmentHeader { number: 6, ..SEGMENT }]
        {
            assert!(read(&file, &other, 512).is_none(), "another segment");
        }
    }

    #[test]
    fn every_flipped_bit_of_a_frame_is_seen() {
        let file = file_with(b"records", 0);
        for bit in 0..file.len() * 8 {
            let mut damaged = file.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(read(&Bytes::from(damaged), &SEGMENT, 0).is_none(), "bit {bit}");
        }
    }
}
