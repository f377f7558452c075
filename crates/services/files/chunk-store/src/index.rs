//! The index: where each chunk is, which records are being freed, and how much of the segments it
//! covers. Each change is one batch of the engine, so the counts agree with the chunks after every
//! crash.

mod layout;

pub(crate) use layout::Position;

use crate::ChunkName;
use crate::error::{Failure, IndexError};
use crate::record::Record;
use crate::segment::Segment;
use bytes::Bytes;
use layout::{
    BOOKMARK_KEY, SUMMARY_KEY, SegmentEntry, Summary, chunk_bounds, chunk_key, decode_name,
    decode_record, decode_segment_number, encode_record, mark_bounds, mark_key, segment_bounds,
    segment_key,
};
use parking_lot::{Mutex, MutexGuard};
use std::ops::Bound;
use std::sync::Arc;
use synod_storage::{Engine, EngineError, KeyBounds, WriteBatch};

/// The engine's note that has the next start rebuild the index. A start reads too little of it to find the damage again.
const DAMAGE_NOTE: &str = "damaged";

/// Any thread may read the index, but only the store's writer changes it.
#[derive(Debug)]
pub(crate) struct Index {
    engine: Arc<dyn Engine>,
    /// The summary of the last batch.
    summary: Mutex<Summary>,
}

impl Index {
    pub(crate) fn open(engine: Arc<dyn Engine>) -> Result<Self, Failure> {
        if engine.read_note(DAMAGE_NOTE).is_some() {
            return Err(IndexError("it was found damaged while in use".to_owned()).into());
        }
        let stored = engine.view().get(SUMMARY_KEY).map_err(IndexError::from)?;
        let summary = stored.map(Summary::decode).transpose()?.unwrap_or_default();
        Ok(Self { engine, summary: Mutex::new(summary) })
    }

    pub(crate) fn summary(&self) -> Summary {
        *self.lock_summary()
    }

    pub(crate) fn find(&self, name: &ChunkName) -> Result<Option<Record>, IndexError> {
        let key = chunk_key(name);
        self.get(&key)?.map(|value| decode_record(&key, value)).transpose()
    }

    pub(crate) fn list(
        &self,
        from: Bound<ChunkName>,
        to: Bound<ChunkName>,
        limit: usize,
    ) -> Result<Vec<Record>, IndexError> {
        self.records(chunk_bounds(from, to), limit)
    }

    /// Returns the records that are marked as being freed, in the order of their positions.
    pub(crate) fn marks(&self) -> Result<Vec<Record>, IndexError> {
        self.records(mark_bounds(), usize::MAX)
    }

    pub(crate) fn segment(&self, number: u64) -> Result<Option<SegmentEntry>, IndexError> {
        self.get(&segment_key(number))?.map(SegmentEntry::decode).transpose()
    }

    /// Returns the numbers of the segments.
    pub(crate) fn segments(&self) -> Result<Vec<u64>, IndexError> {
        self.engine
            .view()
            .scan(segment_bounds())
            .map(|item| decode_segment_number(&self.checked(item)?.0))
            .collect()
    }

    /// Returns how many chunks of a segment are not freed.
    pub(crate) fn chunks_in(&self, number: u64) -> Result<u64, IndexError> {
        Ok(self.segment(number)?.map_or(0, |entry| entry.chunks))
    }

    pub(crate) fn bookmark(&self) -> Result<Option<ChunkName>, IndexError> {
        self.get(BOOKMARK_KEY)?.map(|value| decode_name(&value)).transpose()
    }

    pub(crate) fn set_bookmark(&self, name: Option<ChunkName>) -> Result<(), IndexError> {
        let value = name.map(|name| Bytes::copy_from_slice(&name.0));
        let changes = vec![(Bytes::from_static(BOOKMARK_KEY), value)];
        self.checked(self.engine.write(WriteBatch { changes, ..WriteBatch::default() }))
    }

    /// Adds durable records of one segment whose names are not in the index, and notes that it covers
    /// the segment up to `end`.
    pub(crate) fn insert(
        &self,
        segment: Segment,
        records: &[Record],
        end: u64,
    ) -> Result<(), IndexError> {
        let (mut batch, mut summary) = (WriteBatch::default(), self.summary());
        for record in records {
            batch.put(chunk_key(&record.entry.name), encode_record(record));
            summary.usage.chunks += 1;
            summary.usage.bytes += u64::from(record.entry.length);
        }
        let chunks = self.chunks_in(segment.number)? + records.len() as u64;
        batch
            .put(segment_key(segment.number), SegmentEntry { salt: segment.salt, chunks }.encode());
        summary.covered = Position { segment: segment.number, offset: end };
        self.write(batch, summary)
    }

    /// Replaces chunks by marks. The records are distinct, and sorted by their positions.
    pub(crate) fn mark(&self, records: &[Record]) -> Result<(), IndexError> {
        let (mut batch, mut summary) = (WriteBatch::default(), self.summary());
        for records in records.chunk_by(|one, other| one.segment == other.segment) {
            let Segment { number, salt } = records[0].segment;
            let chunks = subtract(self.chunks_in(number)?, records.len() as u64)?;
            batch.put(segment_key(number), SegmentEntry { salt, chunks }.encode());
        }
        for record in records {
            batch.remove(chunk_key(&record.entry.name));
            batch.put(mark_key(record), encode_record(record));
            summary.usage.chunks = subtract(summary.usage.chunks, 1)?;
            summary.usage.bytes = subtract(summary.usage.bytes, record.entry.length.into())?;
        }
        self.write(batch, summary)
    }

    /// Forgets the marks of erased records, and removed segments.
    pub(crate) fn forget(&self, marks: &[Record], segments: &[u64]) -> Result<(), IndexError> {
        let mut batch = WriteBatch::default();
        marks.iter().for_each(|record| batch.remove(mark_key(record)));
        segments.iter().for_each(|number| batch.remove(segment_key(*number)));
        self.checked(self.engine.write(batch))
    }

    pub(crate) fn unflushed_bytes(&self) -> u64 {
        self.engine.unflushed_bytes()
    }

    pub(crate) fn flush(&self) -> Result<(), IndexError> {
        self.checked(self.engine.flush())
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, IndexError> {
        self.checked(self.engine.view().get(key))
    }

    fn records(&self, bounds: KeyBounds, limit: usize) -> Result<Vec<Record>, IndexError> {
        let view = self.engine.view();
        let items = view.scan(bounds).take(limit);
        let decode = |(key, value): (Bytes, Bytes)| decode_record(&key, value);
        items.map(|item| self.checked(item).and_then(decode)).collect()
    }

    fn write(&self, mut batch: WriteBatch, summary: Summary) -> Result<(), IndexError> {
        batch.put(SUMMARY_KEY, summary.encode());
        self.checked(self.engine.write(batch))?;
        *self.lock_summary() = summary;
        Ok(())
    }

    /// Passes on a result of the engine, and leaves a note if it shows damage.
    fn checked<T>(&self, result: Result<T, EngineError>) -> Result<T, IndexError> {
        if result.is_err() && self.engine.damage().is_some() {
            self.engine.write_note(DAMAGE_NOTE, b"");
        }
        Ok(result?)
    }

    fn lock_summary(&self) -> MutexGuard<'_, Summary> {
        self.summary.lock()
    }
}

fn subtract(count: u64, freed: u64) -> Result<u64, IndexError> {
    count.checked_sub(freed).ok_or_else(|| IndexError("it counts less than it holds".to_owned()))
}
