//! The replica: one store's part in one group, and the type that a host drives.
//!
//! # Invariants
//! - `promised` never decreases, and a message that asserts it leaves only after it is durable.
//! - `committed` never decreases, and entries up to it never change.

use crate::coverage::{CoverageMark, CoverageMarks};
use crate::fault::{self, ConsensusFault};
use crate::leader::{Leadership, NotTaken};
use crate::log::Log;
use crate::log_read::Reader;
use crate::paxos::Preparation;
use crate::phase_one_progress::PhaseOneProgress;
use crate::random::Random;
use crate::slots::SlotAllocator;
use crate::writer::Writer;
use crate::{
    Ballot, Body, Config, Effects, Entry, HardState, Instant, LogIndex, Message, ReadOutcome,
    Restored, StoreId, Write, WriteId,
};
use std::collections::BTreeSet;

/// One store's part in one group. See the [crate's documentation](crate).
#[derive(Clone, Debug)]
pub struct Replica {
    pub(crate) config: Config,
    pub(crate) random: Random,
    pub(crate) now: Instant,
    pub(crate) promised: Ballot,
    pub(crate) log: Log,
    pub(crate) writer: Writer,
    pub(crate) committed: LogIndex,
    pub(crate) applied: LogIndex,
    pub(crate) state: State,
    pub(crate) leader: Option<StoreId>,
    pub(crate) leader_ballot: Ballot,
    /// The ballot of the last leader heard from, and how far this log is known to equal that
    /// leader's.
    pub(crate) verified: (Ballot, LogIndex),
    pub(crate) heard_leader_at: Option<Instant>,
    pub(crate) phase_one_progress: Option<PhaseOneProgress>,
    /// Upper bound of the ballots of all leaders that this store may be bound to.
    pub(crate) bound_to: Ballot,
    /// When the election timer was started; [`Replica::election_due`] is when it expires.
    pub(crate) election_timer_from: Instant,
    pub(crate) reader: Reader,
    pub(crate) effects: Effects,
    pub(crate) stopped: bool,
    pub(crate) coverage_marks: CoverageMarks,
    /// Allocates the lists of proposed entries.
    pub(crate) slot_allocator: SlotAllocator,
    /// Whether any input since effects were last taken may have created new ones.
    pub(crate) dirty: bool,
    /// See [`Replica::align_heartbeats`].
    beats_aligned: bool,
    /// See [`Replica::returned_after`].
    pub(crate) returned_after: LogIndex,
    /// See [`Replica::decline_leadership`].
    pub(crate) declines: bool,
}

/// The role of a replica, with the state that only this role has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum State {
    Follower,
    /// Pre-candidate: asks whether a campaign under this ballot would find support.
    PreCandidate {
        ballot: Ballot,
        granted: BTreeSet<StoreId>,
    },
    /// Raft: collects votes. `write` makes this store's own vote durable, which counts only then.
    Candidate {
        ballot: Ballot,
        granted: BTreeSet<StoreId>,
    },
    /// Multi-Paxos: phase 1.
    Preparing(Preparation),
    Leader(Leadership),
}

impl Replica {
    /// Starts a replica from durable state, as a follower, whatever it was before.
    ///
    /// # Panics
    /// If [`Config::check`] refuses the configuration, or if no replica can have written what was
    /// restored.
    #[must_use]
    pub fn new(config: Config, restored: Restored, now: Instant) -> Self {
        config.check().unwrap_or_else(|why| panic!("{why}"));
        let Restored { hard_state, snapshot, entries, applied } = restored;
        let admitted = config.protocol.admits(&snapshot.membership);
        admitted.unwrap_or_else(|why| panic!("{why}"));
        let snapshot_index = snapshot.index;
        let log = Log::new(snapshot, entries);
        let committed = hard_state.committed.min(log.last()).max(snapshot_index).max(applied);
        assert!(committed <= log.last(), "what was applied must be in the log");
        let promised = fault::restored_promise(&config, hard_state.promised);
        let forgets = config.planted_bug == Some(ConsensusFault::ForgetBoundOnRestart);
        let mut replica = Self {
            random: Random::new(config.seed),
            now,
            promised,
            writer: Writer::new(promised),
            log,
            committed,
            applied,
            state: State::Follower,
            leader: None,
            leader_ballot: promised,
            verified: (Ballot::ZERO, LogIndex::ZERO),
            // A leader may be alive: a restarted store must not help to replace it at once.
            phase_one_progress: None,
            heard_leader_at: Some(now).filter(|_| !forgets),
            bound_to: promised,
            election_timer_from: now,
            reader: Reader::default(),
            effects: Effects::default(),
            stopped: false,
            coverage_marks: CoverageMarks::default(),
            slot_allocator: SlotAllocator::default(),
            dirty: true,
            beats_aligned: false,
            returned_after: LogIndex::ZERO,
            declines: false,
            config,
        };
        replica.bound_memory();
        replica.restart_election_timer();
        replica
    }

    /// Has this replica, while it leads, send heartbeats whenever the time is a multiple of their interval. Then the
    /// replicas of a host send theirs together, which costs much less if there are many.
    pub fn align_heartbeats(&mut self) {
        self.beats_aligned = true;
    }

    /// Tells this replica that its store was removed from the group, gave up its log, and has returned. `index` is any
    /// position that was committed after the removal. The store has kept its promise, but no longer has what it
    /// accepted. So it supports no candidate, and does not campaign, until its log reaches `index`: the leader it follows
    /// has that promise or a higher one, and so everything that may have been decided with this store's help.
    ///
    /// Must be repeated after every restart.
    pub fn returned_after(&mut self, index: LogIndex) {
        self.returned_after = index;
    }

    /// Whether the log has a membership after `index` in which this store is. A store that was removed before `index` must
    /// not give up its log then: the group counts on it again.
    #[must_use]
    pub fn is_member_after(&self, index: LogIndex) -> bool {
        self.log.has_member_after(self.config.store, index)
    }

    /// Whether this log has everything that the store accepted before it left the group and returned.
    #[must_use]
    pub fn has_what_it_accepted(&self) -> bool {
        self.log.last() >= self.returned_after || self.has_fault(ConsensusFault::SupportWithoutLog)
    }

    /// When the next heartbeat is due if one leaves now.
    pub(crate) fn next_beat(&self) -> Instant {
        let due = self.now.after(self.config.heartbeat_interval);
        let interval = due.since(self.now).as_micros() as u64;
        if self.beats_aligned && interval > 0 { Instant(due.0 - due.0 % interval) } else { due }
    }

    /// Does what is due at `now`.
    pub fn tick(&mut self, now: Instant) {
        self.advance_clock(now);
        if self.stopped {
            return;
        }
        match self.state {
            State::Leader(_) => self.tick_leader(),
            _ if self.election_due() <= self.now => self.start_pre_vote(),
            _ => {}
        }
    }

    /// When [`Replica::tick`] has something to do next.
    #[must_use]
    pub fn next_timeout(&self) -> Instant {
        match &self.state {
            _ if self.stopped => Instant::NEVER,
            State::Leader(leadership) => leadership.next_timeout(),
            _ if self.may_campaign() => self.election_due(),
            _ => Instant::NEVER,
        }
    }

    /// Handles a message from another store.
    pub fn step(&mut self, now: Instant, from: StoreId, message: Message) {
        self.advance_clock(now);
        if self.stopped || from == self.config.store {
            return;
        }
        let Message { ballot, body } = message;
        match body {
            Body::Canvass { last } => self.on_pre_vote(from, ballot, last),
            Body::CanvassReply { granted } => self.on_pre_vote_reply(from, ballot, granted),
            Body::Vote { last, handover } => self.on_vote(from, ballot, last, handover),
            Body::VoteReply { granted } => self.on_vote_reply(from, ballot, granted),
            Body::Prepare { from: first, handover } => {
                self.on_prepare(from, ballot, first, handover);
            }
            Body::Promise { from: start, accepted, first, last, committed } => {
                let chunk = crate::paxos::Chunk { start, accepted, first, last, committed };
                self.on_promise(from, ballot, chunk);
            }
            Body::Reject => self.on_reject(from, ballot),
            Body::Append { previous, entries, committed } => {
                if self.accept_leader(from, ballot) {
                    self.on_append(from, ballot, previous, entries, committed);
                }
            }
            Body::Commit { committed } => {
                if self.accept_leader(from, ballot) {
                    self.commit_verified(ballot, committed);
                }
            }
            Body::Heartbeat { committed, round } => {
                if self.accept_leader(from, ballot) {
                    self.commit_verified(ballot, committed);
                    self.answer_heartbeat(from, ballot, round);
                }
            }
            Body::Appended { matched } => self.on_appended(from, ballot, matched),
            Body::AppendRefused { previous, hint } => {
                self.on_append_refused(from, ballot, previous, hint);
            }
            Body::HeartbeatReply { round, verified, standing } => {
                self.on_heartbeat_reply(from, ballot, round, verified, standing);
            }
            Body::Campaign { last } => self.on_campaign(from, ballot, last),
        }
    }

    /// Reports that this write and every earlier one are durable.
    #[inline]
    pub fn on_persisted(&mut self, now: Instant, write: WriteId) {
        let dirty = self.dirty;
        self.advance_clock(now);
        let (committed, led) = (self.committed, self.leadership().is_some());
        self.writer.persisted(write, self.has_fault(ConsensusFault::OldWriteCountsForNew));
        self.count_own_support();
        self.advance_commit();
        // Most writes create no new effects: the messages that assert them are part of the write,
        // and the host sends them.
        let nothing_new = committed == self.committed && led == self.leadership().is_some();
        self.dirty = dirty || !nothing_new;
    }

    /// Reports that a write or a sync failed. The replica stops permanently, because a failed sync
    /// is final: what was written before may be lost, whatever a later sync reports.
    pub fn on_persist_failed(&mut self, now: Instant) {
        self.advance_clock(now);
        if self.has_fault(ConsensusFault::GoOnAfterFailedWrite) {
            return;
        }
        self.step_down();
        self.stopped = true;
    }

    /// Reports that the state machine has applied everything up to `index`.
    #[inline]
    pub fn on_applied(&mut self, index: LogIndex) {
        assert!(index <= self.committed, "only what is committed is applied");
        self.applied = self.applied.max(index);
        self.bound_memory();
    }

    /// Moves everything that the replica wants done into `out`.
    pub fn take_effects(&mut self, out: &mut Effects) {
        if std::mem::take(&mut self.dirty) {
            self.take_new_effects(out);
        }
    }

    fn take_new_effects(&mut self, out: &mut Effects) {
        if !self.stopped {
            self.replicate();
            let state = self.hard_state();
            self.writer.seal(self.now, Some(&state));
        }
        let effects = &mut self.effects;
        if effects.soft_state.is_some() {
            out.soft_state = effects.soft_state.take();
        }
        move_all(&mut effects.messages, &mut out.messages);
        move_all(&mut effects.reads, &mut out.reads);
        move_all(&mut effects.snapshots, &mut out.snapshots);
        move_all(&mut effects.log_reads, &mut out.log_reads);
        self.writer.take_sealed(&mut out.writes);
    }

    /// Takes back the buffers of a completed write, to reuse them. Optional: saves one allocation
    /// per write.
    pub fn recycle(&mut self, write: &mut Write) {
        self.writer.recycle(write);
    }

    /// Committed entries from `from` on that are durable on this store: at most `bytes_max`
    /// together, but at least one if there is any.
    ///
    /// # Panics
    /// If `from` was reported as applied: that entry may not be in memory any more.
    #[must_use]
    pub fn committed_entries(&self, from: LogIndex, bytes_max: usize) -> Vec<Entry> {
        assert!(from > self.applied, "applied entries are not handed out again");
        self.log.slice(from, self.applicable(), bytes_max).to_vec()
    }

    /// Like [`Replica::committed_entries`], without a limit and without a copy.
    ///
    /// # Panics
    /// If `from` was reported as applied.
    #[inline]
    pub fn entries_to_apply(&self, from: LogIndex) -> impl Iterator<Item = &Entry> {
        assert!(from > self.applied, "applied entries are not handed out again");
        self.log.iter(from, self.applicable())
    }

    /// The last position that may be applied: committed, and durable on this store.
    #[must_use]
    #[inline]
    pub fn applicable(&self) -> LogIndex {
        self.committed.min(self.writer.durable(self.log.last()))
    }

    pub(crate) fn advance_clock(&mut self, now: Instant) {
        // If several threads read the host's clock, times may be passed in out of order.
        self.now = self.now.max(now);
        self.dirty = true;
    }

    pub(crate) fn not_stopped(&self) -> Result<(), NotTaken> {
        if self.stopped { Err(NotTaken::Stopped) } else { Ok(()) }
    }

    pub(crate) fn hard_state(&self) -> HardState {
        HardState { promised: self.promised, committed: self.committed }
    }

    /// Promises a higher ballot.
    pub(crate) fn promise(&mut self, ballot: Ballot) {
        assert!(ballot > self.promised, "a promise never decreases");
        self.promised = ballot;
        let state = self.hard_state();
        self.writer.hard_state(state);
    }

    #[inline]
    pub(crate) fn commit_to(&mut self, index: LogIndex) {
        let (before, upto) = (self.committed, index.min(self.log.last()));
        if upto > before {
            self.committed = upto;
            self.release_committed(before);
            self.sync_commit_index_if_injected();
        }
    }

    /// Sends a message that asserts durable state, once this state is durable.
    #[inline]
    pub(crate) fn send_after_persist(&mut self, to: StoreId, ballot: Ballot, body: Body) {
        let injected = self.has_fault(ConsensusFault::AcknowledgeBeforeSync);
        if injected || self.writer.is_idle() {
            return self.send(to, ballot, body);
        }
        self.writer.send_after_persist(to, ballot, body);
    }

    /// Asks for support of a campaign, once this store's own is durable: the ballot must not be
    /// used again after a restart.
    pub(crate) fn ask_support(&mut self, to: StoreId, ballot: Ballot, body: Body) {
        if self.has_fault(ConsensusFault::CampaignBeforeSync) {
            return self.send(to, ballot, body);
        }
        self.send_after_persist(to, ballot, body);
    }

    pub(crate) fn set_leader(&mut self, leader: Option<StoreId>, ballot: Ballot) {
        self.leader = leader;
        self.leader_ballot = ballot;
        self.effects.soft_state = Some(self.soft_state());
    }

    /// Fails every read of a leadership that ends.
    pub(crate) fn fail_reads(&mut self) {
        if let State::Leader(leadership) = &self.state {
            let before = self.effects.reads.len();
            let failed = leadership.reads().map(|id| ReadOutcome::Failed { id });
            self.effects.reads.extend(failed);
            let some = self.effects.reads.len() > before;
            self.reach_if(some, CoverageMark::ReadsFailed);
        }
    }
}

/// Moves everything from one buffer to the end of another; swaps them if the other is empty, as it
/// usually is.
pub(crate) fn move_all<T>(from: &mut Vec<T>, to: &mut Vec<T>) {
    if from.is_empty() {
        // The usual case.
    } else if to.is_empty() {
        std::mem::swap(from, to);
    } else {
        to.append(from);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Membership, Protocol, SnapshotMeta};

    #[test]
    fn aligned_heartbeats_leave_at_multiples_of_their_interval() {
        let membership = Membership::of_voters([StoreId(1)]);
        let snapshot = SnapshotMeta { index: LogIndex::ZERO, ballot: Ballot::ZERO, membership };
        let restored = Restored {
            hard_state: HardState::default(),
            snapshot,
            entries: Vec::new(),
            applied: LogIndex::ZERO,
        };
        let config = Config::local_network(StoreId(1), Protocol::Raft, 1);
        let interval = config.heartbeat_interval.as_micros() as u64;
        let mut replica = Replica::new(config, restored, Instant(3 * interval + 7));
        assert_eq!(replica.next_beat(), Instant(4 * interval + 7));
        replica.align_heartbeats();
        assert_eq!(replica.next_beat(), Instant(4 * interval));
        replica.tick(Instant(4 * interval));
        assert_eq!(replica.next_beat(), Instant(5 * interval), "never at once");
    }
}
