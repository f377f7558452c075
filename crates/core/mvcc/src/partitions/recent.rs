//! Which partitions the newest entries have changed, so that only their consumers are woken.

use super::PartitionChanges;
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use synod_consensus::LogIndex;
use synod_partitions::PartitionId;

/// A node looks after each turn of applying. If it misses more changes than these, it wakes all consumers.
const CHANGES_MAX: usize = 4096;

/// Shared by a key space and its readers.
pub(crate) struct RecentChanges(Mutex<Ring>);

struct Ring {
    /// All changes of later entries are known.
    complete_after: LogIndex,
    changes: VecDeque<(LogIndex, PartitionId)>,
}

impl RecentChanges {
    pub(crate) fn after(applied: LogIndex) -> Self {
        Self(Mutex::new(Ring { complete_after: applied, changes: VecDeque::new() }))
    }

    fn lock(&self) -> MutexGuard<'_, Ring> {
        self.0.lock()
    }

    pub(crate) fn push(&self, index: LogIndex, changes: &PartitionChanges) {
        if changes.partitions.is_empty() && changes.dropped.is_empty() {
            return;
        }
        let mut ring = self.lock();
        for partition in changes.partitions.keys().chain(&changes.dropped) {
            if ring.changes.len() == CHANGES_MAX
                && let Some((forgotten, _)) = ring.changes.pop_front()
            {
                ring.complete_after = forgotten;
            }
            ring.changes.push_back((index, *partition));
        }
    }

    pub(super) fn between(&self, after: LogIndex, through: LogIndex) -> Option<Vec<PartitionId>> {
        let ring = self.lock();
        let newer = ring.changes.iter().rev().take_while(|(index, _)| *index > after);
        let changed = newer.filter(|(index, _)| *index <= through).map(|(_, partition)| *partition);
        (after >= ring.complete_after).then(|| changed.collect())
    }
}
