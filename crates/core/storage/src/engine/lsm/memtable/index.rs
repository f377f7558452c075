//! A B+tree over the keys of an arena.
//!
//! All keys that can belong to a node begin with the common prefix of the two separators around it. The node keeps the 16
//! bytes after that prefix of each key as a number, its *head*, and reads the arena only where heads are equal (Graefe and
//! Larson, "B-tree indexes and CPU caches", 2001: poor man's normalized keys).
//!
//! # Invariants
//! - A separator is the first key of the child after it.
//! - Heads are padded with zeros, so a smaller head means a smaller key.

use super::Direction;
use super::arena::{Arena, Place};
use std::ops::{Bound, ControlFlow, Range};

/// A node splits when it has so many keys. Their heads are eight cache lines, which the CPU loads at the same time.
const NODE_KEYS_MAX: usize = 32;

const HEAD_BYTES: usize = size_of::<u128>();

#[derive(Default)]
pub(super) struct Index(Box<Node>);

#[derive(Default)]
struct Node {
    len: usize,
    prefix_bytes: usize,
    heads: [u128; NODE_KEYS_MAX],
    /// The entries of a leaf, or the separators of an inner node.
    places: [Place; NODE_KEYS_MAX],
    /// None in a leaf, otherwise one more than separators.
    #[allow(clippy::vec_box, reason = "a split inserts a child without moving the others")]
    children: Vec<Box<Node>>,
}

/// The separators before and after a node; `None` at the edges of the tree.
type Fences = (Option<Place>, Option<Place>);

/// The upper half of a node that has split, and the separator before it.
type Split = (Place, Box<Node>);

impl Index {
    pub(super) fn get(&self, key: &[u8], arena: &Arena) -> Option<Place> {
        let mut node = &*self.0;
        while !node.children.is_empty() {
            node = &node.children[node.child_of(key, arena)];
        }
        node.search(key, arena).ok().map(|at| node.places[at])
    }

    /// Lets `key` refer to the entry that `push` adds to the arena. `push` receives the entry that it referred to.
    pub(super) fn set(
        &mut self,
        key: &[u8],
        arena: &mut Arena,
        push: impl FnOnce(&mut Arena, Option<Place>) -> Place,
    ) {
        if let Some((separator, upper)) = self.0.set(key, (None, None), arena, push) {
            let lower = std::mem::take(&mut self.0);
            self.0.children = vec![lower, upper];
            self.0.insert(0, separator, arena);
        }
    }

    /// Passes entries to `each` in order, beginning at `from`, until it breaks.
    pub(super) fn visit<T>(
        &self,
        from: Bound<&[u8]>,
        direction: Direction,
        arena: &Arena,
        each: &mut impl FnMut(Place) -> ControlFlow<T>,
    ) -> ControlFlow<T> {
        self.0.visit(from, direction, arena, each)
    }
}

impl Node {
    /// The position of a key, or the one where it belongs, as in a binary search. It must be between the node's fences.
    fn search(&self, key: &[u8], arena: &Arena) -> Result<usize, usize> {
        let (head, heads) = (self.head_of(key), &self.heads[..self.len]);
        let first = heads.iter().filter(|other| **other < head).count();
        let equal = heads[first..].iter().take_while(|other| **other == head).count();
        // The nodes at the tree's edge have no prefix, so most of their heads are equal. Snapshots and events are appended there.
        if equal > 1 && first + equal == self.len && arena.key(self.places[self.len - 1]) < key {
            return Err(self.len);
        }
        let found =
            self.places[first..first + equal].binary_search_by(|it| arena.key(*it).cmp(key));
        found.map(|at| first + at).map_err(|at| first + at)
    }

    fn child_of(&self, key: &[u8], arena: &Arena) -> usize {
        self.search(key, arena).map_or_else(|before| before, |separator| separator + 1)
    }

    fn head_of(&self, key: &[u8]) -> u128 {
        let rest = &key[self.prefix_bytes..];
        u128::from_be_bytes(rest.first_chunk().copied().unwrap_or_else(|| {
            let mut padded = [0; HEAD_BYTES];
            padded[..rest.len()].copy_from_slice(rest);
            padded
        }))
    }

    fn set(
        &mut self,
        key: &[u8],
        fences: Fences,
        arena: &mut Arena,
        push: impl FnOnce(&mut Arena, Option<Place>) -> Place,
    ) -> Option<Split> {
        if self.children.is_empty() {
            match self.search(key, arena) {
                Ok(at) => self.places[at] = push(arena, Some(self.places[at])),
                Err(at) => self.insert(at, push(arena, None), arena),
            }
        } else {
            let at = self.child_of(key, arena);
            let before = at.checked_sub(1).map(|before| self.places[before]).or(fences.0);
            let after = self.places[..self.len].get(at).copied().or(fences.1);
            let (separator, upper) = self.children[at].set(key, (before, after), arena, push)?;
            self.children.insert(at + 1, upper);
            self.insert(at, separator, arena);
        }
        (self.len == NODE_KEYS_MAX).then(|| self.split(fences, arena))
    }

    fn insert(&mut self, at: usize, place: Place, arena: &Arena) {
        self.heads.copy_within(at..self.len, at + 1);
        self.places.copy_within(at..self.len, at + 1);
        (self.heads[at], self.places[at]) = (self.head_of(arena.key(place)), place);
        self.len += 1;
    }

    fn split(&mut self, (before, after): Fences, arena: &Arena) -> Split {
        const MIDDLE: usize = NODE_KEYS_MAX / 2;
        let separator = self.places[MIDDLE];
        let mut upper = Box::new(Self { prefix_bytes: self.prefix_bytes, ..Self::default() });
        let mut first = MIDDLE;
        if !self.children.is_empty() {
            // The separator of an inner node moves to the parent.
            first += 1;
            upper.children = self.children.split_off(first);
        }
        (self.len, upper.len) = (MIDDLE, NODE_KEYS_MAX - first);
        upper.heads[..upper.len].copy_from_slice(&self.heads[first..]);
        upper.places[..upper.len].copy_from_slice(&self.places[first..]);
        self.narrow((before, Some(separator)), arena);
        upper.narrow((Some(separator), after), arena);
        (separator, upper)
    }

    /// Takes the longer prefix of closer fences.
    fn narrow(&mut self, fences: Fences, arena: &Arena) {
        let (Some(before), Some(after)) = fences else { return };
        let pairs = arena.key(before).iter().zip(arena.key(after));
        let prefix_bytes = pairs.take_while(|(one, other)| one == other).count();
        if prefix_bytes > self.prefix_bytes {
            self.prefix_bytes = prefix_bytes;
            for at in 0..self.len {
                self.heads[at] = self.head_of(arena.key(self.places[at]));
            }
        }
    }

    fn visit<T>(
        &self,
        mut from: Bound<&[u8]>,
        direction: Direction,
        arena: &Arena,
        each: &mut impl FnMut(Place) -> ControlFlow<T>,
    ) -> ControlFlow<T> {
        let mut positions = self.positions_from(from, direction, arena);
        while let Some(at) = match direction {
            Direction::Ascending => positions.next(),
            Direction::Descending => positions.next_back(),
        } {
            match self.children.get(at) {
                Some(child) => child.visit(from, direction, arena, each)?,
                None => each(self.places[at])?,
            }
            // Only the first child can have keys on the other side of the bound.
            from = Bound::Unbounded;
        }
        ControlFlow::Continue(())
    }

    /// The entries or children that a visit reaches.
    fn positions_from(
        &self,
        from: Bound<&[u8]>,
        direction: Direction,
        arena: &Arena,
    ) -> Range<usize> {
        let count = self.len.max(self.children.len());
        let (Bound::Included(key) | Bound::Excluded(key)) = from else { return 0..count };
        let (start, end) = if self.children.is_empty() {
            match (self.search(key, arena), from) {
                (Ok(at), Bound::Included(_)) => (at, at + 1),
                (Ok(at), _) => (at + 1, at),
                (Err(at), _) => (at, at),
            }
        } else {
            let child = self.child_of(key, arena);
            (child, child + 1)
        };
        if direction == Direction::Ascending { start..count } else { 0..end }
    }
}
