//! Blocks of consecutive keys, and chunks of consecutive blocks.

use bytes::Bytes;
use std::sync::Arc;

/// What is known about consecutive keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Count {
    /// The number of keys that exist; `None` until they are counted.
    pub(crate) keys: Option<u64>,
    /// A scan steps over at most so many keys, deleted ones included.
    pub(crate) steps_max: u64,
}

impl Count {
    pub(crate) const NOTHING: Self = Self { keys: Some(0), steps_max: 0 };
    pub(crate) const UNKNOWN: Self = Self { keys: None, steps_max: u64::MAX };

    /// The count of two neighbours together.
    pub(crate) fn and(self, next: Self) -> Self {
        Self {
            keys: self.keys.zip(next.keys).map(|(one, other)| one + other),
            steps_max: self.steps_max.saturating_add(next.steps_max),
        }
    }

    /// Adds a key, which exists or is deleted.
    pub(crate) fn add(&mut self, exists: bool) {
        self.keys = self.keys.map(|keys| keys + u64::from(exists));
        self.steps_max = self.steps_max.saturating_add(1);
    }

    /// Subtracts a key that was deleted, or found elsewhere.
    pub(crate) fn subtract(&mut self) {
        self.keys = self.keys.map(|keys| keys.saturating_sub(1));
    }
}

/// Consecutive keys, up to the start of the next block.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Block {
    pub(crate) start: Bytes,
    pub(crate) count: Count,
}

/// Consecutive blocks. A clone copies the counts, and shares the keys.
#[derive(Clone, Debug)]
pub(super) struct Chunk {
    pub(super) starts: Arc<[Bytes]>,
    pub(super) counts: Vec<Count>,
    pub(super) total: Count,
}

impl Chunk {
    pub(super) fn new(blocks: &[Block]) -> Self {
        let counts: Vec<Count> = blocks.iter().map(|block| block.count).collect();
        let total = counts.iter().copied().fold(Count::NOTHING, Count::and);
        Self { starts: blocks.iter().map(|block| block.start.clone()).collect(), counts, total }
    }

    pub(super) fn start(&self) -> &Bytes {
        &self.starts[0]
    }

    pub(super) fn block(&self, at: usize) -> Block {
        Block { start: self.starts[at].clone(), count: self.counts[at] }
    }

    pub(super) fn blocks(&self) -> Vec<Block> {
        (0..self.counts.len()).map(|at| self.block(at)).collect()
    }

    /// Changes the count of one block.
    pub(super) fn change(&mut self, at: usize, change: impl Fn(&mut Count)) {
        change(&mut self.counts[at]);
        change(&mut self.total);
    }
}
