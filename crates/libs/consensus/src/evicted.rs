//! Metadata of entries that are no longer in memory: their ballots and approximate weights.
//!
//! # Invariants
//! - Spans follow each other without a gap; all entries of a span have its ballot.
//! - Only committed, durable and applied entries are evicted, so spans never change. A compaction
//!   removes them from the front.

use crate::{Ballot, Entry, LogIndex, Position};
use std::collections::VecDeque;

/// A span is closed at this weight, which is also how exactly a compaction point is found. A
/// gibibyte of log takes 4096 spans: less than 200 KiB.
const SPAN_BYTES: usize = 256 << 10;

/// Consecutive entries with the same ballot, starting after the previous span.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Span {
    last: Position,
    weight_bytes: usize,
}

/// Spans of evicted entries, oldest first.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Evicted(VecDeque<Span>);

impl Evicted {
    /// The last evicted position.
    pub(crate) fn last(&self) -> Option<LogIndex> {
        self.0.back().map(|span| span.last.index)
    }

    /// Records the next entry that leaves memory.
    pub(crate) fn push(&mut self, entry: &Entry) {
        let (weight_bytes, next) = (entry.weight_bytes(), entry.index);
        assert!(self.last().is_none_or(|last| last.next() == next), "entries leave in order");
        match self.0.back_mut() {
            Some(span) if span.last.ballot == entry.ballot && span.weight_bytes < SPAN_BYTES => {
                span.last.index = next;
                span.weight_bytes += weight_bytes;
            }
            _ => {
                let last = Position { index: next, ballot: entry.ballot };
                self.0.push_back(Span { last, weight_bytes });
            }
        }
    }

    /// The ballot at `index`, which must not be before the first span.
    pub(crate) fn ballot_at(&self, index: LogIndex) -> Option<Ballot> {
        let at = self.0.partition_point(|span| span.last.index < index);
        self.0.get(at).map(|span| span.last.ballot)
    }

    /// The last position at or below `index` whose round is at most `round`.
    pub(crate) fn last_not_above(&self, index: LogIndex, round: u64) -> Option<Position> {
        let until = self.0.partition_point(|span| span.last.index < index);
        let upto = self.0.range(..self.0.len().min(until + 1));
        let found = upto.rev().find(|span| span.last.ballot.round <= round)?;
        Some(Position { index: found.last.index.min(index), ballot: found.last.ballot })
    }

    /// The end of the last span that is followed by at least `weight_bytes` of evicted entries,
    /// counting spans up to `upto` only; `None` if there is none.
    pub(crate) fn end_before(&self, upto: LogIndex, weight_bytes: usize) -> Option<LogIndex> {
        let mut behind_bytes = 0;
        self.0.iter().rev().filter(|span| span.last.index <= upto).find_map(|span| {
            let enough = behind_bytes >= weight_bytes;
            behind_bytes += span.weight_bytes;
            enough.then_some(span.last.index)
        })
    }

    /// Drops everything up to `index`. A span that is divided keeps its whole weight, so weights
    /// are upper bounds.
    pub(crate) fn compact(&mut self, index: LogIndex) {
        while self.0.pop_front_if(|span| span.last.index <= index).is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ENTRY_OVERHEAD_BYTES, EntryKind, Origin, StoreId};
    use bytes::Bytes;

    fn entry(index: u64, round: u64, payload_bytes: usize) -> Entry {
        Entry {
            index: LogIndex(index),
            ballot: Ballot::new(round, StoreId(1)),
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: Bytes::from(vec![0; payload_bytes]),
        }
    }

    /// Positions 4 to 9 with these rounds.
    fn rounds(all: [u64; 6]) -> Evicted {
        let mut evicted = Evicted::default();
        (4..).zip(all).for_each(|(index, round)| evicted.push(&entry(index, round, 0)));
        evicted
    }

    #[test]
    fn every_position_keeps_its_ballot() {
        let evicted = rounds([1, 1, 3, 3, 3, 4]);
        let found: Vec<u64> =
            (4..=9).map(|it| evicted.ballot_at(LogIndex(it)).expect("it is there").round).collect();
        assert_eq!(found, [1, 1, 3, 3, 3, 4]);
        assert_eq!(evicted.ballot_at(LogIndex(10)), None);
        assert_eq!(evicted.0.len(), 3, "one span a run");
    }

    #[test]
    fn the_last_position_under_a_round_is_found_as_a_walk_would_find_it() {
        let all = [1, 1, 3, 2, 2, 5];
        let evicted = rounds(all);
        for index in 4..=9_u64 {
            for round in 0..=6 {
                let walk = (4..=index).rev().find(|at| all[*at as usize - 4] <= round);
                let found = evicted.last_not_above(LogIndex(index), round);
                assert_eq!(found.map(|it| it.index.0), walk, "{index} {round}");
            }
        }
    }

    #[test]
    fn compaction_takes_whole_spans_and_keeps_what_is_behind() {
        let mut evicted = rounds([1, 1, 3, 3, 3, 4]);
        evicted.compact(LogIndex(7));
        assert_eq!(evicted.ballot_at(LogIndex(8)), Some(Ballot::new(3, StoreId(1))));
        assert_eq!(evicted.last(), Some(LogIndex(9)));
        evicted.compact(LogIndex(9));
        assert_eq!(evicted, Evicted::default());
    }

    #[test]
    fn a_point_to_compact_to_leaves_as_much_as_is_asked_for() {
        let mut evicted = Evicted::default();
        let payload_bytes = SPAN_BYTES - ENTRY_OVERHEAD_BYTES;
        (1..=4).for_each(|index| evicted.push(&entry(index, 1, payload_bytes)));
        let end = |upto, weight_bytes| evicted.end_before(LogIndex(upto), weight_bytes);
        assert_eq!(end(4, 0), Some(LogIndex(4)));
        assert_eq!(end(4, 1), Some(LogIndex(3)));
        assert_eq!(end(4, 2 * SPAN_BYTES), Some(LogIndex(2)));
        assert_eq!(end(4, 2 * SPAN_BYTES + 1), Some(LogIndex(1)));
        assert_eq!(end(4, 4 * SPAN_BYTES), None);
        assert_eq!(end(3, SPAN_BYTES), Some(LogIndex(2)), "what is behind `upto` does not count");
    }
}
