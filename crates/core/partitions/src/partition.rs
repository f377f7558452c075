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
    /// The first offset of the oldest open transaction. It may lie below the start.
    pub first_open: Option<i64>,
    /// What compaction has written.
    pub clean: CleanSection,
}

/// The first part of a compacted partition. It has at most one record of each key, and no transactions.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct CleanSection {
    /// The offset behind it. The section is empty if that is not above the partition's start.
    pub end: i64,
    /// The size of its batches.
    pub bytes: u64,
    /// Counts its changes.
    pub version: u64,
    /// When its oldest tombstone entered it, in milliseconds since 1970.
    pub tombstones_since_ms: Option<i64>,
}

/// Where a batch lies. No field but `offsets` decreases from one batch to the next, so a binary search finds an offset, a
/// size or a time. The exception is a time of arrival that a wrong clock has put into the future.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Place {
    /// The offset of its last record.
    pub last_offset: i64,
    /// See [`Batch::offsets`].
    pub offsets: u32,
    /// [`Partition::appended_bytes`] before it; 0 in the clean section.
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
        self.last_offset + 1 - i64::from(self.offsets)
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
        first_open: None,
        clean: CleanSection { end: 0, bytes: 0, version: 0, tombstones_since_ms: None },
    };

    /// The last stable offset: every transaction below it has ended. It never goes back.
    #[must_use]
    pub fn stable_end(&self) -> i64 {
        self.first_open.map_or(self.end, |first| first.max(self.start))
    }

    /// From this offset on, the partition has the batches as they were appended.
    #[must_use]
    pub fn dirty_start(&self) -> i64 {
        self.start.max(self.clean.end)
    }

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
        self.end += i64::from(batch.offsets());
        let place = Place {
            last_offset: self.end - 1,
            offsets: batch.offsets(),
            position_bytes: self.appended_bytes,
            arrival_ms: self.newest_arrival_ms,
            max_timestamp_ms: self.max_timestamp_ms,
        };
        self.bytes += batch.bytes().len() as u64;
        self.appended_bytes += batch.bytes().len() as u64;
        place
    }

    /// Moves the start. `first` is the first batch that remains; `None` at the end. `clean_bytes` remain of the clean section.
    ///
    /// # Panics
    /// If the start would go back or beyond the end, or `first` does not match it.
    pub fn trim(&mut self, start: i64, first: Option<Place>, clean_bytes: u64) {
        assert!((self.start..=self.end).contains(&start), "the start moves toward the end");
        assert_eq!(first.is_none(), start == self.end, "the last offset has a batch");
        self.start = start;
        match first {
            Some(first) if first.last_offset < self.clean.end => {
                self.bytes -= self.clean.bytes - clean_bytes;
                self.oldest_arrival_ms = first.arrival_ms;
            }
            Some(first) => {
                self.bytes = self.appended_bytes - first.position_bytes;
                self.oldest_arrival_ms = first.arrival_ms;
            }
            None => (self.bytes, self.max_timestamp_ms) = (0, -1),
        }
        self.clean.bytes = clean_bytes;
        self.clean.tombstones_since_ms.take_if(|_| clean_bytes == 0);
    }
}
