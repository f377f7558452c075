//! Writes to the log: pending, in flight and durable.
//!
//! # Invariants
//! Messages that assert durable state leave only through [`Writer::send_after_persist`].
//! It attaches them to a write that is durable no earlier than everything the replica wrote before.

use crate::replica::move_all;
use crate::{
    Ballot, Body, Entries, Envelope, HardState, Instant, LogIndex, Message, SnapshotMeta, StoreId,
    Write, WriteId,
};
use std::collections::VecDeque;

/// Maximum number of buffers kept for reuse: usually no more writes are in flight at once.
const SPARE_MAX: usize = 8;

/// The size of the runs of entries that join a pending write, in bytes. A follower that catches up gets many appends at
/// once, and a log takes a write as one batch of limited size.
const JOINED_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Writer {
    next_id: WriteId,
    /// Writes to be handed out; the last one is pending if `open`. It is built in place, since
    /// moving a write costs more than filling it.
    writes: Vec<Write>,
    open: bool,
    /// Further entries of the pending write, in the runs in which they arrived.
    more_runs: Vec<Entries>,
    /// Their size in bytes.
    more_bytes: usize,
    /// The pending write changes positions from here on.
    pending_from: Option<LogIndex>,
    in_flight: VecDeque<InFlight>,
    /// Empty buffers for responses, kept for reuse.
    spare: Vec<Vec<Envelope>>,
    /// The ballot whose promise is durable.
    promised: Ballot,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct InFlight {
    id: WriteId,
    touched_from: Option<LogIndex>,
    /// The last entry of the write.
    last: Option<LogIndex>,
    promised: Option<Ballot>,
    since: Instant,
}

impl Writer {
    pub(crate) fn new(promised: Ballot) -> Self {
        Self {
            next_id: WriteId(1),
            writes: Vec::new(),
            open: false,
            more_runs: Vec::new(),
            more_bytes: 0,
            pending_from: None,
            in_flight: VecDeque::new(),
            spare: Vec::new(),
            promised,
        }
    }

    fn begin(&mut self) {
        self.open = true;
        let responses = self.spare.pop().unwrap_or_default();
        self.writes.push(Write::of(self.next_id, responses));
    }

    /// The pending write; begins one if there is none.
    #[inline]
    fn pending(&mut self) -> &mut Write {
        if !self.open {
            self.begin();
        }
        self.writes.last_mut().expect("the pending write is the last one")
    }

    /// The pending write, if there is one.
    fn pending_now(&self) -> Option<&Write> {
        self.writes.last().filter(|_| self.open)
    }

    fn touch(&mut self, from: LogIndex) {
        self.pending_from = Some(self.pending_from.map_or(from, |at| at.min(from)));
    }

    pub(crate) fn hard_state(&mut self, state: HardState) {
        let pending = self.pending();
        pending.hard_state = Some(state);
        pending.must_sync = true;
    }

    #[inline]
    pub(crate) fn entries(&mut self, now: Instant, entries: Entries) {
        let Some(first) = entries.first_index() else { return };
        if let Some(last) = self.pending_last() {
            self.more_bytes += entries.iter().map(|entry| entry.weight_bytes()).sum::<usize>();
            if last.next() != first || self.more_bytes > JOINED_BYTES_MAX {
                self.seal(now, None);
            }
        }
        self.touch(first);
        let pending = self.pending();
        pending.must_sync = true;
        if pending.entries.is_empty() {
            pending.entries = entries;
        } else {
            self.more_runs.push(entries);
        }
    }

    /// The last entry of the pending write.
    fn pending_last(&self) -> Option<LogIndex> {
        let last = self.more_runs.last().or(self.pending_now().map(|write| &write.entries))?;
        last.last_index()
    }

    /// Joins the entries of a write that arrived in several runs.
    fn joined(first: &Entries, more: &mut Vec<Entries>) -> Entries {
        let joined = first.iter().chain(more.iter().flat_map(|run| run.iter())).cloned().collect();
        more.clear();
        joined
    }

    pub(crate) fn truncate(&mut self, now: Instant, from: LogIndex) {
        if self.pending_last().is_some() {
            self.seal(now, None);
        }
        self.touch(from);
        let pending = self.pending();
        let from = pending.truncate_from.map_or(from, |at| at.min(from));
        pending.truncate_from = Some(from);
        pending.must_sync = true;
    }

    /// Restarts the log after `meta`; what is written next follows it.
    pub(crate) fn install(&mut self, now: Instant, meta: SnapshotMeta) {
        self.seal(now, None);
        self.touch(LogIndex(1));
        let pending = self.pending();
        pending.install = Some(Box::new(meta));
        pending.must_sync = true;
    }

    pub(crate) fn compact(&mut self, now: Instant, meta: SnapshotMeta) {
        if self.pending_now().is_some_and(|write| write.install.is_some()) {
            self.seal(now, None);
        }
        self.pending().compact = Some(Box::new(meta));
    }

    /// Sends `body` once everything written so far is durable.
    #[inline]
    pub(crate) fn send_after_persist(&mut self, to: StoreId, ballot: Ballot, body: Body) {
        let pending = self.pending();
        pending.must_sync = true;
        pending.responses.push(Envelope { to, message: Message { ballot, body } });
    }

    /// Completes the pending write. If it has entries, and so must be synced anyway, `hard_state`
    /// is written along with them.
    #[inline]
    pub(crate) fn seal(&mut self, now: Instant, hard_state: Option<&HardState>) {
        if std::mem::take(&mut self.open) {
            self.seal_pending(now, hard_state);
        }
    }

    #[inline]
    fn seal_pending(&mut self, now: Instant, hard_state: Option<&HardState>) {
        let write = self.writes.last_mut().expect("the pending write is the last one");
        if !self.more_runs.is_empty() {
            write.entries = Self::joined(&write.entries, &mut self.more_runs);
        }
        self.more_bytes = 0;
        let last = write.entries.last_index();
        if write.hard_state.is_none() && last.is_some() {
            write.hard_state = hard_state.copied();
        }
        self.in_flight.push_back(InFlight {
            id: write.id,
            touched_from: self.pending_from.take(),
            last,
            promised: write.hard_state.map(|state| state.promised),
            since: now,
        });
        self.next_id = WriteId(write.id.0 + 1);
    }

    /// Hands out all writes except the pending one.
    pub(crate) fn take_sealed(&mut self, out: &mut Vec<Write>) {
        if !self.open {
            return move_all(&mut self.writes, out);
        }
        let sealed = self.writes.len() - 1;
        out.extend(self.writes.drain(..sealed));
    }

    /// Keeps the buffers of a completed write for reuse.
    pub(crate) fn recycle(&mut self, write: &mut Write) {
        if self.spare.len() < SPARE_MAX {
            let mut responses = std::mem::take(&mut write.responses);
            responses.clear();
            self.spare.push(responses);
        }
    }

    /// Records that everything up to `id` is durable; with the injected fault, this also counts for
    /// entries that have replaced the written ones.
    #[inline]
    pub(crate) fn persisted(&mut self, id: WriteId, injected: bool) {
        while let Some(done) = self.in_flight.pop_front_if(|write| write.id <= id) {
            if injected {
                self.count_as_durable(done.last);
            }
            if let Some(promised) = done.promised {
                self.promised = promised;
            }
        }
    }

    /// Injected fault: the completion of a write counts for whatever is at its positions now.
    fn count_as_durable(&mut self, upto: Option<LogIndex>) {
        let Some(upto) = upto else { return };
        let touched = self.in_flight.iter_mut().map(|write| &mut write.touched_from);
        for from in touched.chain([&mut self.pending_from]) {
            *from = from.map(|from| if from <= upto { upto.next() } else { from });
        }
    }

    /// Whether no write is pending or in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && !self.open
    }

    pub(crate) fn promised_on_disk(&self) -> Ballot {
        self.promised
    }

    /// The last position up to which the log, which ends at `last`, is on disk as it is in memory.
    #[inline]
    pub(crate) fn durable(&self, last: LogIndex) -> LogIndex {
        if self.in_flight.is_empty() && self.pending_from.is_none() {
            return last;
        }
        let in_flight = self.in_flight.iter().filter_map(|write| write.touched_from);
        in_flight.chain(self.pending_from).map(LogIndex::previous).fold(last, LogIndex::min)
    }

    /// Hashes what is pending, in flight and durable, except for times and ids.
    pub(crate) fn hash_untimed(&self, hasher: &mut impl std::hash::Hasher) {
        use std::hash::Hash;
        let sealed = self.writes.len() - usize::from(self.open);
        let first = self.next_id.0 - sealed as u64;
        for (at, write) in self.writes.iter().enumerate() {
            // How the entries of the pending write are divided into runs makes no difference.
            let whole = at < sealed;
            let entries = if whole { write.entries.clone() } else { Entries::default() };
            let id = WriteId(write.id.0 - first);
            Write { id, entries, ..write.clone() }.hash(hasher);
        }
        let pending = self.pending_now().into_iter().flat_map(|write| write.entries.iter());
        let more = self.more_runs.iter().flat_map(|run| run.iter());
        pending.chain(more).for_each(|it| it.hash(hasher));
        (self.open, self.pending_last(), self.pending_from).hash(hasher);
        self.promised.hash(hasher);
        for write in &self.in_flight {
            (write.touched_from, write.promised).hash(hasher);
        }
        self.in_flight.len().hash(hasher);
    }

    /// Since when each write has been in flight, the oldest first.
    pub(crate) fn each_since(&self) -> impl Iterator<Item = Instant> {
        self.in_flight.iter().map(|write| write.since)
    }

    /// Since when the oldest write has been in flight.
    pub(crate) fn oldest_since(&self) -> Option<Instant> {
        self.in_flight.front().map(|write| write.since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Entry, EntryKind, Origin};

    #[test]
    fn many_appends_at_once_become_writes_of_bounded_size() {
        let (mut writer, now) = (Writer::new(Ballot::ZERO), Instant::default());
        let payload = bytes::Bytes::from(vec![0; 1 << 20]);
        for index in (1..=40).map(LogIndex) {
            let (kind, origin, payload) = (EntryKind::Command, Origin::default(), payload.clone());
            writer
                .entries(now, Entry { index, ballot: Ballot::ZERO, origin, kind, payload }.into());
        }
        writer.seal(now, None);
        let mut writes = Vec::new();
        writer.take_sealed(&mut writes);
        let indexes = writes.iter().flat_map(|write| write.entries.iter().map(|it| it.index.0));
        assert!(indexes.eq(1..=40));
        assert!(writes.iter().all(|write| write.entries.len() == 4), "{} writes", writes.len());
    }
}
