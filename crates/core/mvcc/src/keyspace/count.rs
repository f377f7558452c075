//! Counts the keys of each block after a start, in steps between entries, and keeps the counts up to
//! date. The same steps fill the filter of existing keys.
//!
//! # Invariants
//! Each count is that of the state after the last entry.

use super::KeySpace;
use crate::key_counts::{Block, Count, after};
use crate::key_filter::KeyFilter;
use crate::layout::{Layout, VersionRecord};
use crate::ring::{KnownEvent, RevisionEvents};
use crate::{Event, Fatal, KeyRange, KeySpaceFault, RangeEnd};
use bytes::Bytes;
use std::sync::Arc;

/// The result of one step of counting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyCounting {
    /// Everything is counted.
    Done,
    /// The budget is used up; call again.
    More,
}

impl KeySpace {
    /// Counts keys after a start, and splits blocks that have grown. Reads up to `records_max`
    /// records. The host calls it between entries, with a budget that keeps the pause short.
    pub fn count_keys(&mut self, records_max: usize) -> Result<KeyCounting, Fatal> {
        let Some(start) = self.uncounted.pop() else {
            self.key_filter.complete();
            return Ok(KeyCounting::Done);
        };
        // The block may have been joined with others since.
        let Some((block, end)) = self.counts.block(&start) else { return Ok(KeyCounting::More) };
        if self.counts.needs_scan(block.count) {
            let end = end.map_or(RangeEnd::Unbounded, |end| RangeEnd::Before(end.clone()));
            let range = KeyRange { start, end };
            let mut filter = std::mem::replace(&mut self.key_filter, KeyFilter::to_fill());
            let blocks = self.split(&range, block, records_max, &mut filter);
            self.key_filter = filter;
            let blocks = blocks?;
            let rest = blocks.last().filter(|rest| self.counts.needs_scan(rest.count));
            self.uncounted.extend(rest.map(|rest| rest.start.clone()));
            Arc::make_mut(&mut self.counts).replace(blocks);
        }
        Ok(KeyCounting::More)
    }

    /// Splits a block into smaller ones. The last one has all that was not read.
    fn split(
        &self,
        range: &KeyRange,
        mut rest: Block,
        records_max: usize,
        filter: &mut KeyFilter,
    ) -> Result<Vec<Block>, Fatal> {
        let view = self.engine.view();
        let mut blocks = Vec::new();
        let mut block = Block { start: range.start.clone(), count: Count::NOTHING };
        let mut last = Bytes::new();
        // The number of deleted keys since the last one that exists.
        let mut deleted = 0;
        for (read, record) in view.scan(self.layout.versions_of(range)).enumerate() {
            let (key, value) = record?;
            let (stem, _) = Layout::split_version(&key)?;
            if read >= records_max.max(1) {
                push(&mut blocks, block);
                rest.start = after(&Layout::user_key_of_stem(&last)?);
                blocks.push(rest);
                return Ok(blocks);
            }
            if stem == last {
                continue;
            }
            // The newest version comes first.
            let exists = !VersionRecord::new(value)?.is_tombstone();
            let ends_gap = exists && deleted > self.counts.gap_keys_max();
            if block.count.steps_max == self.options.block_keys || ends_gap {
                let start = Bytes::copy_from_slice(&Layout::user_key_of_stem(&stem)?);
                push(&mut blocks, block);
                if rest.count.keys == Some(0) {
                    // All keys were found, so only deleted ones follow.
                    push(&mut blocks, Block { start, ..rest });
                    return Ok(blocks);
                }
                block = Block { start, count: Count::NOTHING };
            }
            if exists && filter.is_filling() {
                filter.insert(&Layout::user_key_of_stem(&stem)?);
            }
            block.count.add(exists);
            deleted = if exists { 0 } else { deleted + 1 };
            if exists {
                rest.count.subtract();
            }
            last = stem;
        }
        debug_assert!(
            rest.count.keys.is_none_or(|keys| keys == 0)
                || self.has_fault(KeySpaceFault::CountDeletedKeys),
            "{:?} keys were counted and not found",
            rest.count.keys
        );
        push(&mut blocks, block);
        Ok(blocks)
    }

    /// Adds the keys that a revision has created to the filter.
    pub(super) fn learn_keys(&mut self, events: &RevisionEvents) {
        for event in events.events.iter().filter(|event| creates(event) == Some(true)) {
            self.key_filter.insert(event.event.key());
        }
    }

    /// Counts the keys that a revision has created and deleted.
    pub(super) fn count_changes(&mut self, events: &RevisionEvents) {
        for event in &events.events {
            match creates(event) {
                Some(true) => {
                    let grown = Arc::make_mut(&mut self.counts).add(event.event.key());
                    self.uncounted.extend(grown);
                }
                Some(false) if !self.has_fault(KeySpaceFault::CountDeletedKeys) => {
                    Arc::make_mut(&mut self.counts).subtract(event.event.key());
                }
                _ => {}
            }
        }
    }
}

/// Adds a block. An empty one becomes a part of an empty one before it.
fn push(blocks: &mut Vec<Block>, block: Block) {
    match blocks.last_mut() {
        Some(last) if last.count.and(block.count).keys == Some(0) => {
            last.count = last.count.and(block.count);
        }
        _ => blocks.push(block),
    }
}

/// Whether an event creates its key or deletes it; `None` if the key existed before and after.
fn creates(event: &KnownEvent) -> Option<bool> {
    match event.event {
        Event::Put(_) => event.previous.is_none().then_some(true),
        // One that was created in the same revision did not exist before.
        Event::Delete { .. } => event.previous.is_some().then_some(false),
    }
}
