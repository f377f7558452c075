//! The offsets of a partition, and the place of each batch in it.

use crate::Batch;

/// What is known of a partition without reading its batches.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Partition {
    /// The first offset that can be read. It may lie within a batch.
    pub start: i64,
    /// The offset of the next record.
    pub end: i64,
    /// The size of the batches between them.
    pub bytes: u64,
    /// The size of all batches that it ever had.
    pub appended_bytes: u64,
    /// When the first batch arrived, in milliseconds since 1970. Without a meaning if it is empty.
    pub oldest_arrival_ms: i64,
    /// When the last batch arrived. It goes back only if it was in the future.
    pub newest_arrival_ms: i64,
    /// The largest timestamp since it was last empty; -1 if there is none.
    pub max_timestamp_ms: i64,
}

/// Where a batch lies. No field but `records` decreases from one batch to the next, so a binary search finds an offset, a
/// size or a time. The exception is a time of arrival that a wrong clock has put into the future.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Place {
    /// The offset of its last record.
    pub last_offset: i64,
    /// The number of its records.
    pub records: u32,
    /// [`Partition::appended_bytes`] before it.
    pub position_bytes: u64,
    /// [`Partition::newest_arrival_ms`] with it.
    pub arrival_ms: i64,
    /// [`Partition::max_timestamp_ms`] with it.
    pub max_timestamp_ms: i64,
}

impl Place {
    /// The offset of the first record.
    #[must_use]
    pub fn first_offset(&self) -> i64 {
        self.last_offset + 1 - i64::from(self.records)
    }
}

impl Partition {
    /// One that never had a batch.
    pub const NEW: Self = Self {
        start: 0,
        end: 0,
        bytes: 0,
        appended_bytes: 0,
        oldest_arrival_ms: 0,
        newest_arrival_ms: 0,
        max_timestamp_ms: -1,
    };

    /// Whether it has nothing to read.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Gives the next offsets to a batch that a node received at `time_ms`.
    pub fn append(&mut self, batch: &Batch, time_ms: i64) -> Place {
        self.newest_arrival_ms = self.newest_arrival_ms.max(time_ms);
        if self.is_empty() {
            self.oldest_arrival_ms = self.newest_arrival_ms;
        }
        self.max_timestamp_ms = self.max_timestamp_ms.max(batch.max_timestamp_ms());
        self.end += i64::from(batch.records());
        let place = Place {
            last_offset: self.end - 1,
            records: batch.records(),
            position_bytes: self.appended_bytes,
            arrival_ms: self.newest_arrival_ms,
            max_timestamp_ms: self.max_timestamp_ms,
        };
        self.bytes += batch.bytes().len() as u64;
        self.appended_bytes += batch.bytes().len() as u64;
        place
    }

    /// Moves the start. `first` is the batch that has this offset; `None` at the end.
    ///
    /// # Panics
    /// If the start would go back or beyond the end, or `first` does not match it.
    pub fn trim(&mut self, start: i64, first: Option<Place>) {
        assert!((self.start..=self.end).contains(&start), "the start moves toward the end");
        assert_eq!(first.is_none(), start == self.end, "every offset before the end has a batch");
        self.start = start;
        match first {
            Some(first) => {
                self.bytes = self.appended_bytes - first.position_bytes;
                self.oldest_arrival_ms = first.arrival_ms;
            }
            None => (self.bytes, self.max_timestamp_ms) = (0, -1),
        }
    }
}
