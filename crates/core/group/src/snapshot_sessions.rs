//! Sessions of snapshot transfers, for sender and receiver.
//!
//! The receiver requests chunk after chunk, so that a lost chunk is requested again and a slow
//! receiver is never flooded. A session belongs to one view on one store: with another sender, or
//! the same one after a restart, the transfer starts over.

use crate::limits::{
    CHUNK_ATTEMPTS_MAX, CHUNK_RETRY, SLOW_READ_NOTICES_MAX, SNAPSHOT_REMINDERS_MAX,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use synod_consensus::{Instant, LogIndex, SnapshotMeta, StoreId, WriteId};
use synod_storage::Generation;

/// Snapshots that this store sends.
#[derive(Clone, Debug)]
pub(crate) struct OutgoingSnapshots {
    next_session: u64,
    sessions: BTreeMap<u64, Session>,
}

#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) to: StoreId,
    /// Known once the host holds the view.
    pub(crate) meta: Option<SnapshotMeta>,
    pub(crate) active_at: Instant,
    /// The last applied entry when the view was requested. The view has at least that.
    applied: LogIndex,
    /// How many chunks were sent. A chunk that was sent again counts once.
    sent_chunks: u64,
    /// The total size of those chunks.
    pub(crate) sent_bytes: u64,
    /// While the host reads a chunk: how often the receiver has asked again.
    pub(crate) repeated_fetches: Option<u32>,
}

impl Session {
    /// The index of the snapshot, or a lower one until that is known.
    pub(crate) fn index(&self) -> LogIndex {
        self.meta.as_ref().map_or(self.applied, |meta| meta.index)
    }

    /// Notes a request for a chunk. Returns whether to tell the receiver that the host is still reading.
    pub(crate) fn note_fetch(&mut self) -> bool {
        let repeated = self.repeated_fetches.map_or(0, |count| count.saturating_add(1));
        self.repeated_fetches = Some(repeated);
        (1..=SLOW_READ_NOTICES_MAX).contains(&repeated)
    }

    pub(crate) fn count_chunk(&mut self, number: u64, bytes: usize) {
        if number >= self.sent_chunks {
            self.sent_chunks = number.saturating_add(1);
            self.sent_bytes += bytes as u64;
        }
    }
}

/// Each incarnation has its own range of session numbers, so that none is used twice.
const SESSIONS_PER_INCARNATION: u64 = 1 << 32;

/// And so has each stay in the group.
const SESSIONS_PER_STAY: u64 = 1 << 16;

impl OutgoingSnapshots {
    pub(crate) fn new(incarnation: u64, returns: u64) -> Self {
        let first = incarnation.wrapping_mul(SESSIONS_PER_INCARNATION);
        Self {
            next_session: first.wrapping_add(returns.wrapping_mul(SESSIONS_PER_STAY)) + 1,
            sessions: BTreeMap::new(),
        }
    }

    pub(crate) fn session_to(&self, to: StoreId) -> Option<(u64, &Session)> {
        self.sessions.iter().find(|(_, it)| it.to == to).map(|(number, it)| (*number, it))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Session)> {
        self.sessions.iter().map(|(number, session)| (*number, session))
    }

    pub(crate) fn begin(&mut self, to: StoreId, applied: LogIndex, now: Instant) -> u64 {
        let number = self.next_session;
        self.next_session += 1;
        let session = Session {
            to,
            meta: None,
            active_at: now,
            applied,
            sent_chunks: 0,
            sent_bytes: 0,
            repeated_fetches: None,
        };
        self.sessions.insert(number, session);
        number
    }

    /// Returns the session if it belongs to `from`, and marks it as active.
    pub(crate) fn touch(&mut self, number: u64, from: StoreId, now: Instant) -> Option<&Session> {
        let session = self.sessions.get_mut(&number).filter(|session| session.to == from)?;
        session.active_at = now;
        Some(session)
    }

    pub(crate) fn get_mut(&mut self, number: u64) -> Option<&mut Session> {
        self.sessions.get_mut(&number)
    }

    pub(crate) fn end(&mut self, number: u64) -> Option<Session> {
        self.sessions.remove(&number)
    }

    /// Returns the sessions that have been idle for `limit`.
    pub(crate) fn idle_for(&self, limit: Duration, now: Instant) -> Vec<u64> {
        let idle = self.sessions.iter().filter(|(_, it)| it.active_at.after(limit) <= now);
        idle.map(|(number, _)| *number).collect()
    }

    pub(crate) fn oldest_activity(&self) -> Option<Instant> {
        self.sessions.values().map(|session| session.active_at).min()
    }
}

/// The snapshot that this store receives, at most one.
#[derive(Clone, Debug)]
pub(crate) struct IncomingSnapshot {
    pub(crate) from: StoreId,
    pub(crate) session: u64,
    pub(crate) meta: SnapshotMeta,
    pub(crate) phase: Phase,
    /// Whether it replaces a damaged state.
    pub(crate) is_rebuild: bool,
    pub(crate) active_at: Instant,
    number: u64,
    after: Bytes,
    attempts: u32,
    reminders: u32,
}

/// What the receiver waits for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Phase {
    /// The next chunk from the sender.
    Fetching { retry_at: Instant },
    /// The host, which verifies and writes a chunk.
    Writing { resume: Bytes, last: bool },
    /// The host, which makes the generation durable.
    Finishing,
    /// The log, which makes the switch durable.
    Installing { generation: Generation, write: Option<WriteId> },
    /// The log, which stays and must reach the rebuilt state.
    CatchingUp,
}

/// The next step after a chunk was verified.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Next {
    Fetch,
    Finish,
    GiveUp,
    Nothing,
}

impl IncomingSnapshot {
    pub(crate) fn new(
        from: StoreId,
        session: u64,
        meta: SnapshotMeta,
        is_rebuild: bool,
        now: Instant,
    ) -> Self {
        Self {
            from,
            session,
            meta,
            phase: Phase::Fetching { retry_at: now.after(CHUNK_RETRY) },
            is_rebuild,
            active_at: now,
            number: 0,
            after: Bytes::new(),
            attempts: 0,
            reminders: 0,
        }
    }

    pub(crate) fn is(&self, from: StoreId, session: u64) -> bool {
        (self.from, self.session) == (from, session)
    }

    /// Returns whether the snapshot can no longer be replaced by another, because the host or the
    /// log is finishing it.
    pub(crate) fn is_finishing(&self) -> bool {
        matches!(self.phase, Phase::Finishing | Phase::Installing { .. } | Phase::CatchingUp)
    }

    /// Returns the number and start key of the chunk to request, and restarts its timeout.
    pub(crate) fn fetch(&mut self, now: Instant) -> (u64, Bytes) {
        self.phase = Phase::Fetching { retry_at: now.after(CHUNK_RETRY) };
        (self.number, self.after.clone())
    }

    /// Returns whether this is the expected chunk; it then goes to the host.
    pub(crate) fn receive(&mut self, number: u64, resume: Bytes, last: bool, now: Instant) -> bool {
        let awaited = matches!(self.phase, Phase::Fetching { .. }) && number == self.number;
        if awaited {
            self.phase = Phase::Writing { resume, last };
            self.active_at = now;
            self.reminders = 0;
        }
        awaited
    }

    /// Handles the host's result for a chunk.
    pub(crate) fn written(&mut self, number: u64, accepted: bool, request: Option<Bytes>) -> Next {
        let Phase::Writing { resume, last } = &self.phase else { return Next::Nothing };
        if number != self.number {
            return Next::Nothing;
        }
        if !accepted {
            self.attempts += 1;
            return if self.attempts < CHUNK_ATTEMPTS_MAX { Next::Fetch } else { Next::GiveUp };
        }
        self.attempts = 0;
        if *last {
            self.phase = Phase::Finishing;
            return Next::Finish;
        }
        self.number += 1;
        self.after = request.unwrap_or_else(|| resume.clone());
        Next::Fetch
    }

    /// Returns when to ask for the last chunk again, so that the sender keeps the session and its log. Removing what an earlier
    /// attempt has left, or making a large state durable, can take longer than a session may be idle.
    pub(crate) fn remind_at(&self, interval: Duration) -> Instant {
        match self.phase {
            _ if self.reminders >= SNAPSHOT_REMINDERS_MAX => Instant::NEVER,
            Phase::Writing { .. } | Phase::Finishing | Phase::Installing { .. } => {
                self.active_at.after(interval)
            }
            Phase::Fetching { .. } | Phase::CatchingUp => Instant::NEVER,
        }
    }

    /// Lets the session become idle.
    pub(crate) fn end_reminders(&mut self) {
        self.reminders = SNAPSHOT_REMINDERS_MAX;
    }

    /// Notes that the sender is still reading the chunk that was asked for.
    pub(crate) fn note_slow_read(&mut self, now: Instant) {
        if matches!(self.phase, Phase::Fetching { .. }) {
            self.active_at = now;
        }
    }

    /// Returns the number and start key of the last chunk, and restarts the interval.
    pub(crate) fn remind(&mut self, now: Instant) -> (u64, Bytes) {
        self.active_at = now;
        self.reminders += 1;
        (self.number, self.after.clone())
    }

    pub(crate) fn retry_at(&self) -> Instant {
        match self.phase {
            Phase::Fetching { retry_at } => retry_at,
            Phase::Writing { .. }
            | Phase::Finishing
            | Phase::Installing { .. }
            | Phase::CatchingUp => Instant::NEVER,
        }
    }

    pub(crate) fn index(&self) -> LogIndex {
        self.meta.index
    }
}
