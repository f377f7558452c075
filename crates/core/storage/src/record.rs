//! The records of the node's log.

mod codec;

pub(crate) use codec::{decode_meta, encode_meta, entry_weight_bytes};

use synod_consensus::{Entry, GroupId, HardState, LogIndex, SnapshotMeta};

/// Identifies a generation of a group's state in the engine. A snapshot is installed by writing a
/// new generation beside the old one, and then switching to it with a [`Record::Install`].
pub type Generation = u64;

/// One change of one group's durable log. Records take effect in the order in which they were
/// appended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Record {
    /// Consecutive entries. Each replaces the entry at its index; later entries stay.
    Entries(GroupId, Vec<Entry>),
    /// Replaces the hard state.
    HardState(GroupId, HardState),
    /// Removes all entries from this index on.
    Truncate(GroupId, LogIndex),
    /// Restarts the log after `meta`: drops all entries, and makes `generation` the current state.
    /// Also the first record of a new group, with index 0 and the bootstrap membership.
    Install(GroupId, SnapshotMeta, Generation),
    /// Allows the log to drop everything up to `meta.index`. Later entries and the generation stay.
    Compact(GroupId, SnapshotMeta),
    /// The store was removed from the group before this index was committed, and gives up its log. Stays when the store
    /// returns to the group.
    RemovedBefore(GroupId, LogIndex),
}

/// The recovered log of one group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupLog {
    /// The latest hard state.
    pub hard_state: HardState,
    /// The snapshot after which the log starts.
    pub snapshot: SnapshotMeta,
    /// The current generation in the engine.
    pub generation: Generation,
    /// The entries, consecutive from `snapshot.index + 1`.
    pub entries: Vec<Entry>,
    /// If the store has ever left the group: an index that was committed after it was removed. Otherwise 0. See
    /// [`synod_consensus::Replica::returned_after`].
    pub removed_before: LogIndex,
}

impl GroupLog {
    /// Whether the log has everything that the store has accepted: not at first after it has returned to the group.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        let last = self.entries.last().map_or(self.snapshot.index, |entry| entry.index);
        last >= self.removed_before
    }
}
