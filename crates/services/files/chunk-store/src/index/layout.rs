//! The keys and values of the index.

use crate::error::{Failure, IndexError};
use crate::record::Record;
use crate::segment::Segment;
use crate::{ChunkName, FORMAT_VERSION, IndexEntry, Usage};
use bytes::Bytes;
use std::ops::Bound;
use synod_codec::{DecodeError, Reader, Writer};
use synod_storage::KeyBounds;

pub(super) const BOOKMARK_KEY: &[u8] = b"b";
const CHUNK_PREFIX: u8 = b'c';
const MARK_PREFIX: u8 = b'f';
const SEGMENT_PREFIX: u8 = b's';
pub(super) const SUMMARY_KEY: &[u8] = b"v";

/// A position in the segments.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Position {
    pub(crate) segment: u64,
    pub(crate) offset: u64,
}

/// What the index says of itself. Every batch that changes chunks updates it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Summary {
    /// The index has seen all records before this position.
    pub(crate) covered: Position,
    pub(crate) usage: Usage,
}

/// What the index knows of a segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SegmentEntry {
    pub(crate) salt: u32,
    /// The number of its chunks that are not freed.
    pub(crate) chunks: u64,
}

impl From<DecodeError> for IndexError {
    fn from(error: DecodeError) -> Self {
        Self(format!("a value is invalid: {error}"))
    }
}

impl Summary {
    pub(super) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u32(FORMAT_VERSION).varint(self.covered.segment).varint(self.covered.offset);
        out.varint(self.usage.chunks).varint(self.usage.bytes);
        out.into_bytes()
    }

    pub(super) fn decode(value: Bytes) -> Result<Self, Failure> {
        let mut fields = Reader::new(value);
        match fields.u32().map_err(IndexError::from)? {
            FORMAT_VERSION => Ok(Self::decode_fields(fields)?),
            version => Err(Failure::of_version("the index", version)),
        }
    }

    fn decode_fields(mut fields: Reader) -> Result<Self, IndexError> {
        let covered = Position { segment: fields.varint()?, offset: fields.varint()? };
        Ok(Self { covered, usage: Usage { chunks: fields.varint()?, bytes: fields.varint()? } })
    }
}

impl SegmentEntry {
    pub(super) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u32(self.salt).varint(self.chunks);
        out.into_bytes()
    }

    pub(super) fn decode(value: Bytes) -> Result<Self, IndexError> {
        let mut fields = Reader::new(value);
        Ok(Self { salt: fields.u32()?, chunks: fields.varint()? })
    }
}

pub(super) fn chunk_key(name: &ChunkName) -> Bytes {
    [&[CHUNK_PREFIX][..], &name.0].concat().into()
}

/// The position is part of the key, because a chunk can return before its old record is erased.
pub(super) fn mark_key(record: &Record) -> Bytes {
    let (number, offset) = (record.segment.number.to_be_bytes(), record.offset.to_be_bytes());
    [&[MARK_PREFIX][..], &number, &offset, &record.entry.name.0].concat().into()
}

pub(super) fn segment_key(number: u64) -> Bytes {
    [&[SEGMENT_PREFIX][..], &number.to_be_bytes()].concat().into()
}

pub(super) fn chunk_bounds(from: Bound<ChunkName>, to: Bound<ChunkName>) -> KeyBounds {
    let bound = |bound: Bound<ChunkName>, outermost| match bound {
        Bound::Unbounded => outermost,
        bound => bound.map(|name| chunk_key(&name)),
    };
    let (start, end) = bounds_of(CHUNK_PREFIX);
    (bound(from, start), bound(to, end))
}

pub(super) fn segment_bounds() -> KeyBounds {
    bounds_of(SEGMENT_PREFIX)
}

pub(super) fn decode_segment_number(key: &[u8]) -> Result<u64, IndexError> {
    let number = key.last_chunk().copied().map(u64::from_be_bytes);
    number.ok_or_else(|| IndexError("the number of a segment is too short".to_owned()))
}

pub(super) fn mark_bounds() -> KeyBounds {
    bounds_of(MARK_PREFIX)
}

fn bounds_of(prefix: u8) -> KeyBounds {
    (Bound::Included(vec![prefix].into()), Bound::Excluded(vec![prefix + 1].into()))
}

/// Encodes the value of a chunk or a mark.
pub(super) fn encode_record(record: &Record) -> Bytes {
    let mut out = Writer::new();
    out.varint(record.segment.number).u32(record.segment.salt).varint(record.offset);
    out.u16(record.entry.slot).u32(record.entry.length);
    out.into_bytes()
}

/// Decodes a chunk or a mark.
pub(super) fn decode_record(key: &[u8], value: Bytes) -> Result<Record, IndexError> {
    let name = decode_name(key)?;
    let mut fields = Reader::new(value);
    let segment = Segment { number: fields.varint()?, salt: fields.u32()? };
    let offset = fields.varint()?;
    let entry = IndexEntry { name, slot: fields.u16()?, length: fields.u32()? };
    Ok(Record { entry, segment, offset })
}

/// Decodes the name at the end of `bytes`.
pub(super) fn decode_name(bytes: &[u8]) -> Result<ChunkName, IndexError> {
    let name = bytes.last_chunk().copied().map(ChunkName);
    name.ok_or_else(|| IndexError("the name of a chunk is too short".to_owned()))
}
