//! Shared lists of entries, held by the log, by a write and by a message to each follower at once.
//!
//! # Invariants
//! - Shared entries never change.
//! - What is known of a run ([`RunProperties`]) holds for every part of it.

use crate::slots::Slots;
use crate::{Ballot, Entry, EntryKind, LogIndex};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

/// An ordered list of entries that is cheap to clone: a clone shares the entries. Derefs to a
/// slice.
#[derive(Clone, Default)]
pub struct Entries {
    held: Held,
    /// The list is the `len` entries of `held` that start at offset `from`.
    from: u32,
    len: u32,
    /// Index of the first entry; meaningless if the list is empty.
    first: LogIndex,
    weight_bytes: usize,
    properties: RunProperties,
}

/// Where the entries are stored.
#[derive(Clone, Default)]
enum Held {
    /// No entries. A shared empty slice would still cost reference counting.
    #[default]
    Nowhere,
    /// Entries that arrived together.
    Run(Arc<[Entry]>),
    /// Entries that arrived one at a time; a list refers to at most one of them.
    Slots(Slots),
}

/// Properties of a run, computed once so that no caller has to look at each entry.
#[derive(Clone, Copy)]
struct RunProperties {
    /// The indexes are consecutive.
    consecutive: bool,
    /// All entries have the same ballot.
    one_ballot: bool,
    /// No entry is a membership.
    no_membership: bool,
}

impl Default for RunProperties {
    fn default() -> Self {
        Self { consecutive: true, one_ballot: true, no_membership: true }
    }
}

fn weigh(entries: &[Entry]) -> usize {
    entries.iter().map(Entry::weight_bytes).sum()
}

impl Entries {
    fn of(run: Arc<[Entry]>) -> Self {
        let Some(first) = run.first() else { return Self::default() };
        let (mut properties, mut weight_bytes) = (RunProperties::default(), 0);
        for (index, entry) in (first.index.0..).zip(run.iter()) {
            weight_bytes += entry.weight_bytes();
            properties.consecutive &= entry.index.0 == index;
            properties.one_ballot &= entry.ballot == first.ballot;
            properties.no_membership &= entry.kind != EntryKind::Membership;
        }
        let len = u32::try_from(run.len()).expect("no memory holds so many entries");
        Self { from: 0, len, first: first.index, weight_bytes, properties, held: Held::Run(run) }
    }

    /// The list that consists of the entry in slot `at`.
    #[inline]
    pub(crate) fn of_slot(slots: Slots, at: usize) -> Self {
        let entry = slots.get(at);
        let no_membership = entry.kind != EntryKind::Membership;
        Self {
            from: at as u32,
            len: 1,
            first: entry.index,
            weight_bytes: entry.weight_bytes(),
            properties: RunProperties { no_membership, ..RunProperties::default() },
            held: Held::Slots(slots),
        }
    }

    /// Splits entries into runs of about `bytes_max` bytes. The memory of a run is freed as a
    /// whole, when nothing refers to any part of it.
    pub(crate) fn in_runs(entries: Vec<Entry>, bytes_max: usize) -> Vec<Self> {
        let (mut runs, mut run, mut run_bytes) = (Vec::new(), Vec::new(), 0);
        for entry in entries {
            run_bytes += entry.weight_bytes();
            run.push(entry);
            if run_bytes >= bytes_max {
                runs.push(std::mem::take(&mut run).into());
                run_bytes = 0;
            }
        }
        runs.push(run.into());
        runs
    }

    /// Number of entries.
    #[must_use]
    #[inline]
    pub fn len(&self) -> usize {
        self.len as usize
    }

    /// Whether the list is empty.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Index of the first entry.
    #[inline]
    pub(crate) fn first_index(&self) -> Option<LogIndex> {
        (self.len > 0).then_some(self.first)
    }

    /// Index of the last entry.
    #[inline]
    pub(crate) fn last_index(&self) -> Option<LogIndex> {
        if self.properties.consecutive {
            return (self.len > 0).then(|| self.first.plus(u64::from(self.len) - 1));
        }
        self.last().map(|entry| entry.index)
    }

    /// Total weight in bytes: see [`Entry::weight_bytes`].
    #[must_use]
    #[inline]
    pub fn weight_bytes(&self) -> usize {
        self.weight_bytes
    }

    /// Whether the indexes are consecutive.
    #[inline]
    pub(crate) fn is_consecutive(&self) -> bool {
        self.properties.consecutive
    }

    /// Whether the list may contain memberships.
    #[inline]
    pub(crate) fn may_hold_memberships(&self) -> bool {
        !self.properties.no_membership
    }

    /// The same entries, all accepted under `ballot`; copied only if their ballots differ from it.
    pub(crate) fn with_ballot(self, ballot: Ballot) -> Self {
        if self.properties.one_ballot && self.first().is_none_or(|it| it.ballot == ballot) {
            return self;
        }
        self.iter().map(|entry| Entry { ballot, ..entry.clone() }).collect()
    }

    /// The entries from offset `from` up to, but not including, `upto`.
    pub(crate) fn part(&self, from: usize, upto: usize) -> Self {
        let mut part = self.clone();
        part.narrow(from, upto);
        part
    }

    /// Keeps the entries from offset `from` up to, but not including, `upto`.
    pub(crate) fn narrow(&mut self, from: usize, upto: usize) {
        if from > 0 || upto < self.len() {
            self.cut(from, upto);
        }
    }

    fn cut(&mut self, from: usize, upto: usize) {
        self.weight_bytes -= weigh(&self[..from]) + weigh(&self[upto..]);
        self.first = self.get(from).map_or(LogIndex::ZERO, |entry| entry.index);
        self.from += from as u32;
        self.len = (upto - from) as u32;
    }

    /// Replaces the entry at offset `at`, in this list only.
    pub(crate) fn set(&mut self, at: usize, entry: Entry) {
        self.weight_bytes -= self[at].weight_bytes();
        self.weight_bytes += entry.weight_bytes();
        self.properties.one_ballot = self.len() == 1;
        self.properties.no_membership &= entry.kind != EntryKind::Membership;
        match &mut self.held {
            Held::Run(run) => Arc::make_mut(run)[self.from as usize + at] = entry,
            // Slots never change, so the new entry gets its own allocation.
            Held::Slots(_) => *self = entry.into(),
            Held::Nowhere => unreachable!("only an existing entry is replaced"),
        }
    }
}

impl Deref for Entries {
    type Target = [Entry];

    #[inline]
    fn deref(&self) -> &[Entry] {
        let (from, len) = (self.from as usize, self.len as usize);
        match &self.held {
            Held::Run(run) => &run[from..from + len],
            Held::Slots(slots) if len > 0 => std::slice::from_ref(slots.get(from)),
            _ => &[],
        }
    }
}

impl FromIterator<Entry> for Entries {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        Self::of(entries.into_iter().collect())
    }
}

impl From<Entry> for Entries {
    fn from(entry: Entry) -> Self {
        Self::of(Arc::new([entry]))
    }
}

impl From<Vec<Entry>> for Entries {
    fn from(entries: Vec<Entry>) -> Self {
        Self::of(entries.into())
    }
}

impl<'a> IntoIterator for &'a Entries {
    type Item = &'a Entry;
    type IntoIter = std::slice::Iter<'a, Entry>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl PartialEq for Entries {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Entries {}

impl Hash for Entries {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

impl fmt::Debug for Entries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Origin, StoreId};
    use bytes::Bytes;

    fn entry(index: u64, round: u64) -> Entry {
        Entry {
            index: LogIndex(index),
            ballot: Ballot::new(round, StoreId(1)),
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: Bytes::from(vec![0; index as usize]),
        }
    }

    #[test]
    fn every_part_weighs_what_its_entries_weigh() {
        let all: Entries = (1..=5).map(|index| entry(index, 1)).collect();
        for from in 0..=5 {
            for upto in from..=5 {
                let part = all.part(from, upto);
                assert_eq!(*part, all[from..upto]);
                assert_eq!(part.weight_bytes(), weigh(&all[from..upto]));
                let ends = [part.first(), part.last()].map(|end| end.map(|entry| entry.index));
                assert_eq!([part.first_index(), part.last_index()], ends);
                assert_eq!((part.len(), part.is_empty()), (upto - from, upto == from));
                let again = part.part(0, part.len() / 2);
                assert_eq!(again.weight_bytes(), weigh(&part[..part.len() / 2]));
            }
        }
    }

    #[test]
    fn what_is_replaced_in_one_copy_stays_in_the_others() {
        let all: Entries = (1..=3).map(|index| entry(index, 1)).collect();
        let mut changed = all.part(1, 3);
        changed.set(0, Entry { payload: Bytes::new(), ..entry(2, 7) });
        assert_eq!(changed[0].ballot.round, 7);
        assert_eq!(changed.weight_bytes(), weigh(&changed));
        assert_eq!(all[1].ballot.round, 1);
    }

    #[test]
    fn entries_of_another_ballot_are_copied_under_the_new_one() {
        let ballot = Ballot::new(3, StoreId(1));
        let mixed: Entries = vec![entry(1, 2), entry(2, 3)].into();
        assert!(mixed.with_ballot(ballot).iter().all(|entry| entry.ballot == ballot));
        let same: Entries = vec![entry(1, 3), entry(2, 3)].into();
        let shared = same.clone().with_ballot(ballot);
        assert!(std::ptr::eq(&raw const same[0], &raw const shared[0]), "nothing is copied");
    }

    #[test]
    fn a_gap_is_noticed() {
        assert!(Entries::from(vec![entry(4, 1), entry(5, 2)]).is_consecutive());
        let gap = Entries::from(vec![entry(4, 1), entry(6, 1)]);
        assert!(!gap.is_consecutive());
        assert_eq!(gap.last_index(), Some(LogIndex(6)));
        assert!(Entries::default().is_consecutive());
    }
}
