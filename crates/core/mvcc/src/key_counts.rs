//! The number of keys in each block of consecutive keys, in memory. With it, a read counts a range
//! without stepping over every key, and passes over long runs of deleted keys.
//!
//! The counts describe the newest state. Clones share their chunks, so that a reader keeps the
//! counts of its own state.
//!
//! # Invariants
//! - Blocks ascend, without gaps; the first one starts at the empty key.
//! - No chunk is empty.
//! - A block that has keys among many deleted ones is to be scanned and replaced.

mod block;
mod parts;
#[cfg(test)]
mod tests;

pub(crate) use block::{Block, Count};
pub(crate) use parts::{Part, Parts};

use crate::KeyRange;
use block::Chunk;
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;
use synod_codec::{Reader, Writer};

/// So many blocks form a chunk at most. A change copies the list of chunks and the counts of one
/// chunk, so both should be short: 10 million keys have about 150 chunks.
const CHUNK_BLOCKS_MAX: usize = 512;

/// See the module's documentation.
#[derive(Clone, Debug)]
pub(crate) struct KeyCounts {
    chunks: Vec<Arc<Chunk>>,
    /// The number of keys in a block, deleted ones included. It has up to twice as many before it
    /// is split.
    block_keys: u64,
    /// So many blocks may be added for new keys among deleted ones.
    spare_blocks: usize,
}

impl KeyCounts {
    /// The counts of a key space that has never had a key.
    pub(crate) fn of_nothing(block_keys: u64, spare_blocks: usize) -> Self {
        Self::one_block(Count::NOTHING, block_keys, spare_blocks)
    }

    /// The counts of a key space that is still to be counted.
    pub(crate) fn unknown(block_keys: u64, spare_blocks: usize) -> Self {
        Self::one_block(Count::UNKNOWN, block_keys, spare_blocks)
    }

    fn one_block(count: Count, block_keys: u64, spare_blocks: usize) -> Self {
        let everything = Chunk::new(&[Block { start: Bytes::new(), count }]);
        Self { chunks: vec![Arc::new(everything)], block_keys, spare_blocks }
    }

    /// Writes counts that are complete.
    pub(crate) fn write(&self, out: &mut Writer) {
        out.varint(self.chunks.iter().map(|chunk| chunk.counts.len() as u64).sum());
        for Block { start, count } in self.chunks.iter().flat_map(|chunk| chunk.blocks()) {
            out.bytes(&start)
                .varint(count.keys.expect("every block is counted"))
                .varint(count.steps_max);
        }
    }

    /// Reads what [`KeyCounts::write`] has written, with the options of these counts. Also returns the blocks that are to be scanned.
    pub(crate) fn read_like(&self, fields: &mut Reader) -> Option<(Self, Vec<Bytes>)> {
        let mut blocks = Vec::new();
        for _ in 0..fields.count("blocks").ok()? {
            // A copy, or the key would keep all that was read in memory.
            let start = Bytes::copy_from_slice(&fields.bytes().ok()?);
            let count =
                Count { keys: Some(fields.varint().ok()?), steps_max: fields.varint().ok()? };
            blocks.push(Block { start, count });
        }
        let long = blocks.iter().filter(|block| self.needs_scan(block.count));
        let uncounted = long.map(|block| block.start.clone()).collect();
        let chunks = blocks.chunks(CHUNK_BLOCKS_MAX / 2).map(|blocks| Arc::new(Chunk::new(blocks)));
        let counts = Self { chunks: chunks.collect(), ..*self };
        blocks.first()?.start.is_empty().then_some((counts, uncounted))
    }

    /// The number of all keys; `None` until every block is counted.
    pub(crate) fn total(&self) -> Option<u64> {
        self.chunks.iter().map(|chunk| chunk.total.keys).sum()
    }

    /// The block that starts at `start`, and the start of the next one.
    pub(crate) fn block(&self, start: &[u8]) -> Option<(Block, Option<&Bytes>)> {
        let (chunk, at) = self.find(start);
        let block = Some(self.chunks[chunk].block(at)).filter(|block| block.start == start)?;
        Some((block, self.start_after(chunk, at)))
    }

    /// The block with the last keys before `end`, which is not empty.
    pub(crate) fn block_before(&self, end: &[u8]) -> Block {
        let chunk = &self.chunks[self.chunks.partition_point(|chunk| chunk.start() < end) - 1];
        chunk.block(chunk.starts.partition_point(|start| start < end) - 1)
    }

    /// Whether a block is not counted, or has keys among many deleted ones, or too many keys.
    pub(crate) fn needs_scan(&self, count: Count) -> bool {
        count.keys.is_none_or(|keys| keys > 0 && self.is_long(count))
    }

    fn is_long(&self, count: Count) -> bool {
        count.steps_max > 2 * self.block_keys
    }

    /// A read should not step over more deleted keys than this between two others: to find the next
    /// block takes about as long.
    pub(crate) fn gap_keys_max(&self) -> u64 {
        self.block_keys / 4
    }

    /// The parts of a range of several keys, in order.
    pub(crate) fn parts<'a>(&'a self, range: &'a KeyRange) -> Parts<'a> {
        Parts::new(self, range)
    }

    /// Counts a new key. Returns the start of its block if that is to be scanned now.
    pub(crate) fn add(&mut self, key: &[u8]) -> Option<Bytes> {
        let (chunk, at) = self.find(key);
        let before = self.chunks[chunk].counts[at];
        if before.keys? == 0 && self.is_long(before) {
            return self.add_among_deleted(chunk, at, key);
        }
        Arc::make_mut(&mut self.chunks[chunk]).change(at, |count| count.add(true));
        let Block { start, count } = self.chunks[chunk].block(at);
        (self.needs_scan(count) && !self.is_long(before)).then_some(start)
    }

    /// Subtracts a deleted key.
    pub(crate) fn subtract(&mut self, key: &[u8]) {
        let (chunk, at) = self.find(key);
        if self.chunks[chunk].counts[at].keys.is_none() {
            return;
        }
        Arc::make_mut(&mut self.chunks[chunk]).change(at, Count::subtract);
        if self.chunks[chunk].counts[at].keys == Some(0) {
            self.join_neighbours(key);
        }
    }

    /// Counts a new key in a long run of deleted ones: in a block of its own, so that no read steps
    /// over the run. Without a spare block, everything behind the key is to be scanned.
    fn add_among_deleted(&mut self, chunk: usize, at: usize, key: &[u8]) -> Option<Bytes> {
        let (run, next) = (self.chunks[chunk].block(at), self.start_after(chunk, at));
        let (start, behind) = (Bytes::copy_from_slice(key), after(key));
        let (alone, ends_behind) = (self.has_spare_blocks(), next == Some(&behind));
        let mut count = if alone { Count::NOTHING } else { run.count };
        count.add(true);
        let before = (run.start != start).then(|| run.clone());
        let new = Block { start: start.clone(), count };
        let rest = (alone && !ends_behind).then_some(Block { start: behind, ..run });
        self.splice(chunk, at..at + 1, before.into_iter().chain([new]).chain(rest));
        (!alone).then_some(start)
    }

    /// Bounds the memory for keys that are scattered among deleted ones.
    fn has_spare_blocks(&self) -> bool {
        let keys: u64 = self.chunks.iter().filter_map(|chunk| chunk.total.keys).sum();
        let blocks: usize = self.chunks.iter().map(|chunk| chunk.counts.len()).sum();
        let ordinary = usize::try_from(2 * keys / self.block_keys).unwrap_or(usize::MAX);
        blocks < ordinary.saturating_add(self.spare_blocks)
    }

    /// Replaces the block that starts where the first of `blocks` does.
    pub(crate) fn replace(&mut self, blocks: Vec<Block>) {
        let [first, ..] = &*blocks else { return };
        let (start, (chunk, at)) = (first.start.clone(), self.find(&first.start));
        debug_assert_eq!(self.chunks[chunk].starts[at], start, "a block is replaced whole");
        let next = self.start_after(chunk, at).cloned();
        self.splice(chunk, at..at + 1, blocks);
        if let Some(next) = next {
            self.join_with_previous(&next);
        }
        self.join_with_previous(&start);
    }

    /// Joins the block that contains `key` with the ones around it, if that costs reads nothing.
    fn join_neighbours(&mut self, key: &[u8]) {
        let (chunk, at) = self.find(key);
        if let Some(next) = self.start_after(chunk, at).cloned() {
            self.join_with_previous(&next);
        }
        self.join_with_previous(key);
    }

    fn join_with_previous(&mut self, key: &[u8]) {
        let (chunk, at) = self.find(key);
        let (before_chunk, before_at) = match (chunk, at) {
            (0, 0) => return,
            (_, 0) => (chunk - 1, self.chunks[chunk - 1].counts.len() - 1),
            _ => (chunk, at - 1),
        };
        let before = self.chunks[before_chunk].block(before_at);
        let count = before.count.and(self.chunks[chunk].counts[at]);
        let is_small = count.steps_max <= self.gap_keys_max();
        if count.keys == Some(0) || (count.keys.is_some() && is_small) {
            // The later one first, since that moves nothing before it.
            self.splice(chunk, at..at + 1, []);
            self.splice(before_chunk, before_at..before_at + 1, [Block { count, ..before }]);
        }
    }

    fn splice(
        &mut self,
        chunk: usize,
        replaced: Range<usize>,
        blocks: impl IntoIterator<Item = Block>,
    ) {
        let mut kept = self.chunks[chunk].blocks();
        kept.splice(replaced, blocks);
        let size = if kept.len() > CHUNK_BLOCKS_MAX { CHUNK_BLOCKS_MAX / 2 } else { kept.len() };
        // Nothing is left of a chunk without blocks.
        let chunks = kept.chunks(size.max(1)).map(|blocks| Arc::new(Chunk::new(blocks)));
        self.chunks.splice(chunk..=chunk, chunks);
    }

    /// The position of the block that contains `key`.
    fn find(&self, key: &[u8]) -> (usize, usize) {
        let chunk = self.chunks.partition_point(|chunk| chunk.start() <= key) - 1;
        let at = self.chunks[chunk].starts.partition_point(|start| start <= key) - 1;
        (chunk, at)
    }

    /// The start of the block after the one at a position.
    fn start_after(&self, chunk: usize, at: usize) -> Option<&Bytes> {
        let next = self.chunks[chunk].starts.get(at + 1);
        next.or_else(|| self.chunks.get(chunk + 1).map(|next| next.start()))
    }
}

/// The first key after `key`.
pub(crate) fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
