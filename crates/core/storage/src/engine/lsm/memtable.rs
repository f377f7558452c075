//! The writes since the last flush, in memory.
//!
//! `lsm-tree` has a memtable of its own, a skip list with three allocations per entry. An insert into it misses the CPU's
//! caches at nearly every step, and was half of the cost of applying a write. This one appends entries to an arena, and
//! orders them with a B+tree whose nodes decide most comparisons themselves.
//!
//! # Invariants
//! - Entries are never changed or removed, and those of one key are written in the order of their sequence numbers.
//! - The lock is held for one insert, one lookup, or [`STEP_KEYS_MAX`] keys of a scan.

mod arena;
mod index;

use super::super::{Direction, KeyBounds};
use super::Sequence;
use arena::{Arena, Place};
use bytes::Bytes;
use index::Index;
use parking_lot::{RwLock, RwLockReadGuard};
use std::collections::VecDeque;
use std::ops::{Bound, ControlFlow, RangeBounds};

/// The memory of an entry besides its key and value: its header, and its share of nodes that are half full.
const ENTRY_OVERHEAD_BYTES: usize = 72;

/// The number of keys that a scan reads under one lock: enough to pay for the search, and only microseconds of waiting
/// for the writer. A scan begins with one key and doubles, because many end after the first.
const STEP_KEYS_MAX: usize = 64;

/// A write of a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    pub(super) key: Bytes,
    /// `None` is a tombstone.
    pub(super) value: Option<Bytes>,
    pub(super) sequence: Sequence,
}

/// See the module's documentation. Any thread may write and read.
#[derive(Default)]
pub(super) struct Memtable(RwLock<Content>);

#[derive(Default)]
struct Content {
    arena: Arena,
    /// The newest entry of each key, which refers to the one before it.
    index: Index,
}

impl Memtable {
    /// Adds an entry; `None` is a tombstone. Returns the memory that it takes, in bytes.
    pub(super) fn insert(&self, key: &[u8], value: Option<&Bytes>, sequence: Sequence) -> u64 {
        let Content { arena, index } = &mut *self.0.write();
        index.set(key, arena, |arena, older| arena.push(key, value, sequence, older));
        (ENTRY_OVERHEAD_BYTES + key.len() + value.map_or(0, Bytes::len)) as u64
    }

    pub(super) fn is_empty(&self) -> bool {
        self.read().arena.is_empty()
    }

    /// Returns the value of the newest entry of `key` below `sequence`. `Some(None)` is a tombstone.
    pub(super) fn get(&self, key: &[u8], sequence: Sequence) -> Option<Option<Bytes>> {
        let Content { arena, index } = &*self.read();
        let place = arena.newest_below(index.get(key, arena)?, sequence)?;
        Some(arena.value(place))
    }

    /// Returns the newest entry below `sequence` of each key within `bounds`, tombstones included.
    pub(super) fn scan(
        &self,
        bounds: KeyBounds,
        sequence: Sequence,
        direction: Direction,
    ) -> Entries<'_> {
        let (rest, found) = (Some(bounds), VecDeque::new());
        Entries { memtable: self, rest, sequence, direction, step_keys: 1, found }
    }

    fn read(&self) -> RwLockReadGuard<'_, Content> {
        self.0.read()
    }
}

/// A scan of a memtable.
pub(super) struct Entries<'a> {
    memtable: &'a Memtable,
    /// The keys that were not read yet; `None` at the end.
    rest: Option<KeyBounds>,
    sequence: Sequence,
    direction: Direction,
    step_keys: usize,
    found: VecDeque<Entry>,
}

impl Entries<'_> {
    /// Reads the next keys. Returns the bounds of those that follow, unless there are none.
    fn step(&mut self, (start, end): KeyBounds) -> Option<KeyBounds> {
        let Content { arena, index } = &*self.memtable.read();
        let bounds = (start.as_ref().map(|key| &key[..]), end.as_ref().map(|key| &key[..]));
        let from = if self.direction == Direction::Ascending { bounds.0 } else { bounds.1 };
        let mut keys_left = self.step_keys;
        let stopped = index.visit(from, self.direction, arena, &mut |newest: Place| {
            let key = arena.key(newest);
            if !RangeBounds::<[u8]>::contains(&bounds, key) {
                return ControlFlow::Break(None);
            }
            if let Some(place) = arena.newest_below(newest, self.sequence) {
                let (key, value) = (Bytes::copy_from_slice(key), arena.value(place));
                self.found.push_back(Entry { key, value, sequence: arena.sequence(place) });
            }
            keys_left -= 1;
            if keys_left == 0 { ControlFlow::Break(Some(key)) } else { ControlFlow::Continue(()) }
        });
        let last = Bound::Excluded(Bytes::copy_from_slice(stopped.break_value()??));
        self.step_keys = (2 * self.step_keys).min(STEP_KEYS_MAX);
        Some(if self.direction == Direction::Ascending { (last, end) } else { (start, last) })
    }
}

impl Iterator for Entries<'_> {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        while self.found.is_empty() {
            let rest = self.rest.take()?;
            self.rest = self.step(rest);
        }
        self.found.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// Draws numbers below a limit.
    fn draws(mut state: u64) -> impl FnMut(usize) -> usize {
        move |limit| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize % limit
        }
    }

    /// Keys that share long prefixes, that differ only far behind them, and that differ only by zeros at their ends.
    fn key(draw: &mut impl FnMut(usize) -> usize) -> Bytes {
        let mut key = Vec::new();
        for _ in 0..draw(9) {
            key.extend(std::iter::repeat_n([0, 1, 255][draw(3)], [1, 1, 7, 20][draw(4)]));
        }
        key.into()
    }

    fn bound(draw: &mut impl FnMut(usize) -> usize) -> Bound<Bytes> {
        match draw(5) {
            0 => Bound::Unbounded,
            1 | 2 => Bound::Included(key(draw)),
            _ => Bound::Excluded(key(draw)),
        }
    }

    #[test]
    fn it_reads_like_a_map_at_every_sequence_number() {
        const WRITES: u64 = 40_000;
        let draw = &mut draws(1);
        let memtable = Memtable::default();
        let (mut map, mut states) = (BTreeMap::new(), Vec::new());
        for sequence in 0..=WRITES {
            if [0, 20, 1_000, WRITES].contains(&sequence) {
                states.push((sequence, map.clone()));
            }
            let length = if draw(500) == 0 { 5_000 } else { draw(40) };
            let value = (draw(5) > 0).then(|| Bytes::from(vec![sequence as u8; length]));
            let key = key(draw);
            memtable.insert(&key, value.as_ref(), sequence);
            map.insert(key.clone(), Entry { key, value, sequence });
        }
        for (sequence, state) in states {
            for key in map.keys().cloned().chain((0..1_000).map(|_| key(draw))) {
                let expected = state.get(&key).map(|entry| entry.value.clone());
                assert_eq!(memtable.get(&key, sequence), expected, "{key:?}");
            }
            for _ in 0..60 {
                let bounds = (bound(draw), bound(draw));
                let within = || state.values().filter(|it| bounds.contains(&it.key)).cloned();
                let scan = |direction| memtable.scan(bounds.clone(), sequence, direction);
                assert!(scan(Direction::Ascending).eq(within()), "{bounds:?}");
                assert!(scan(Direction::Descending).eq(within().rev()), "{bounds:?}");
            }
        }
    }

    #[test]
    fn a_scan_is_not_disturbed_by_writes_between_its_steps() {
        let memtable = Memtable::default();
        let key = |number: u32| Bytes::copy_from_slice(&number.to_be_bytes());
        for number in (0..2_000).step_by(2) {
            memtable.insert(&key(number), None, 1);
        }
        let mut scan = memtable.scan((Bound::Unbounded, Bound::Unbounded), 2, Direction::Ascending);
        for number in (0..2_000).step_by(2) {
            assert_eq!(scan.next(), Some(Entry { key: key(number), value: None, sequence: 1 }));
            memtable.insert(&key(number + 1), None, 2);
            memtable.insert(&key(number + 200), Some(&Bytes::new()), 2);
        }
        assert_eq!(scan.next(), None);
    }

    #[test]
    fn it_takes_the_longest_key() {
        let memtable = Memtable::default();
        let (key, value) = (vec![7; usize::from(u16::MAX)], Bytes::from(vec![8; 4_000]));
        memtable.insert(&key, Some(&value), 1);
        assert_eq!(memtable.get(&key, 2), Some(Some(value)));
    }
}
