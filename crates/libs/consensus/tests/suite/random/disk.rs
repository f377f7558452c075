//! A store's disk: what is durable, and the writes in flight.

use std::collections::VecDeque;
use synod_consensus::{
    Ballot, Entry, EntryKind, HardState, Instant, LogIndex, LogRead, Membership, Origin, Restored,
    SnapshotMeta, Write,
};

/// What identifies an entry for good: its ballot changes when it is proposed again.
pub(crate) type Chosen = (EntryKind, Origin, bytes::Bytes);

/// What identifies `entry`.
pub(crate) fn chosen(entry: &Entry) -> Chosen {
    (entry.kind, entry.origin, entry.payload.clone())
}

/// A write that is not durable yet, with the state that it switches to.
pub(crate) struct Queued {
    pub(crate) write: Write,
    pub(crate) state: Option<Vec<Chosen>>,
    /// When it was handed over, by the store's clock.
    pub(crate) since: Instant,
}

/// See the module documentation.
pub(crate) struct Disk {
    pub(crate) hard_state: HardState,
    snapshot: SnapshotMeta,
    entries: Vec<Entry>,
    /// The state machine: what it applied, from position 1.
    pub(crate) state: Vec<Chosen>,
    pub(crate) queue: VecDeque<Queued>,
}

impl Disk {
    /// A disk with the initial membership and nothing else.
    pub(crate) fn new(membership: Membership) -> Self {
        let (index, ballot) = (LogIndex::ZERO, Ballot::ZERO);
        Self {
            hard_state: HardState::default(),
            snapshot: SnapshotMeta { index, ballot, membership },
            entries: Vec::new(),
            state: Vec::new(),
            queue: VecDeque::new(),
        }
    }

    /// The power fails: what was not durable is gone.
    pub(crate) fn crash(&mut self) {
        self.queue.clear();
    }

    /// What a store finds that starts.
    pub(crate) fn restored(&self) -> Restored {
        Restored {
            hard_state: self.hard_state,
            snapshot: self.snapshot.clone(),
            entries: self.entries.clone(),
            applied: LogIndex(self.state.len() as u64),
        }
    }

    /// Whether a switch to another state is on its way.
    pub(crate) fn is_switching(&self) -> bool {
        self.queue.iter().any(|it| it.state.is_some())
    }

    /// Whether `value` is durable at `index`: in the state, or in the log under `least` or a newer
    /// ballot.
    pub(crate) fn holds(&self, index: u64, value: &Chosen, least: Ballot) -> bool {
        if let Some(applied) = self.state.get(index as usize - 1) {
            return applied == value;
        }
        let logged = index.checked_sub(self.snapshot.index.0 + 1);
        let entry = logged.and_then(|offset| self.entries.get(offset as usize));
        entry.is_some_and(|entry| chosen(entry) == *value && entry.ballot >= least)
    }

    /// Reads what a replica no longer has in memory; `None` if it was compacted.
    pub(crate) fn read(&self, read: LogRead) -> Option<Vec<Entry>> {
        let skipped = read.from.0.checked_sub(self.snapshot.index.0 + 1)? as usize;
        let mut weight_bytes = 0;
        let fits = |entry: &&Entry| {
            weight_bytes += entry.weight_bytes();
            entry.index <= read.upto && (entry.index == read.from || weight_bytes <= read.bytes_max)
        };
        Some(self.entries[skipped..].iter().take_while(fits).cloned().collect())
    }

    /// The oldest write becomes durable.
    pub(crate) fn persist(&mut self) -> Option<Write> {
        let Queued { write, state, .. } = self.queue.pop_front()?;
        if let Some(meta) = &write.install {
            self.snapshot = (**meta).clone();
            self.entries.clear();
            self.state = state.expect("a switch names its state");
        }
        if let Some(meta) = &write.compact {
            self.entries.retain(|entry| entry.index > meta.index);
            self.snapshot = (**meta).clone();
        }
        let first = self.snapshot.index.next();
        if let Some(from) = write.truncate_from {
            self.entries.truncate((from.0 - first.0) as usize);
        }
        for entry in &write.entries {
            let at = (entry.index.0 - first.0) as usize;
            if at < self.entries.len() {
                self.entries[at] = entry.clone();
            } else {
                assert_eq!(at, self.entries.len(), "no gap on disk");
                self.entries.push(entry.clone());
            }
        }
        self.hard_state = write.hard_state.unwrap_or(self.hard_state);
        Some(write)
    }
}
