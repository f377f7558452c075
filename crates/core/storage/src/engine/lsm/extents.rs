//! Extents: runs of consecutive keys of a [series](crate::Engine::discard) with their values, outside of the tree.
//!
//! A flush *seals* each series that has enough: it appends the keys and values to a *segment* file, and gives the tree one entry
//! for them all. So merges never copy them, and the tree stays small. What a series has in the tree is its *tail*. A discarded extent
//! becomes a hole in its segment. `docs/format/engine.md` has the bytes.
//!
//! # Invariants
//! - An extent is synced before the tree refers to it, and one flush replaces its keys in the tail by its entry.
//! - A hole is punched only once the removal of its extent is durable, and no view from before is left.
//! - The extents of a series do not overlap. A key may be in an extent and in the tail, with the same value.
//! - Segments have no bytes beyond their records in the tree, once the engine is open.

mod format;
mod reading;
mod sealing;
mod segments;
#[cfg(test)]
mod tests;

pub(super) use format::{FOLDER, series_of};
pub(super) use reading::{Pin, may_have};
pub(super) use sealing::{Change, Discards, Sealer};
pub(super) use segments::{Freed, Segments};

/// An injected fault, which shows that the tests would notice such a bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    EntryBeforeSync,
    FreeBeforeFlush,
    FreeUnderView,
    KeepOrphans,
}
