//! What a leader does in both protocols: take over, propose, commit, step down. `replicate.rs`
//! sends its log to followers, `read_index.rs` confirms its reads.
//!
//! The protocols differ in what an acknowledgement means (Raft: the logs are equal up to here;
//! Multi-Paxos: everything up to here was accepted under this ballot or is chosen) and in which
//! positions may be committed by counting. Everything else is shared.

use crate::coverage::CoverageMark;
use crate::fault::ConsensusFault;
use crate::followers::Followers;
use crate::lease::SentRounds;
use crate::progress::Progress;
use crate::quorum::{self, Purpose};
use crate::read_index::Read;
use crate::replica::{Replica, State};
use crate::transfer::Transfer;
use crate::{
    Ballot, Body, Entries, Entry, EntryKind, Instant, InvalidMembership, LogIndex, Message, Origin,
    Protocol, ReadId, StoreId,
};
use bytes::Bytes;
use std::collections::VecDeque;
use std::fmt;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Leadership {
    pub(crate) ballot: Ballot,
    pub(crate) progress: Followers,
    /// The first entry of this leadership; no read is confirmed before it is committed.
    pub(crate) noop_index: LogIndex,
    /// Size of the uncommitted proposals, in bytes.
    pub(crate) uncommitted_bytes: usize,
    /// The last confirmation round that was started.
    pub(crate) round: u64,
    /// Confirmation rounds in flight, with their reads; and reads that wait for a round.
    pub(crate) rounds: VecDeque<(u64, Vec<Read>)>,
    pub(crate) waiting_reads: Vec<ReadId>,
    pub(crate) heartbeat_due: Instant,
    /// When the leader next checks its quorum, its disk and its followers. Separate from
    /// heartbeats: reads send those early, and would postpone the checks for as long as reads
    /// arrive.
    checks_due: Instant,
    pub(crate) transfer: Option<Transfer>,
    /// Whether a store was asked to campaign: it may do so whenever the request arrives.
    pub(crate) campaign_requested: bool,
    /// The voters to which a leader that declines has begun a transfer.
    pub(crate) asked_to_succeed: Vec<StoreId>,
    pub(crate) sent_rounds: SentRounds,
    /// When the leader last looked for a store with a higher priority, or took over.
    pub(crate) priority_checked_at: Instant,
    /// Whether quorums are simple majorities of this store and its followers, as nearly always.
    /// Cached, because every message needs it; [`Replica::update_simple_majority`] updates it.
    pub(crate) simple_majority: bool,
}

/// Why a replica refused a proposal, a read or a transfer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NotTaken {
    /// This replica does not lead.
    NotLeader,
    /// Too many proposals wait to be committed, or too many reads to be confirmed.
    Overloaded,
    /// Leadership is being transferred to another store: soon that store leads, or this one again.
    Transferring,
    /// A membership change is in progress, or may be: the first entry of this leadership is not yet
    /// committed. Try again when it is.
    ChangePending,
    /// The learner to promote lacks too much of the log.
    NotCaughtUp,
    /// The change leads to no valid membership.
    Invalid(InvalidMembership),
    /// The named store is not a voter in the membership in force, or declines leadership.
    NotVoter,
    /// The replica has stopped permanently.
    Stopped,
}

impl fmt::Display for NotTaken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotLeader => "this replica is not the leader",
            Self::Overloaded => "too many proposals or reads are pending",
            Self::Transferring => "leadership is being transferred to another store",
            Self::ChangePending => "another membership change may be in progress",
            Self::NotCaughtUp => "the learner to promote lacks too much of the log",
            Self::Invalid(why) => why.0,
            Self::NotVoter => "the store is not a voter, or declines leadership",
            Self::Stopped => "the replica has stopped permanently",
        })
    }
}

impl std::error::Error for NotTaken {}

impl Leadership {
    pub(crate) fn new(
        ballot: Ballot,
        noop_index: LogIndex,
        others: impl Iterator<Item = StoreId>,
        now: Instant,
    ) -> Self {
        Self {
            ballot,
            progress: others.map(|store| (store, Progress::new(noop_index, now))).collect(),
            noop_index,
            uncommitted_bytes: 0,
            round: 0,
            rounds: VecDeque::new(),
            waiting_reads: Vec::new(),
            heartbeat_due: now,
            checks_due: now,
            transfer: None,
            campaign_requested: false,
            asked_to_succeed: Vec::new(),
            sent_rounds: SentRounds::default(),
            priority_checked_at: now,
            simple_majority: false,
        }
    }

    pub(crate) fn next_timeout(&self) -> Instant {
        let transfer = self.transfer.as_ref().map_or(Instant::NEVER, |it| it.due);
        self.heartbeat_due.min(self.checks_due).min(transfer)
    }

    /// Hashes the time until each timer expires.
    pub(crate) fn hash_due(&self, now: Instant, hasher: &mut impl std::hash::Hasher) {
        use std::hash::Hash;
        let transfer = self.transfer.as_ref().map(|it| it.due.since(now));
        (self.heartbeat_due.since(now), self.checks_due.since(now), transfer).hash(hasher);
    }

    /// All reads that have no outcome yet.
    pub(crate) fn reads(&self) -> impl Iterator<Item = ReadId> {
        let confirmed = self.rounds.iter().flat_map(|(_, reads)| reads.iter().map(|read| read.id));
        confirmed.chain(self.waiting_reads.iter().copied())
    }
}

impl Replica {
    /// Takes over as leader, with a complete log, and appends the first entry of the new ballot.
    pub(crate) fn become_leader(&mut self, ballot: Ballot) {
        let noop_index = self.log.last().next();
        let me = self.config.store;
        let others = self.log.membership().stores().filter(|store| *store != me);
        let mut leadership = Leadership::new(ballot, noop_index, others, self.now);
        if self.config.protocol == Protocol::Paxos {
            // Followers have accepted nothing under this ballot beyond what is chosen.
            let next = self.committed.next().max(self.log.first());
            leadership.progress.values_mut().for_each(|progress| progress.next = next);
        }
        self.state = State::Leader(leadership);
        self.update_simple_majority();
        self.set_leader(Some(me), ballot);
        self.append_own(Origin::default(), EntryKind::Noop, Bytes::new());
        self.advance_commit();
    }

    /// Proposes commands, in order, and returns the index of the first one. A command has succeeded
    /// when it is committed at its index, and failed when another entry is committed there.
    pub fn propose(
        &mut self,
        now: Instant,
        proposals: impl IntoIterator<Item = (Origin, Bytes)>,
    ) -> Result<LogIndex, NotTaken> {
        self.advance_clock(now);
        self.not_stopped()?;
        let State::Leader(leadership) = &self.state else { return Err(NotTaken::NotLeader) };
        if leadership.transfer.is_some() {
            return Err(NotTaken::Transferring);
        }
        let bounded = !self.has_fault(ConsensusFault::UnboundedTail);
        if bounded && leadership.uncommitted_bytes > self.config.uncommitted_bytes_max {
            return Err(NotTaken::Overloaded);
        }
        let first = self.log.last().next();
        let (ballot, kind, mut index) = (leadership.ballot, EntryKind::Command, first);
        let place = |(origin, payload)| {
            let entry = Entry { index, ballot, origin, kind, payload };
            index = index.next();
            entry
        };
        let entries = self.slot_allocator.list(proposals.into_iter().map(place));
        self.append_as_leader(self.copied_if_injected(entries));
        Ok(first)
    }

    /// Appends entries of this leadership to the log.
    #[inline]
    fn append_as_leader(&mut self, entries: Entries) {
        let State::Leader(leadership) = &mut self.state else {
            unreachable!("only a leader appends")
        };
        leadership.uncommitted_bytes += entries.weight_bytes();
        self.append(entries);
        self.count_unsynced_if_injected();
    }

    pub(crate) fn append_own(&mut self, origin: Origin, kind: EntryKind, payload: Bytes) {
        let index = self.log.last().next();
        let State::Leader(leadership) = &self.state else { unreachable!("only a leader appends") };
        let entry = Entry { index, ballot: leadership.ballot, origin, kind, payload };
        self.append_as_leader(entry.into());
    }

    /// Runs a leader's timers that are due.
    pub(crate) fn tick_leader(&mut self) {
        let State::Leader(leadership) = &self.state else { return };
        if leadership.checks_due <= self.now {
            self.run_checks();
        }
        self.tick_transfer();
        let State::Leader(leadership) = &self.state else { return };
        if leadership.heartbeat_due <= self.now {
            self.send_heartbeats();
        }
    }

    /// Checks that the leader still has a quorum and a working disk, and sees to snapshots,
    /// promotions and priorities. Runs as often as heartbeats: while a leader stays that cannot
    /// commit, its group stands still.
    fn run_checks(&mut self) {
        if !self.has_active_quorum() && !self.has_fault(ConsensusFault::LeadWithoutQuorum) {
            self.reach(CoverageMark::LeaderLostQuorum);
            return self.step_down();
        }
        let due = self.next_beat();
        let simple_majority = self.has_simple_majority();
        let State::Leader(leadership) = &mut self.state else { return };
        assert!(
            leadership.simple_majority == simple_majority,
            "the cached kind of quorum is up to date"
        );
        leadership.checks_due = due;
        self.hand_over();
        self.leave_stalled_disk();
        self.retry_snapshots();
        self.promote_caught_up();
        self.transfer_to_higher_priority();
    }

    fn has_active_quorum(&self) -> bool {
        let State::Leader(leadership) = &self.state else { return false };
        quorum::has_quorum(&self.quorum_membership(), Purpose::Commit, |store| {
            let heard = leadership.progress.get(&store).map(|progress| progress.heard_at);
            store == self.config.store
                || heard.is_some_and(|at| self.now.since(at) < self.config.election_timeout)
        })
    }

    pub(crate) fn disk_stalls(&self) -> bool {
        let since = self.writer.oldest_since();
        since.is_some_and(|since| self.now.since(since) >= self.config.election_timeout)
    }

    /// The progress of a store that answered under this leadership; records that it was heard from.
    pub(crate) fn answered(&mut self, from: StoreId, ballot: Ballot) -> Option<&mut Progress> {
        let any = self.has_fault(ConsensusFault::CountOtherBallots);
        let State::Leader(leadership) = &mut self.state else { return None };
        if leadership.ballot != ballot && !any {
            return None;
        }
        let progress = leadership.progress.get_mut(&from)?;
        progress.heard_at = self.now;
        Some(progress)
    }

    /// Commits what a quorum has durably accepted under this ballot.
    #[inline]
    pub(crate) fn advance_commit(&mut self) {
        let State::Leader(leadership) = &self.state else { return };
        if self.committed == self.log.last() {
            return;
        }
        let own = if self.has_fault(ConsensusFault::CountOwnUnsynced) {
            self.log.last()
        } else {
            self.writer.durable(self.log.last())
        };
        let reached = LogIndex(self.reached_by_quorum(leadership, own.0, |it| it.matched.0));
        if self.has_fault(ConsensusFault::CommitAlone) {
            return self.commit_to(self.log.last());
        }
        if reached > self.committed && self.may_commit_by_counting(reached) {
            self.commit_to(reached);
        } else {
            self.reach_if(reached > self.committed, CoverageMark::EarlierTermNotCounted);
        }
    }

    /// Whether [`Replica::on_persisted`] could win an election or commit an entry now. If not, the host may report its writes
    /// with the next input.
    #[must_use]
    pub fn needs_own_write(&self) -> bool {
        match &self.state {
            State::Follower => false,
            State::PreCandidate { .. } | State::Candidate { .. } | State::Preparing(_) => true,
            State::Leader(leadership) => {
                let own = self.log.last().0;
                self.reached_by_quorum(leadership, own, |it| it.matched.0) > self.committed.0
            }
        }
    }

    /// Raft commits by counting only entries of its own term (section 5.4.2 of the paper).
    /// Everything that is counted under a Multi-Paxos ballot was accepted under it.
    fn may_commit_by_counting(&self, index: LogIndex) -> bool {
        let State::Leader(leadership) = &self.state else { return false };
        index >= leadership.noop_index
            || self.config.protocol == Protocol::Paxos
            || self.has_fault(ConsensusFault::CountEarlierTerm)
    }

    /// The highest value that a commit quorum has reached, where this store has reached `own`, and
    /// each other store what `of` returns.
    pub(crate) fn reached_by_quorum(
        &self,
        leadership: &Leadership,
        own: u64,
        of: impl Fn(&Progress) -> u64,
    ) -> u64 {
        if leadership.simple_majority {
            return quorum::reached_by_majority(own, leadership.progress.values().map(of));
        }
        quorum::reached_by_quorum(&self.quorum_membership(), |store| {
            if store == self.config.store {
                return own;
            }
            leadership.progress.get(&store).map_or(0, &of)
        })
    }

    /// Subtracts the entries that were committed after `from` from the size of uncommitted
    /// proposals.
    #[inline]
    pub(crate) fn release_committed(&mut self, from: LogIndex) {
        let upto = self.committed;
        let State::Leader(leadership) = &mut self.state else { return };
        if upto == self.log.last() {
            // The usual case: nothing is uncommitted.
            leadership.uncommitted_bytes = 0;
            return;
        }
        let start = from.next().max(leadership.noop_index);
        let bytes = self.log.weight_bytes(start, upto);
        leadership.uncommitted_bytes = leadership.uncommitted_bytes.saturating_sub(bytes);
    }

    pub(crate) fn send(&mut self, to: StoreId, ballot: Ballot, body: Body) {
        self.effects.messages.push(crate::Envelope { to, message: Message { ballot, body } });
    }
}
