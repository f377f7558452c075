//! Removes an unused generation: one that a snapshot replaced, or one of an abandoned import.

use crate::Fatal;
use crate::layout::Layout;
use std::ops::Bound;
use synod_consensus::GroupId;
use synod_storage::{Engine, Generation, KeyBounds, WriteBatch};

/// The result of one step of a removal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Dropped {
    /// Nothing is left.
    Done,
    /// The budget is used up; call again.
    More,
}

/// Removes a generation in steps. The caller ensures that it is no longer opened.
///
/// The first step removes the state record, which sorts last, so that the rest can never be
/// mistaken for a key space after a crash. Each step starts where the previous one ended, since an
/// engine may still iterate over removed records.
#[derive(Debug)]
pub struct Removal {
    layout: Layout,
    /// The bounds of what is left.
    left: KeyBounds,
}

impl Removal {
    /// The removal of this generation. Removes nothing yet.
    #[must_use]
    pub fn new(group: GroupId, generation: Generation) -> Self {
        let layout = Layout::new(group, generation);
        let left = layout.everything();
        Self { layout, left }
    }

    /// Removes up to `records_max` records.
    pub fn step(&mut self, engine: &dyn Engine, records_max: usize) -> Result<Dropped, Fatal> {
        let view = engine.view();
        let mut batch = WriteBatch::default();
        if view.get(&self.layout.state())?.is_some() {
            batch.remove(self.layout.state());
        }
        let mut dropped = Dropped::Done;
        for found in view.scan_keys(self.left.clone()) {
            let key = found?;
            if batch.changes.len() >= records_max.max(1) {
                self.left.0 = Bound::Included(key);
                dropped = Dropped::More;
                break;
            }
            batch.remove(key);
        }
        if !batch.is_empty() {
            engine.write(batch)?;
        }
        Ok(dropped)
    }

    /// Removes everything, `records_max` records at a time.
    pub fn finish(mut self, engine: &dyn Engine, records_max: usize) -> Result<(), Fatal> {
        while self.step(engine, records_max)? == Dropped::More {}
        Ok(())
    }
}
