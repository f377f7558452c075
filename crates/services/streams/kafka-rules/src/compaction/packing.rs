//! Packs the records that compaction keeps into new batches.
//!
//! A new batch has no producer, and begins and ends with a record: some clients stall on one that does not.

use crate::Error;
use crate::limits::BATCH_BYTES_MAX;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::records::{BatchBuilder, Codec, Record, Sequence};
use synod_mvcc::DatedBatch;
use synod_partitions::{Batch, RECORDS_MAX};

/// Batches are joined up to this size before compression: far below what consumers fetch at a time.
const JOINED_BYTES_MAX: usize = 64 << 10;

/// A batch of more stored bytes is split into some of about [`JOINED_BYTES_MAX`]. Each removal of a record rewrites its whole batch.
const UNSPLIT_BYTES_MAX: usize = 2 * JOINED_BYTES_MAX;

/// A joined batch expires with its newest record. So only those are joined that arrived within the same such part of `retention.ms`.
const RETENTION_PARTS: u64 = 8;

/// What remains of one batch.
pub(super) struct Survivors<'a> {
    pub(super) source: &'a DatedBatch,
    pub(super) codec: Codec,
    /// With their offsets.
    pub(super) records: Vec<(i64, Record)>,
    pub(super) tombstones_since_ms: Option<i64>,
    /// Whether `source` can stay as it is.
    pub(super) is_unchanged: bool,
}

impl Survivors<'_> {
    fn append_time_ms(&self) -> Option<i64> {
        self.source.batch.has_append_time().then(|| self.source.batch.max_timestamp_ms())
    }

    /// Builds a batch of some of the records.
    fn batch_of(&self, records: &[(i64, Record)]) -> Result<DatedBatch, Error> {
        let (first_offset, mut builder) = (records[0].0, BatchBuilder::default());
        for (offset, record) in records {
            builder.push_at(
                (offset - first_offset).try_into().expect("a batch has fewer than 2²⁴ offsets"),
                record,
            );
        }
        let batch = Batch::stored(builder.finish(self.codec, Sequence::NONE));
        let batch = batch.map_err(|it| Error::new(ErrorCode::INVALID_RECORD, it.to_string()))?;
        let batch =
            self.append_time_ms().map(|it| batch.with_max_timestamp(it, true)).unwrap_or(batch);
        let has_tombstone = records.iter().any(|(_, it)| it.key.is_some() && it.value.is_none());
        let tombstones_since_ms = self.tombstones_since_ms.filter(|_| has_tombstone);
        Ok(DatedBatch { first_offset, tombstones_since_ms, batch, ..*self.source })
    }

    /// Builds one batch of all records, or several if that is large and they compress about as well.
    fn batches(&self) -> Result<Vec<DatedBatch>, Error> {
        let whole = self.batch_of(&self.records)?;
        let whole_bytes = whole.batch.bytes().len();
        if !(UNSPLIT_BYTES_MAX..BATCH_BYTES_MAX / 2).contains(&whole_bytes) {
            return Ok(vec![whole]);
        }
        let count = self.records.len().div_ceil(whole_bytes / JOINED_BYTES_MAX);
        let parts = self.records.chunks(count).map(|records| self.batch_of(records));
        let parts = parts.collect::<Result<Vec<_>, _>>()?;
        let bytes: usize = parts.iter().map(|it| it.batch.bytes().len()).sum();
        Ok(if bytes <= whole_bytes + whole_bytes / 8 { parts } else { vec![whole] })
    }

    /// About their size in a batch.
    fn bytes(&self) -> usize {
        let empty = BatchBuilder::default();
        self.records.iter().map(|(_, it)| empty.bytes_with(it) - empty.bytes()).sum()
    }
}

pub(super) struct Packer<'a> {
    period_ms: i64,
    packed: Vec<DatedBatch>,
    /// The next batch, and its size.
    open: Option<(Survivors<'a>, usize)>,
}

impl<'a> Packer<'a> {
    pub(super) fn new(retention_ms: Option<u64>) -> Self {
        let period_ms =
            retention_ms.map_or(i64::MAX, |it| (it / RETENTION_PARTS).max(1).cast_signed());
        Self { period_ms, packed: Vec::new(), open: None }
    }

    pub(super) fn add(&mut self, next: Survivors<'a>) -> Result<(), Error> {
        let Some(&(last_offset, _)) = next.records.last() else { return Ok(()) };
        let (bytes, period_ms) = (next.bytes(), self.period_ms);
        let kind =
            |it: &Survivors| (it.codec, it.append_time_ms(), it.source.arrival_ms / period_ms);
        match &mut self.open {
            // A tombstone must not inherit a later time: it might never expire.
            Some((open, open_bytes))
                if *open_bytes + bytes <= JOINED_BYTES_MAX
                    && kind(open) == kind(&next)
                    && last_offset - open.records[0].0 < RECORDS_MAX.into()
                    && open
                        .tombstones_since_ms
                        .zip(next.tombstones_since_ms)
                        .is_none_or(|(a, b)| a == b) =>
            {
                open.records.extend(next.records);
                open.tombstones_since_ms = open.tombstones_since_ms.or(next.tombstones_since_ms);
                (open.source, open.is_unchanged) = (next.source, false);
                *open_bytes += bytes;
            }
            _ => {
                self.close()?;
                self.open = Some((next, bytes));
            }
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Vec<DatedBatch>, Error> {
        self.close()?;
        let bytes: usize = self.packed.iter().map(|it| it.batch.bytes().len()).sum();
        if bytes > BATCH_BYTES_MAX {
            let text = format!(
                "a batch has {bytes} bytes once it is compressed again, which is more than a log entry takes"
            );
            return Err(Error::new(ErrorCode::MESSAGE_TOO_LARGE, text));
        }
        Ok(self.packed)
    }

    fn close(&mut self) -> Result<(), Error> {
        let Some((kept, _)) = self.open.take() else { return Ok(()) };
        if kept.is_unchanged {
            self.packed.push(kept.source.clone());
        } else {
            self.packed.extend(kept.batches()?);
        }
        Ok(())
    }
}
