//! A store's disk: what is durable, and the writes in flight.

use std::collections::VecDeque;
use synod_consensus::{
    Ballot, Entry, EntryKind, HardState, LogIndex, LogRead, Membership, Origin, Restored,
    SnapshotMeta, Write,
};

/// What identifies an entry for good: its ballot changes when it is proposed again.
pub(crate) type Chosen = (EntryKind, Origin, bytes::Bytes);

/// What identifies `entry`.
pub(crate) fn chosen(entry: &Entry) -> Chosen {
    (entry.kind, entry.origin, entry.payload.clone())
}

/// A write on its way, and the state that it switches to.
pub(crate) type Queued = (Write, Option<Vec<Chosen>>);

/// See the module documentation.
pub(crate) struct Disk {
    pub(crate) hard_state: HardState,
    pub(crate) snapshot: SnapshotMeta,
    entries: Vec<Entry>,
    /// The state machine: what it applied, from position 1.
    pub(crate) state: Vec<Chosen>,
    /// Writes that are not durable yet.
    pub(crate) queue: VecDeque<Queued>,
    /// What was asked of the log and is not answered yet.
    pub(crate) reads: VecDeque<LogRead>,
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
            reads: VecDeque::new(),
        }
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

    /// The durable entry at `index`.
    pub(crate) fn entry(&self, index: LogIndex) -> Option<&Entry> {
        let offset = index.0.checked_sub(self.snapshot.index.next().0)?;
        self.entries.get(offset as usize)
    }

    /// What a read finds; `None` if its first entry was compacted.
    pub(crate) fn read(&self, read: &LogRead) -> Option<Vec<Entry>> {
        self.entry(read.from)?;
        let mut bytes = 0;
        let wanted = (read.from.0..=read.upto.0).map_while(|index| self.entry(LogIndex(index)));
        let fits = |entry: &&Entry| {
            bytes += entry.weight_bytes();
            entry.index == read.from || bytes <= read.bytes_max
        };
        Some(wanted.take_while(fits).cloned().collect())
    }

    /// Whether a snapshot is on its way to the disk: nothing is applied meanwhile.
    pub(crate) fn is_installing(&self) -> bool {
        self.queue.iter().any(|(_, state)| state.is_some())
    }

    /// The oldest write becomes durable.
    pub(crate) fn persist(&mut self) -> Option<Write> {
        let (write, state) = self.queue.pop_front()?;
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
