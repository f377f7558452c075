//! A store's durable state, which it starts from after a crash.

use synod_consensus::{
    Ballot, Entry, HardState, LogIndex, Membership, Restored, SnapshotMeta, Write,
};

/// See the module documentation.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Disk {
    pub(crate) hard_state: HardState,
    pub(crate) snapshot: SnapshotMeta,
    pub(crate) entries: Vec<Entry>,
}

impl Disk {
    /// A disk with the initial membership and nothing else.
    pub(crate) fn new(membership: Membership) -> Self {
        let (index, ballot) = (LogIndex::ZERO, Ballot::ZERO);
        Self {
            hard_state: HardState::default(),
            snapshot: SnapshotMeta { index, ballot, membership },
            entries: Vec::new(),
        }
    }

    /// What a store finds that starts. Its state machine remembers what the snapshot covers alone.
    pub(crate) fn restored(&self) -> Restored {
        Restored {
            hard_state: self.hard_state,
            snapshot: self.snapshot.clone(),
            entries: self.entries.clone(),
            applied: self.snapshot.index,
        }
    }

    /// A write becomes durable.
    pub(crate) fn apply(&mut self, write: &Write) {
        assert!(write.install.is_none() && write.compact.is_none(), "no snapshots in these scopes");
        let first = self.snapshot.index.next();
        if let Some(from) = write.truncate_from {
            self.entries.truncate((from.0 - first.0) as usize);
        }
        for entry in &write.entries {
            let at = (entry.index.0 - first.0) as usize;
            assert!(at <= self.entries.len(), "no gap on disk");
            match self.entries.get_mut(at) {
                Some(known) => *known = entry.clone(),
                None => self.entries.push(entry.clone()),
            }
        }
        self.hard_state = write.hard_state.unwrap_or(self.hard_state);
    }
}
