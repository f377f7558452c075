//! Reads of entries that are only on disk, through the host: for a follower that lags, or for a
//! candidate in phase 1. The replica sends the entries when they arrive.
//!
//! # Invariants
//! - Only applied entries leave memory. They are committed and durable, so the host reads the right
//!   ones, however late.
//! - An answer that nobody waits for any more is dropped.
//! - Each follower, and the one candidate that holds this store's promise, waits for at most one
//!   answer.

use crate::fault::ConsensusFault;
use crate::progress::{Mode, Reading};
use crate::replica::{Replica, State};
use crate::{Ballot, Body, Entry, Instant, LogIndex, LogRead, LogReadId, StoreId};

/// Numbers reads, and remembers the one that a promise waits for.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Reader {
    last_id: LogReadId,
    promise: Option<PromiseRead>,
}

/// One chunk of accepted entries, to be sent to a candidate.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct PromiseRead {
    id: LogReadId,
    to: StoreId,
    ballot: Ballot,
    from: LogIndex,
}

impl Replica {
    /// Passes in the entries that a [`LogRead`] asked for: consecutive from its `from`, at least
    /// one. Ignored if nobody needs them any more.
    ///
    /// # Panics
    /// If the entries differ from those in this log.
    pub fn on_log_read(&mut self, now: Instant, id: LogReadId, entries: Vec<Entry>) {
        self.advance_clock(now);
        if self.stopped {
            return;
        }
        if let Some(read) = self.reader.promise.take_if(|read| read.id == id) {
            return self.send_promise(read, entries);
        }
        let Some((to, first)) = self.awaits(id) else { return };
        self.set_reading(to, Reading::No);
        self.send_read(to, first, entries);
    }

    /// Reports that a [`LogRead`] failed, because the log was compacted meanwhile or the host is
    /// overloaded. (A host whose disk is damaged must stop instead.) Entries that are still needed
    /// are asked for again after the next heartbeat reply, or by the next campaign.
    pub fn on_log_read_failed(&mut self, now: Instant, id: LogReadId) {
        self.advance_clock(now);
        self.reader.promise.take_if(|read| read.id == id);
        if let Some((to, _)) = self.awaits(id) {
            self.set_reading(to, Reading::Failed);
        }
    }

    /// The follower that waits for this read, and the first entry that it needs.
    fn awaits(&self, id: LogReadId) -> Option<(StoreId, LogIndex)> {
        let followers = self.leadership()?.progress.iter();
        followers.into_iter().find_map(|(store, progress)| match progress.reading {
            Reading::From { id: awaited, first } if awaited == id => Some((*store, first)),
            _ => None,
        })
    }

    fn set_reading(&mut self, store: StoreId, reading: Reading) {
        if let State::Leader(leadership) = &mut self.state
            && let Some(progress) = leadership.progress.get_mut(&store)
        {
            progress.reading = reading;
        }
    }

    fn ask_for(&mut self, from: LogIndex) -> LogReadId {
        let id = LogReadId(self.reader.last_id.0 + 1);
        self.reader.last_id = id;
        let (upto, bytes_max) =
            (self.log.first_in_memory().previous(), self.config.append_bytes_max);
        self.effects.log_reads.push(LogRead { id, from, upto, bytes_max });
        id
    }

    /// Asks for the entries that `to` needs next, unless they are being read or the read has just
    /// failed.
    pub(crate) fn read_for_follower(&mut self, to: StoreId) {
        let progress = self.leadership().and_then(|leadership| leadership.progress.get(&to));
        let Some(progress) = progress else { return };
        if progress.reading == Reading::No {
            let first = progress.next;
            let id = self.ask_for(first);
            self.set_reading(to, Reading::From { id, first });
        }
    }

    /// Sends the entries that were read, if the follower still needs them next.
    fn send_read(&mut self, to: StoreId, first: LogIndex, entries: Vec<Entry>) {
        let inflight_max = self.config.inflight_appends_max;
        let State::Leader(leadership) = &self.state else { return };
        let Some(progress) = leadership.progress.get(&to) else { return };
        let pipelined = matches!(progress.mode, Mode::Replicate { .. });
        let stale = self.has_fault(ConsensusFault::SendStaleLogRead);
        let awaited = progress.next == first || stale;
        let awaited = awaited && pipelined && progress.may_send(inflight_max);
        if awaited && self.is_held(first) {
            self.check_read(first, &entries);
            self.send_entries(to, entries.into());
        }
    }

    /// Whether nothing from `first` on was compacted.
    fn is_held(&self, first: LogIndex) -> bool {
        first >= self.log.first()
    }

    fn check_read(&self, first: LogIndex, entries: &[Entry]) {
        assert!(!entries.is_empty(), "a read returns at least one entry");
        for (expected, entry) in (first.0..).zip(entries) {
            let stands = entry.index.0 == expected
                && self.log.ballot_at(entry.index) == Some(entry.ballot)
                && entry.index <= self.applied;
            assert!(stands, "entry {} does not match the log at {expected}", entry.index);
        }
    }

    /// Asks for the chunk of this store's log that a candidate requested.
    pub(crate) fn read_for_promise(&mut self, to: StoreId, ballot: Ballot, from: LogIndex) {
        let under_way = self.reader.promise.as_ref();
        if under_way.is_some_and(|it| (it.to, it.ballot, it.from) == (to, ballot, from)) {
            return;
        }
        let id = self.ask_for(from);
        self.reader.promise = Some(PromiseRead { id, to, ballot, from });
    }

    fn send_promise(&mut self, read: PromiseRead, entries: Vec<Entry>) {
        let PromiseRead { to, ballot, from, .. } = read;
        if self.promised != ballot {
            return;
        }
        if !self.is_held(from) {
            return self.send_chunk(to, ballot, from, Vec::new());
        }
        self.check_read(from, &entries);
        self.send_chunk(to, ballot, from, entries);
    }

    /// Phase 1b: sends a chunk of accepted entries, with the bounds of this log.
    pub(crate) fn send_chunk(
        &mut self,
        to: StoreId,
        ballot: Ballot,
        from: LogIndex,
        accepted: Vec<Entry>,
    ) {
        let (first, last, committed) = (self.log.first(), self.log.last(), self.committed);
        self.send_after_persist(
            to,
            ballot,
            Body::Promise { from, accepted, first, last, committed },
        );
    }

    /// Evicts applied entries while more are in memory than configured.
    #[inline]
    pub(crate) fn bound_memory(&mut self) {
        let bytes_max = self.config.log_memory_bytes_max;
        if self.log.memory_bytes() > bytes_max {
            let durable = self.writer.durable(self.log.last());
            let hasty = self.has_fault(ConsensusFault::EvictUndecided);
            let upto = if hasty { durable } else { self.applied.min(durable) };
            self.log.evict(upto, bytes_max);
        }
    }
}
