//! What a replica asks its host to do. Nothing here does IO.

use crate::{
    Ballot, Entries, HardState, LogIndex, LogReadId, Message, ReadId, SnapshotMeta, StoreId,
    WriteId,
};

/// A message and its receiver.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Envelope {
    /// The receiver.
    pub to: StoreId,
    /// The message.
    pub message: Message,
}

/// One write to the log. Writes of one replica become durable in the order of their ids; several
/// may be in flight at once.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Write {
    /// The host reports this id to [`crate::Replica::on_persisted`].
    pub id: WriteId,
    /// Replaces the hard state, if set.
    pub hard_state: Option<HardState>,
    /// Restarts the log after this snapshot and drops every entry, at any index. Carried out before
    /// `truncate_from` and `entries`.
    pub install: Option<Box<SnapshotMeta>>,
    /// Everything up to this snapshot may be dropped; later entries stay.
    pub compact: Option<Box<SnapshotMeta>>,
    /// Removes entries from here on, before `entries` are written: they can no longer be chosen.
    pub truncate_from: Option<LogIndex>,
    /// Consecutive entries; each replaces the one at its position, if any.
    pub entries: Entries,
    /// Whether anything waits for this write to be durable. False only for a compaction, which may
    /// be synced along with the next write.
    pub must_sync: bool,
    /// Messages to send only after the write is durable, because they assert it.
    pub responses: Vec<Envelope>,
}

impl Write {
    /// An empty write.
    pub(crate) fn of(id: WriteId, responses: Vec<Envelope>) -> Self {
        Self {
            id,
            hard_state: None,
            install: None,
            compact: None,
            truncate_from: None,
            entries: Entries::default(),
            must_sync: false,
            responses,
        }
    }
}

/// Outcome of a read that waited for confirmation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ReadOutcome {
    /// The read may be answered from the state at `index` or later.
    Ready {
        /// The host's id for the read.
        id: ReadId,
        /// The state machine must have applied the log up to here first.
        index: LogIndex,
    },
    /// This store no longer leads; nothing was read.
    Failed {
        /// The host's id for the read.
        id: ReadId,
    },
}

/// A follower needs a snapshot, because the log no longer holds its next entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct SnapshotNeeded {
    /// The follower.
    pub to: StoreId,
    /// The lowest index of a snapshot that helps.
    pub at_least: LogIndex,
}

/// A request to read entries that are on disk and no longer in memory. The host reads the log as it
/// is after all writes that were handed out before. The entries are applied, so they do not change;
/// if a compaction removes them first, the read fails.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct LogRead {
    /// The host answers each id once, by [`crate::Replica::on_log_read`] or
    /// [`crate::Replica::on_log_read_failed`]; until then the replica does not ask for the same
    /// entries again.
    pub id: LogReadId,
    /// The first entry to read.
    pub from: LogIndex,
    /// The last entry to read, if `bytes_max` allows it.
    pub upto: LogIndex,
    /// Maximum size of all entries together, in bytes. The entry at `from` is always read.
    pub bytes_max: usize,
}

/// The role of a replica in its group.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Role {
    /// Follows a leader, or waits for one.
    Follower,
    /// Pre-candidate: asks whether a campaign would find support, changing nothing (pre-vote).
    Canvasser,
    /// Campaigns: Raft's candidate, or Multi-Paxos in phase 1.
    Candidate,
    /// Leads the group and proposes entries.
    Leader,
}

/// Role and leader, as needed to route requests; not durable.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct SoftState {
    /// This replica's role.
    pub role: Role,
    /// The leader that it knows of, possibly itself.
    pub leader: Option<StoreId>,
    /// The leader's ballot; each new leadership of the same store has another one.
    pub ballot: Ballot,
}

/// Everything that a replica wants done since effects were last taken. The caller owns the buffers
/// and reuses them.
#[derive(Clone, Default, Debug)]
pub struct Effects {
    /// Messages that may be sent at once: they assert nothing that is not durable.
    pub messages: Vec<Envelope>,
    /// Writes to the log, in order.
    pub writes: Vec<Write>,
    /// Outcomes of reads: exactly one for each.
    pub reads: Vec<ReadOutcome>,
    /// Followers that need a snapshot from the host; repeated until they make progress.
    pub snapshots: Vec<SnapshotNeeded>,
    /// Entries to read from the log, because they are needed and not in memory. Empty unless
    /// [`crate::Config::log_memory_bytes_max`] is set.
    pub log_reads: Vec<LogRead>,
    /// The soft state, if it changed.
    pub soft_state: Option<SoftState>,
}

impl Effects {
    /// Clears every buffer and keeps its capacity.
    pub fn clear(&mut self) {
        self.messages.clear();
        self.writes.clear();
        self.reads.clear();
        self.snapshots.clear();
        self.log_reads.clear();
        self.soft_state = None;
    }

    /// Whether there is nothing to do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
            && self.writes.is_empty()
            && self.reads.is_empty()
            && self.snapshots.is_empty()
            && self.log_reads.is_empty()
            && self.soft_state.is_none()
    }
}
