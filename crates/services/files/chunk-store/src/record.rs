//! A chunk in a segment: a header with the checksums of the blocks, then the payload.

use crate::segment::{PAGE_BYTES, Segment};
use crate::{BLOCK_BYTES, Blocks, CHUNK_BYTES_MAX, ChunkName, IndexEntry, NAME_BYTES};
use bytes::Bytes;
use std::io;
use synod_codec::{Reader, Writer, checksum, extend_checksum};
use synod_storage::{DiskFile, PUNCH_ZEROED_BYTES};

const MAGIC: &[u8; 4] = b"SYNC";

/// The offset of the first field that the header's checksum covers.
const CHECKED_OFFSET: usize = 8;

/// The size of a header without the checksums of the blocks.
const FIXED_BYTES: usize = CHECKED_OFFSET + NAME_BYTES + 2 + 4 + 8;

/// The size of the header of the largest chunk.
pub(crate) const HEADER_BYTES_MAX: usize = FIXED_BYTES + 4 * (CHUNK_BYTES_MAX / BLOCK_BYTES);

const _: () = assert!(HEADER_BYTES_MAX as u64 <= PUNCH_ZEROED_BYTES, "a punch erases a header");

/// A chunk and its position.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Record {
    pub(crate) entry: IndexEntry,
    pub(crate) segment: Segment,
    pub(crate) offset: u64,
}

/// The header of a record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct RecordHeader {
    pub(crate) record: Record,
    /// The segment was durable up to this offset when the record was written.
    pub(crate) synced: u64,
    pub(crate) checksums: Vec<u32>,
}

impl Record {
    pub(crate) fn block_count(&self) -> usize {
        (self.entry.length as usize).div_ceil(BLOCK_BYTES)
    }

    pub(crate) fn header_bytes(&self) -> usize {
        FIXED_BYTES + 4 * self.block_count()
    }

    pub(crate) fn payload_offset(&self) -> u64 {
        self.offset + self.header_bytes() as u64
    }

    /// Returns the size of header, payload and padding.
    pub(crate) fn padded_bytes(&self) -> u64 {
        (self.header_bytes() as u64 + u64::from(self.entry.length)).next_multiple_of(PAGE_BYTES)
    }

    /// Returns the offset of the next record.
    pub(crate) fn end(&self) -> u64 {
        self.offset + self.padded_bytes()
    }

    /// Returns the checksum of a header's fields, which is valid only at this position.
    fn checksum(&self, fields: &[u8]) -> u32 {
        let mut position = Writer::with_capacity(20);
        position.u32(self.segment.salt).u64(self.segment.number).u64(self.offset);
        extend_checksum(checksum(position.as_slice()), fields)
    }
}

impl RecordHeader {
    fn encode(&self) -> Vec<u8> {
        let IndexEntry { name, slot, length } = self.record.entry;
        let mut fields = Writer::with_capacity(self.record.header_bytes());
        fields.raw(&name.0).u16(slot).u32(length).u64(self.synced);
        for sum in &self.checksums {
            fields.u32(*sum);
        }
        let sum = self.record.checksum(fields.as_slice());
        [MAGIC, &sum.to_le_bytes(), fields.as_slice()].concat()
    }

    /// Decodes the start of `bytes`, if it is a header that was written at this position.
    pub(crate) fn decode(bytes: &Bytes, segment: Segment, offset: u64) -> Option<Self> {
        if !bytes.starts_with(MAGIC) {
            return None;
        }
        let mut fields = Reader::new(bytes.slice(MAGIC.len()..));
        let sum = fields.u32().ok()?;
        let name = ChunkName::from_slice(&fields.take(NAME_BYTES).ok()?)?;
        let entry = IndexEntry { name, slot: fields.u16().ok()?, length: fields.u32().ok()? };
        let record = Record { entry, segment, offset };
        if !(1..=CHUNK_BYTES_MAX).contains(&(entry.length as usize))
            || record.checksum(bytes.get(CHECKED_OFFSET..record.header_bytes())?) != sum
        {
            return None;
        }
        let synced = fields.u64().ok()?;
        let checksums = (0..record.block_count()).map(|_| fields.u32().ok());
        Some(Self { record, synced, checksums: checksums.collect::<Option<_>>()? })
    }

    /// Writes the record. The header goes last, so that a write that fails leaves none.
    pub(crate) fn write(&self, file: &dyn DiskFile, payload: &[u8]) -> io::Result<()> {
        file.write_at(self.record.payload_offset(), payload)?;
        file.write_at(self.record.offset, &self.encode())
    }

    /// Reads the payload, if it is complete and matches its checksums.
    pub(crate) fn intact_payload(&self, file: &dyn DiskFile) -> Option<Bytes> {
        let data = file.read_at(self.record.payload_offset(), self.record.entry.length as usize);
        let blocks = Blocks { data: data.ok()?, checksums: self.checksums.clone() };
        blocks.is_intact().then_some(blocks.data)
    }
}
