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
use synod_storage::Direction;

/// The result of one step of counting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyCounting {
    /// Everything is counted.
    Done,
    /// The budget is used up; call again.
    More,
}

/// How much one step of counting may read.
#[derive(Clone, Copy)]
struct Budget {
    records_max: usize,
    /// Whether the step rather counts nothing than reads more. Otherwise it counts at least one key, for which it may have to
    /// read any number of removed versions.
    is_strict: bool,
}

impl KeySpace {
    /// Counts keys after a start, and splits blocks that have grown. Reads up to `records_max` records, but at least one key with
    /// its removed versions. The host calls it between entries, with a budget that keeps the pause short.
    pub fn count_keys(&mut self, records_max: usize) -> Result<KeyCounting, Fatal> {
        self.uncounted.append(&mut self.among_deleted);
        let Some(start) = self.uncounted.pop() else {
            self.key_filter.complete();
            return Ok(KeyCounting::Done);
        };
        let rest = self.count_block(start, Budget { records_max, is_strict: false })?;
        self.uncounted.extend(rest);
        Ok(KeyCounting::More)
    }

    /// Separates new keys from the many deleted ones behind them, in up to `steps_max` steps of `records_max` records. The rest is
    /// left to [`KeySpace::count_keys`]. The host calls it before it publishes a reader, whose reads would otherwise step over all
    /// of those keys. Free if there are none.
    pub fn count_keys_among_deleted(
        &mut self,
        steps_max: usize,
        records_max: usize,
    ) -> Result<(), Fatal> {
        for _ in 0..steps_max {
            let Some(start) = self.among_deleted.pop() else { break };
            let rest = self.count_block(start, Budget { records_max, is_strict: true })?;
            self.among_deleted.extend(rest);
        }
        self.uncounted.append(&mut self.among_deleted);
        Ok(())
    }

    /// Counts the first part of a block. Returns the start of the rest, if that is to be counted, too.
    fn count_block(&mut self, start: Bytes, budget: Budget) -> Result<Option<Bytes>, Fatal> {
        // The block may have been joined with others since.
        let Some((block, end)) = self.counts.block(&start) else { return Ok(None) };
        if !self.counts.needs_scan(block.count) {
            return Ok(None);
        }
        let end = end.map_or(RangeEnd::Unbounded, |end| RangeEnd::Before(end.clone()));
        let range = KeyRange { start, end };
        let mut filter = std::mem::replace(&mut self.key_filter, KeyFilter::to_fill());
        let blocks = self.split(&range, block, budget, &mut filter);
        self.key_filter = filter;
        let blocks = blocks?;
        let rest = blocks.last().filter(|rest| self.counts.needs_scan(rest.count));
        let rest = rest.map(|rest| rest.start.clone());
        Arc::make_mut(&mut self.counts).replace(blocks);
        Ok(rest)
    }

    /// Splits a block into smaller ones. The last one has all that was not read.
    fn split(
        &self,
        range: &KeyRange,
        mut rest: Block,
        budget: Budget,
        filter: &mut KeyFilter,
    ) -> Result<Vec<Block>, Fatal> {
        let view = self.engine.view();
        let mut blocks = Vec::new();
        let mut block = Block { start: range.start.clone(), count: Count::NOTHING };
        let mut last = Bytes::new();
        // The number of deleted keys since the last one that exists.
        let mut deleted = 0;
        // Reads step over a key that garbage collection has removed, too, so it counts as a deleted one.
        let records = view.scan_with_removed(self.layout.versions_of(range), Direction::Ascending);
        let mut records = records.enumerate().peekable();
        while let Some((read, record)) = records.next() {
            let (key, value) = record?;
            let (stem, _) = Layout::split_version(&key)?;
            let is_spent = read >= budget.records_max;
            if is_spent && last.is_empty() && budget.is_strict {
                return Ok(vec![rest]);
            }
            if is_spent && !last.is_empty() {
                push(&mut blocks, block);
                rest.start = after(&Layout::user_key_of_stem(&last)?);
                blocks.push(rest);
                return Ok(blocks);
            }
            if stem == last {
                continue;
            }
            let has_older =
                matches!(records.peek(), Some((_, Ok((next, _)))) if next.starts_with(&stem));
            // The newest version comes first.
            let exists = match value {
                Some(value) => !VersionRecord::new(value)?.is_tombstone(),
                None if has_older => continue,
                None => false,
            };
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

    fn count_new_key(&mut self, key: &[u8]) {
        let Some(start) = Arc::make_mut(&mut self.counts).add(key) else { return };
        let (block, _) = self.counts.block(&start).expect("the new key's block starts there");
        if block.count.keys == Some(1) {
            self.among_deleted.push(start);
        } else {
            self.uncounted.push(start);
        }
    }

    /// Counts the keys that a revision has created and deleted.
    pub(super) fn count_changes(&mut self, events: &RevisionEvents) {
        for event in &events.events {
            match creates(event) {
                Some(true) => self.count_new_key(event.event.key()),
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
