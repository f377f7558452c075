//! Shared allocations for entries that are proposed one at a time: one allocation holds many of
//! them.
//!
//! # Invariants
//! A slot is filled once, and never changes while anything refers to the slots.

use crate::{Entries, Entry};
use std::sync::{Arc, OnceLock};

/// Maximum number of slots in one allocation. The first has one slot, and each has twice as many as
/// the one before, since most groups are quiet.
const SLOTS_MAX: usize = 32;

/// Maximum weight of an entry in a slot; a heavier one gets its own allocation. The slots of an
/// allocation are freed together, so this bounds how much memory the last entry in use retains.
const SLOT_BYTES_MAX: usize = 4 << 10;

/// Slots for entries, each filled once; shared by the lists that refer to them.
#[derive(Clone)]
pub(crate) struct Slots(Arc<[OnceLock<Entry>]>);

impl Slots {
    /// The entry in slot `at`, which must be filled.
    #[inline]
    pub(crate) fn get(&self, at: usize) -> &Entry {
        self.0[at].get().expect("a list refers to a filled slot")
    }
}

/// Creates the lists of a leader's proposals.
#[derive(Default)]
pub(crate) struct SlotAllocator {
    slots: Option<Slots>,
    filled: usize,
}

impl SlotAllocator {
    /// These entries as a list. A single entry goes into a slot, if the iterator knows that it is
    /// the only one.
    #[inline]
    pub(crate) fn list(&mut self, mut entries: impl Iterator<Item = Entry>) -> Entries {
        match entries.size_hint() {
            (1, Some(1)) => entries.next().map(|entry| self.alone(entry)).unwrap_or_default(),
            _ => entries.collect(),
        }
    }

    fn alone(&mut self, entry: Entry) -> Entries {
        if entry.weight_bytes() > SLOT_BYTES_MAX {
            return entry.into();
        }
        if self.filled == self.len() {
            self.begin();
        }
        let slots = self.slots.as_ref().expect("slots were begun");
        assert!(slots.0[self.filled].set(entry).is_ok(), "a slot is filled once");
        self.filled += 1;
        Entries::of_slot(slots.clone(), self.filled - 1)
    }

    fn len(&self) -> usize {
        self.slots.as_ref().map_or(0, |slots| slots.0.len())
    }

    fn begin(&mut self) {
        let len = (self.len() * 2).clamp(1, SLOTS_MAX);
        self.slots = Some(Slots((0..len).map(|_| OnceLock::new()).collect()));
        self.filled = 0;
    }
}

/// A clone fills slots of its own.
impl Clone for SlotAllocator {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl std::fmt::Debug for SlotAllocator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of {} slots filled", self.filled, self.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Ballot, EntryKind, LogIndex, Origin, StoreId};
    use bytes::Bytes;

    fn entry(index: u64, payload_bytes: usize) -> Entry {
        Entry {
            index: LogIndex(index),
            ballot: Ballot::new(1, StoreId(1)),
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: Bytes::from(vec![index as u8; payload_bytes]),
        }
    }

    #[test]
    fn what_comes_alone_reads_as_a_list_of_one() {
        let mut slot_allocator = SlotAllocator::default();
        let count = 3 * SLOTS_MAX as u64;
        let lists: Vec<Entries> =
            (1..=count).map(|index| slot_allocator.list([entry(index, 8)].into_iter())).collect();
        for (index, list) in (1..).zip(&lists) {
            let one = Entries::from(vec![entry(index, 8)]);
            assert_eq!((list, list.weight_bytes()), (&one, one.weight_bytes()));
            assert_eq!(list.first_index(), Some(LogIndex(index)));
            assert_eq!(list.last_index(), Some(LogIndex(index)));
            assert!(list.is_consecutive() && list.part(1, 1).is_empty());
            let mut changed = list.clone();
            changed.set(0, entry(index, 3));
            assert_eq!((&*changed, &*one), (&[entry(index, 3)][..], &list[..]));
            assert_eq!(changed.weight_bytes(), entry(index, 3).weight_bytes());
        }
    }

    #[test]
    fn what_is_large_is_kept_for_nobody_else() {
        let mut slot_allocator = SlotAllocator::default();
        let lists =
            [8, SLOT_BYTES_MAX, 8].map(|bytes| slot_allocator.list([entry(1, bytes)].into_iter()));
        let payloads = lists.each_ref().map(|list| list[0].payload.clone());
        let [_, large, last] = lists;
        drop(large);
        assert!(payloads[1].is_unique(), "it goes with its list");
        drop(last);
        assert!(!payloads[2].is_unique(), "the slots are still being filled");
        drop(slot_allocator);
        assert!(payloads[2].is_unique());
    }

    #[test]
    fn a_copy_fills_slots_of_its_own() {
        let mut slot_allocator = SlotAllocator::default();
        let mut list = |index| slot_allocator.list([entry(index, 8)].into_iter());
        let (first, second) = (list(1), list(2));
        let mut copy = slot_allocator.clone();
        assert_eq!(*copy.list([entry(7, 8)].into_iter()), [entry(7, 8)]);
        assert_eq!((&*first, &*second), (&[entry(1, 8)][..], &[entry(2, 8)][..]));
    }
}
