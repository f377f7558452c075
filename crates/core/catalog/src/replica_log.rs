//! What a store's log has of a group: its first record, and what stays once the store has left it.

use crate::Holding;
use synod_consensus::{Ballot, GroupId, HardState, LogIndex, SnapshotMeta};
use synod_storage::{Generation, GroupLog, Record};

/// The generation of a group's first state on a store.
const FIRST_GENERATION: Generation = 1;

/// Marks the generation of a group that the store has left. The log then has only what [`LeftGroup`] says.
const LEFT: Generation = 1 << 63;

/// What a store keeps of a group that it has left.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeftGroup {
    /// The highest ballot that it has promised.
    pub promised: Ballot,
    /// The last generation of its state; there may be something of it on the disk.
    pub generation: Generation,
    /// An index that was committed after the group had removed the store; 0 if the group was deleted.
    pub removed_before: LogIndex,
    /// How often this process has left the group.
    pub departures: u64,
}

impl LeftGroup {
    /// What the log keeps if the store has left the group.
    #[must_use]
    pub fn in_log(log: &GroupLog) -> Option<Self> {
        (log.generation & LEFT != 0).then_some(Self {
            promised: log.hard_state.promised,
            generation: log.generation & !LEFT,
            removed_before: log.removed_before,
            departures: 0,
        })
    }

    /// Whether the store may return.
    #[must_use]
    pub fn holding(&self) -> Holding {
        if self.removed_before == LogIndex::ZERO { Holding::LeftForGood } else { Holding::Left }
    }

    /// The records with which the store leaves the group, to be written together. `end` says how far its log went.
    #[must_use]
    pub fn records(&self, group: GroupId, end: SnapshotMeta) -> Vec<Record> {
        // A later log begins without entries, of which none may be taken for committed.
        let hard_state = HardState { promised: self.promised, committed: LogIndex::ZERO };
        vec![
            Record::HardState(group, hard_state),
            Record::RemovedBefore(group, self.removed_before),
            Record::Install(group, end, self.generation | LEFT),
        ]
    }
}

/// The log with which a replica begins, as recovery would read it after [`first_record`]. `first` is the bootstrap snapshot,
/// which contains no entries. A store that has left the group before keeps its promise.
#[must_use]
pub fn new_log(first: SnapshotMeta, left: Option<LeftGroup>) -> GroupLog {
    let kept = left.unwrap_or(LeftGroup {
        promised: Ballot::ZERO,
        generation: FIRST_GENERATION - 1,
        removed_before: LogIndex::ZERO,
        departures: 0,
    });
    GroupLog {
        hard_state: HardState { promised: kept.promised, committed: LogIndex::ZERO },
        snapshot: first,
        generation: kept.generation + 1,
        entries: Vec::new(),
        removed_before: kept.removed_before,
    }
}

/// The record with which a replica begins whose log is `new_log`.
#[must_use]
pub fn first_record(group: GroupId, new_log: &GroupLog) -> Record {
    Record::Install(group, new_log.snapshot.clone(), new_log.generation)
}
