//! Garbage collection: removes, in steps, what a compaction made invisible.
//!
//! The event index up to the compact revision lists the work. In its order, every event makes the
//! previous version of its key obsolete, and a deletion also its own tombstone. Events below the
//! compact revision are removed on the way; those at that revision stay, since watchers may start
//! there.
//!
//! # Invariants
//! - A step changes nothing that is visible at or after the compact revision, so replicas need not
//!   take the same steps at the same time.
//! - Steps are not in the log, and a crash may undo them.

use super::KeySpace;
use crate::layout::{EventKind, EventRecord, Layout};
use crate::read::Cursor;
use crate::{Fatal, KeySpaceFault, Revision};
use bytes::Bytes;
use std::ops::Bound;
use synod_storage::WriteBatch;

/// The result of one step of garbage collection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GarbageCollection {
    /// Nothing is left to remove.
    Done,
    /// The budget is used up; call again.
    More,
}

impl KeySpace {
    /// Looks at up to `events_max` compacted events, and removes the versions that they superseded.
    /// The host calls it between entries, with a budget that keeps the pause short.
    pub fn collect_garbage(&mut self, events_max: usize) -> Result<GarbageCollection, Fatal> {
        if self.remove_batches(events_max)? == GarbageCollection::More {
            return Ok(GarbageCollection::More);
        }
        let compact_revision = self.state.compact_revision;
        if self.garbage_cursor.revision > compact_revision {
            return Ok(GarbageCollection::Done);
        }
        let step = self.plan_garbage_collection(events_max)?;
        if !step.batch.is_empty() {
            self.engine.write(step.batch)?;
        }
        self.garbage_cursor = step.next.unwrap_or(Cursor::at(compact_revision.next()));
        Ok(if step.next.is_some() { GarbageCollection::More } else { GarbageCollection::Done })
    }

    /// Whether a host that is never idle must take a step of `events_max` events now. Such steps look at twice as many events as the
    /// entries make, so garbage collection catches up under any load, and leaves steps for counting keys.
    pub fn take_overdue_step(&mut self, events_max: usize) -> bool {
        let left = self.unmatched_events.checked_sub(events_max.div_ceil(2));
        self.unmatched_events = left.unwrap_or(self.unmatched_events);
        left.is_some()
    }

    /// Notes that the host is idle, or has no background work left, so that no step is overdue.
    pub fn forget_overdue_steps(&mut self) {
        self.unmatched_events = 0;
    }

    /// The part of [`KeySpace::collect_garbage`] that removes trimmed and dropped batches. The host also calls it while
    /// entries wait: retention must free space under any load. Free if there are none.
    pub fn remove_batches(&mut self, batches_max: usize) -> Result<GarbageCollection, Fatal> {
        self.batch_garbage.step(&*self.engine, &self.layout, batches_max)
    }

    /// Has the engine free the space of removed batches, if that is worth its cost. The host calls it every few seconds.
    pub fn reclaim_space(&mut self) -> Result<(), Fatal> {
        self.batch_garbage.reclaim(&*self.engine, &self.layout)
    }

    /// Lets the next step start at the previous compact revision, whose events were kept.
    pub(super) fn reopen_garbage_collection(&mut self, previous: Revision) {
        self.garbage_cursor = self.garbage_cursor.min(Cursor::at(previous));
    }

    fn plan_garbage_collection(&self, events_max: usize) -> Result<Step, Fatal> {
        let view = self.engine.view();
        let mut step = Step { batch: WriteBatch::default(), next: None };
        for (examined, found) in view.scan(self.garbage_bounds()).enumerate() {
            let (event_key, value) = found?;
            let (revision, sub_revision) = Layout::split_event(&event_key)?;
            if examined == events_max {
                step.next = Some(Cursor { revision, sub_revision });
                break;
            }
            self.collect_version(&EventRecord::decode(value)?, revision, &mut step.batch);
            if self.forgets_event(revision) {
                step.batch.remove(event_key);
            }
        }
        Ok(step)
    }

    /// The events from the cursor through the compact revision.
    fn garbage_bounds(&self) -> (Bound<Bytes>, Bound<Bytes>) {
        let Cursor { revision, sub_revision } = self.garbage_cursor;
        let first = self.layout.event(revision, sub_revision);
        let end = self.layout.event(self.state.compact_revision.next(), 0);
        (Bound::Included(first), Bound::Excluded(end))
    }

    fn forgets_event(&self, revision: Revision) -> bool {
        revision < self.state.compact_revision
            || self.has_fault(KeySpaceFault::DropEventAtCompaction)
    }

    /// Removes the version that an event superseded. This needs no lookup, since the event names
    /// the version. A deletion's tombstone goes too; older versions are already gone, since events
    /// are taken in order.
    fn collect_version(&self, event: &EventRecord, revision: Revision, batch: &mut WriteBatch) {
        if let Some(previous) = event.previous {
            batch.remove(self.layout.version(&event.key, previous));
        }
        let drops_newest = self.has_fault(KeySpaceFault::GarbageCollectionDropsNewestVersion);
        if event.kind == EventKind::Delete || drops_newest {
            batch.remove(self.layout.version(&event.key, revision));
        }
    }
}

/// One step of garbage collection.
struct Step {
    batch: WriteBatch,
    /// Where the next step starts; `None` if nothing is left.
    next: Option<Cursor>,
}
