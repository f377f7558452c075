//! The entries of a log in memory, in the runs in which they arrived: entries that arrived together
//! are written and sent together, without a copy.
//!
//! # Invariants
//! Runs are not empty, and entries are consecutive within and across them. How entries are divided
//! into runs affects only performance.

use crate::{Entries, Entry, LogIndex};
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

/// Number of runs at the end that are tried one by one before the others are searched: they hold
/// the newest entries and those before them, which are needed most.
const RECENT_RUNS: usize = 3;

#[derive(Clone, Debug, Default)]
pub(crate) struct Runs {
    runs: VecDeque<Entries>,
    len: usize,
    /// The position after the last entry, if there is any.
    end: LogIndex,
    weight_bytes: usize,
}

impl Runs {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Total weight of all entries.
    pub(crate) fn weight_bytes(&self) -> usize {
        self.weight_bytes
    }

    /// The position of the first entry, if there is any.
    fn first(&self) -> LogIndex {
        LogIndex(self.end.0 - self.len as u64)
    }

    /// The run that holds the entry at `offset`, and the offset in that run.
    #[inline]
    fn find(&self, offset: usize) -> Option<(usize, usize)> {
        if offset >= self.len {
            return None;
        }
        if self.runs.len() == self.len {
            // Every run has one entry.
            return Some((offset, 0));
        }
        // Most lookups are for the newest entries, or for those just before them.
        let mut starts_at = self.len;
        for run in (0..self.runs.len()).rev().take(RECENT_RUNS) {
            starts_at -= self.runs[run].len();
            if offset >= starts_at {
                return Some((run, offset - starts_at));
            }
        }
        let index = self.first().plus(offset as u64);
        let at = self.runs.partition_point(|run| run[run.len() - 1].index < index);
        Some((at, (index.0 - self.runs[at][0].index.0) as usize))
    }

    pub(crate) fn get(&self, offset: usize) -> Option<&Entry> {
        let (run, at) = self.find(offset)?;
        Some(&self.runs[run][at])
    }

    /// Appends entries that follow the last one.
    #[inline]
    pub(crate) fn push(&mut self, run: Entries) {
        let Some(first) = run.first_index() else { return };
        assert!(run.is_consecutive(), "a run has no gap");
        assert!(self.len == 0 || first == self.end, "runs have no gap between them");
        self.len += run.len();
        self.end = first.plus(run.len() as u64);
        self.weight_bytes += run.weight_bytes();
        self.runs.push_back(run);
    }

    /// Replaces the entry at `offset`.
    pub(crate) fn set(&mut self, offset: usize, entry: Entry) {
        let (run, at) = self.find(offset).expect("only an existing entry is replaced");
        let run = &mut self.runs[run];
        assert_eq!(run[at].index, entry.index, "an entry stands at its position");
        self.weight_bytes -= run.weight_bytes();
        run.set(at, entry);
        self.weight_bytes += run.weight_bytes();
    }

    /// Keeps the first `len` entries.
    pub(crate) fn truncate(&mut self, len: usize) {
        while self.len > len {
            let mut run = self.runs.pop_back().expect("there are entries");
            self.len -= run.len();
            self.end = LogIndex(self.end.0 - run.len() as u64);
            self.weight_bytes -= run.weight_bytes();
            run.narrow(0, len.saturating_sub(self.len).min(run.len()));
            self.push(run);
        }
    }

    /// Removes the first `count` entries.
    pub(crate) fn remove_first(&mut self, count: usize) {
        assert!(count <= self.len, "no more is removed than there is");
        let (mut whole, mut left) = (0, count);
        for run in &self.runs {
            if run.len() > left {
                break;
            }
            self.weight_bytes -= run.weight_bytes();
            left -= run.len();
            whole += 1;
        }
        self.runs.drain(..whole);
        self.len -= count;
        if left > 0 {
            let run = self.runs.front_mut().expect("a part of a run is left");
            self.weight_bytes -= run.weight_bytes();
            run.narrow(left, run.len());
            self.weight_bytes += run.weight_bytes();
        }
    }

    /// The first entry.
    pub(crate) fn front(&self) -> Option<&Entry> {
        self.runs.front().and_then(|run| run.first())
    }

    /// The entries from `offset` on.
    pub(crate) fn iter_from(&self, offset: usize) -> impl DoubleEndedIterator<Item = &Entry> {
        let (first, at) = self.find(offset).unwrap_or((self.runs.len(), 0));
        let parts = self.runs.range(first..).enumerate();
        parts.flat_map(move |(number, run)| &run[if number == 0 { at } else { 0 }..])
    }

    /// `count` entries from `offset` on, or as many as there are.
    #[inline]
    pub(crate) fn range(&self, offset: usize, count: usize) -> RunsIter<'_> {
        let (run, at) = self.find(offset).unwrap_or((self.runs.len(), 0));
        let part = self.runs.get(run).map_or(&[][..], |run| &run[at..]).iter();
        let left = count.min(self.len.saturating_sub(offset));
        RunsIter { runs: &self.runs, run, part, left }
    }

    /// Total weight of the entries from `offset` up to, but not including, `end`.
    pub(crate) fn weight_between(&self, offset: usize, end: usize) -> usize {
        let Some((first, mut at)) = self.find(offset) else { return 0 };
        let (mut left, mut bytes) = (end.min(self.len).saturating_sub(offset), 0);
        for run in self.runs.range(first..) {
            let count = left.min(run.len() - at);
            // Usually whole runs are committed, whose weight is known.
            let whole = count == run.len();
            let weigh = || run[at..at + count].iter().map(Entry::weight_bytes).sum();
            bytes += if whole { run.weight_bytes() } else { weigh() };
            (left, at) = (left - count, 0);
            if left == 0 {
                break;
            }
        }
        bytes
    }

    /// The entries from `offset` up to, but not including, `end`: at most `bytes_max` together, but
    /// at least one if there is any. Copied only if they are in several runs.
    #[inline]
    pub(crate) fn share(&self, offset: usize, end: usize, bytes_max: usize) -> Entries {
        let end = end.min(self.len);
        // The usual case: the newest run as a whole.
        if let Some(run) = self.runs.back()
            && (end, offset + run.len()) == (self.len, self.len)
            && (run.weight_bytes() <= bytes_max || run.len() == 1)
        {
            return run.clone();
        }
        self.share_part(offset, end, bytes_max)
    }

    fn share_part(&self, offset: usize, end: usize, bytes_max: usize) -> Entries {
        let Some((run, at)) = self.find(offset).filter(|_| offset < end) else {
            return Entries::default();
        };
        let run = &self.runs[run];
        let count = end - offset;
        if count <= run.len() - at {
            let part = run.part(at, at + count);
            if part.weight_bytes() <= bytes_max {
                return part;
            }
            return part.part(0, fitting(part.iter(), bytes_max));
        }
        let count = fitting(self.iter_from(offset).take(count), bytes_max);
        self.iter_from(offset).take(count).cloned().collect()
    }
}

/// Iterator over consecutive entries.
pub(crate) struct RunsIter<'a> {
    runs: &'a VecDeque<Entries>,
    /// The run of which `part` is the rest.
    run: usize,
    part: std::slice::Iter<'a, Entry>,
    left: usize,
}

impl<'a> Iterator for RunsIter<'a> {
    type Item = &'a Entry;

    fn next(&mut self) -> Option<&'a Entry> {
        self.left = self.left.checked_sub(1)?;
        loop {
            if let Some(entry) = self.part.next() {
                return Some(entry);
            }
            self.run += 1;
            self.part = self.runs[self.run].iter();
        }
    }
}

/// Number of `entries` that weigh at most `bytes_max` together; one if the first weighs more.
fn fitting<'a>(entries: impl Iterator<Item = &'a Entry>, bytes_max: usize) -> usize {
    let mut bytes = 0;
    let fit = |entry: &&Entry| {
        let first = bytes == 0;
        bytes += entry.weight_bytes();
        first || bytes <= bytes_max
    };
    entries.take_while(fit).count()
}

impl PartialEq for Runs {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter_from(0).eq(other.iter_from(0))
    }
}

impl Eq for Runs {}

impl Hash for Runs {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len.hash(state);
        self.iter_from(0).for_each(|entry| entry.hash(state));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Ballot, EntryKind, Origin, StoreId};
    use bytes::Bytes;

    fn entry(index: u64) -> Entry {
        Entry {
            index: LogIndex(index),
            ballot: Ballot::new(index, StoreId(1)),
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: Bytes::from(vec![0; index as usize]),
        }
    }

    /// Entries from position 11 on, in runs of these lengths; and all of them in one list.
    fn runs(lengths: &[u64]) -> (Runs, Vec<Entry>) {
        let (mut runs, mut list) = (Runs::default(), Vec::new());
        let mut next = 11;
        for length in lengths {
            let run: Vec<Entry> = (next..next + length).map(entry).collect();
            list.extend(run.iter().cloned());
            runs.push(run.into());
            next += length;
        }
        (runs, list)
    }

    fn same(runs: &Runs, list: &[Entry]) {
        assert_eq!(runs.len(), list.len());
        assert!(runs.iter_from(0).eq(list));
        assert_eq!(runs.weight_bytes(), list.iter().map(Entry::weight_bytes).sum::<usize>());
        for offset in 0..=list.len() {
            assert_eq!(runs.get(offset), list.get(offset));
            assert!(runs.iter_from(offset).eq(&list[offset..]));
            assert!(runs.iter_from(offset).rev().eq(list[offset..].iter().rev()));
            for count in 0..=list.len() + 1 {
                let within = list[offset..].iter().take(count);
                assert!(runs.range(offset, count).eq(within));
            }
        }
    }

    const DIVISIONS: [&[u64]; 5] = [&[], &[6], &[1, 1, 1, 1, 1, 1], &[3, 1, 2], &[1, 4, 1]];

    #[test]
    fn runs_hold_what_a_list_would_hold_however_they_are_divided() {
        for lengths in DIVISIONS {
            let (whole, list) = runs(lengths);
            same(&whole, &list);
            for count in 0..=list.len() {
                let mut cut = whole.clone();
                cut.truncate(count);
                same(&cut, &list[..count]);
                let mut cut = whole.clone();
                cut.remove_first(count);
                same(&cut, &list[count..]);
            }
            for offset in 0..list.len() {
                let (mut changed, mut list) = (whole.clone(), list.clone());
                list[offset].payload = Bytes::from_static(b"another");
                changed.set(offset, list[offset].clone());
                same(&changed, &list);
            }
        }
    }

    #[test]
    fn what_is_shared_is_what_a_list_would_give_within_the_same_bounds() {
        for lengths in DIVISIONS {
            let (whole, list) = runs(lengths);
            for (offset, end) in (0..=6).flat_map(|from| (0..=7).map(move |upto| (from, upto))) {
                for bytes_max in [0, 80, 170, 260, usize::MAX] {
                    let within = list.get(offset..end.min(list.len())).unwrap_or_default();
                    let count = fitting(within.iter(), bytes_max);
                    assert_eq!(*whole.share(offset, end, bytes_max), within[..count]);
                }
                let within = list.get(offset..end.min(list.len())).unwrap_or_default();
                let weight_bytes: usize = within.iter().map(Entry::weight_bytes).sum();
                assert_eq!(whole.weight_between(offset, end), weight_bytes);
            }
        }
    }

    #[test]
    fn nothing_is_copied_out_of_one_run() {
        let (whole, _) = runs(&[4, 3]);
        let shared = whole.share(4, 7, usize::MAX);
        let held = whole.get(4).expect("it is there");
        assert!(std::ptr::eq(held, &raw const shared[0]));
    }

    #[test]
    fn the_division_makes_no_difference_to_equality_and_hash() {
        use std::hash::DefaultHasher;
        let hash = |runs: &Runs| {
            let mut hasher = DefaultHasher::new();
            runs.hash(&mut hasher);
            hasher.finish()
        };
        let (one, other) = (runs(&[6]).0, runs(&[3, 1, 2]).0);
        assert_eq!(one, other);
        assert_eq!(hash(&one), hash(&other));
    }
}
