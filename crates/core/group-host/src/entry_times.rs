//! When a group's entries were queued for the log, synced and committed, until they go to the state machine.
//!
//! The times are kept for each write, which usually has many entries, so their cost hardly depends on the number of requests.

use crate::limits::TIMED_WRITES_MAX;
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use synod_consensus::{LogIndex, WriteId};
use synod_group::LogWrite;
use synod_storage::Record;

/// See the module's documentation. Ids and indexes ascend, and the writes that are synced or committed come first.
#[derive(Debug, Default)]
pub(crate) struct EntryTimes(VecDeque<TimedWrite>);

#[derive(Debug)]
struct TimedWrite {
    id: WriteId,
    last: LogIndex,
    queued: Instant,
    synced: Option<Instant>,
    committed: Option<Instant>,
}

impl EntryTimes {
    pub(crate) fn queued(&mut self, write: &LogWrite) {
        let last = write.records.iter().rev().find_map(|record| match record {
            Record::Entries(_, entries) => entries.last().map(|entry| entry.index),
            _ => None,
        });
        if let Some(last) = last {
            self.add(write.id, last, Instant::now());
        }
    }

    fn add(&mut self, id: WriteId, last: LogIndex, queued: Instant) {
        // A new leader has replaced these entries.
        self.0.truncate(self.0.partition_point(|write| write.last < last));
        if self.0.len() == TIMED_WRITES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(TimedWrite { id, last, queued, synced: None, committed: None });
    }

    /// Notes that the writes up to `id` became durable.
    pub(crate) fn synced(&mut self, id: WriteId, at: Instant) {
        let known = self.0.partition_point(|write| write.synced.is_some());
        let new = self.0.range_mut(known..).take_while(|write| write.id <= id);
        new.for_each(|write| write.synced = Some(at));
    }

    /// Notes that the entries up to `index` could be applied, but have to wait for room.
    pub(crate) fn committed(&mut self, index: LogIndex, at: Instant) {
        let known = self.0.partition_point(|write| write.committed.is_some());
        let new = self.0.range_mut(known..).take_while(|write| write.last <= index);
        new.for_each(|write| write.committed = Some(at));
    }

    /// For an entry that goes to the state machine `now`: when it was committed, and its time in the log.
    pub(crate) fn of(&self, index: LogIndex, now: Instant) -> (Instant, Duration) {
        let Some(write) = self.0.get(self.0.partition_point(|write| write.last < index)) else {
            return (now, Duration::ZERO);
        };
        let log = write.synced.unwrap_or(now).saturating_duration_since(write.queued);
        (write.committed.unwrap_or(now), log)
    }

    /// Forgets the writes that have no entry after `index`.
    pub(crate) fn forget(&mut self, index: LogIndex) {
        self.0.drain(..self.0.partition_point(|write| write.last <= index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_the_times_of_the_last_write_that_had_it() {
        let (start, ms) = (Instant::now(), Duration::from_millis);
        let mut times = EntryTimes::default();
        for (id, last, queued) in [(1, 3, 0), (2, 9, 1), (3, 5, 2), (4, 6, 3)] {
            times.add(WriteId(id), LogIndex(last), start + ms(queued));
        }
        times.synced(WriteId(1), start + ms(10));
        times.synced(WriteId(4), start + ms(30));
        times.committed(LogIndex(4), start + ms(40));
        let now = start + ms(90);
        assert_eq!(times.of(LogIndex(3), now), (start + ms(40), ms(10)));
        times.forget(LogIndex(4));
        assert_eq!(times.of(LogIndex(5), now), (now, ms(28)));
        assert_eq!(times.of(LogIndex(6), now), (now, ms(27)));
        times.forget(LogIndex(6));
        assert!(times.0.is_empty());
    }

    #[test]
    fn writes_that_never_commit_take_bounded_memory() {
        let mut times = EntryTimes::default();
        for number in 1..2 * TIMED_WRITES_MAX as u64 {
            times.add(WriteId(number), LogIndex(number), Instant::now());
        }
        assert_eq!(times.0.len(), TIMED_WRITES_MAX);
    }
}
