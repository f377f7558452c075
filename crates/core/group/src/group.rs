//! The group: dispatches inputs to its parts and collects their effects.

use crate::catch_up::Retention;
use crate::control::LeadershipTransfers;
use crate::damage::Damages;
use crate::deferral::Deferral;
use crate::leader_term::LeaderTerm;
use crate::limits::NUMBERS_PER_STAY;
use crate::proposals::Proposals;
use crate::requests::{AppliedWaits, Question, Requests};
use crate::snapshot_sessions::{IncomingSnapshot, OutgoingSnapshots};
use crate::{
    AskId, Committed, Consensus, ForwardedAnswer, GroupConfig, GroupEffects, GroupMessage,
    GroupStatus, Input, LogWrite, Outcome, Outgoing, RefusedReason, RequestId, StatusMark,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::{
    Ballot, Config, Effects, Entry, GroupId, Instant, LogIndex, LogReadId, Origin, ReadId, Replica,
    Restored, Role, StoreId, WriteId,
};
use synod_storage::{Generation, GroupLog};

/// One member of a replicated group. See the [crate documentation](crate).
#[derive(Clone, Debug)]
pub struct Group<C = Replica> {
    pub(crate) config: GroupConfig,
    pub(crate) replica: C,
    pub(crate) now: Instant,
    /// Index of the last entry that [`Group::take_committed`] returned.
    pub(crate) last_taken: LogIndex,
    pub(crate) applied: LogIndex,
    /// Index of the last entry that a question has brought along.
    pub(crate) last_previewed: LogIndex,
    pub(crate) proposals: Proposals,
    pub(crate) leader_term: LeaderTerm,
    pub(crate) reads: Requests<()>,
    pub(crate) read_waits: AppliedWaits<RequestId>,
    pub(crate) asks: Requests<Bytes>,
    pub(crate) ask_waits: AppliedWaits<AskId>,
    /// Questions under way to the replica or the state machine, by their id on this store.
    pub(crate) questions: BTreeMap<AskId, Question>,
    /// Answers to send together, by the asking store and its incarnation.
    pub(crate) answers: BTreeMap<(StoreId, u64), Vec<ForwardedAnswer>>,
    /// Confirmations of leadership that the replica is working on.
    pub(crate) confirmations: BTreeMap<ReadId, Confirmation>,
    /// The last number used for a round, a confirmation or a question.
    pub(crate) last_number: u64,
    pub(crate) transfers: LeadershipTransfers,
    /// The ballot of the last leader that refused a forwarded proposal because it no longer led.
    pub(crate) refused_by: Option<Ballot>,
    pub(crate) outgoing: OutgoingSnapshots,
    pub(crate) incoming: Option<IncomingSnapshot>,
    pub(crate) retention: Retention,
    /// The generation that the log names.
    pub(crate) generation: Generation,
    pub(crate) damages: Damages,
    pub(crate) deferral: Deferral,
    pub(crate) effects: GroupEffects,
    replica_effects: Effects,
    pub(crate) stopped: Option<&'static str>,
    /// See [`GroupLog::removed_before`].
    removed_before: LogIndex,
}

/// The progress reports that a group needs: see [`Group::awaited`].
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Awaited {
    /// [`Input::Persisted`].
    pub persisted: bool,
    /// [`Input::Applied`].
    pub applied: bool,
}

/// What a confirmation of leadership serves.
#[derive(Clone, Debug)]
pub(crate) enum Confirmation {
    /// A round of local reads, by its number.
    Reads(u64),
    /// A round of another store's reads.
    ReadsFor { store: StoreId, incarnation: u64, sequence: u64 },
    /// A question from a client of any store.
    Question(AskId),
}

impl Group {
    /// Starts a group from what the log recovery returned. `applied` is the last entry that the
    /// state machine has applied durably.
    #[must_use]
    pub fn new(config: GroupConfig, log: GroupLog, applied: LogIndex, now: Instant) -> Self {
        Self::with_consensus(config, log, applied, now, Replica::new)
    }
}

impl<C: Consensus> Group<C> {
    /// Like [`Group::new`], with a consensus implementation that `start` creates.
    pub fn with_consensus(
        config: GroupConfig,
        log: GroupLog,
        applied: LogIndex,
        now: Instant,
        start: impl FnOnce(Config, Restored, Instant) -> C,
    ) -> Self {
        let GroupLog { hard_state, snapshot, entries, removed_before, generation } = log;
        let applied = applied.max(snapshot.index);
        let restored = Restored { hard_state, snapshot, entries, applied };
        let mut replica = start(config.consensus.clone(), restored, now);
        if removed_before > LogIndex::ZERO {
            replica.returned_after(removed_before);
        }
        // A host may have many of these.
        if config.group >= GroupId::FIRST_CREATED {
            replica.align_heartbeats();
        }
        let (store, incarnation) = (config.consensus.store, config.incarnation);
        let last_number = config.returns * NUMBERS_PER_STAY;
        Self {
            replica,
            now,
            last_taken: applied,
            last_previewed: applied,
            applied,
            proposals: Proposals::new(store, incarnation, last_number),
            leader_term: LeaderTerm::default(),
            reads: Requests::new(),
            read_waits: AppliedWaits::new(),
            asks: Requests::new(),
            ask_waits: AppliedWaits::new(),
            questions: BTreeMap::new(),
            answers: BTreeMap::new(),
            confirmations: BTreeMap::new(),
            last_number,
            transfers: LeadershipTransfers::default(),
            refused_by: None,
            outgoing: OutgoingSnapshots::new(incarnation, config.returns),
            incoming: None,
            retention: Retention::default(),
            generation,
            damages: Damages::default(),
            deferral: Deferral::default(),
            effects: GroupEffects::default(),
            replica_effects: Effects::default(),
            stopped: None,
            removed_before,
            config,
        }
    }

    /// Handles one input.
    pub fn handle(&mut self, now: Instant, input: Input) {
        self.now = self.now.max(now);
        match input {
            Input::Tick => self.tick(),
            Input::Receive { from, message } => self.receive(from, message),
            Input::Propose(proposals) => self.accept_proposals(proposals),
            Input::Read { request, deadline } => self.accept_read(request, deadline),
            Input::ReadByLease { request, deadline } => self.accept_lease_read(request, deadline),
            Input::Ask { request, question, deadline } => {
                self.accept_ask(request, question, deadline);
            }
            Input::Transfer { request, to, deadline } => {
                self.accept_transfer(request, to, deadline);
            }
            Input::HandOver { request, deadline } => self.accept_hand_over(request, deadline),
            Input::ChangeMembership { request, change, deadline } => {
                self.accept_change(request, change, deadline);
            }
            Input::Answered { ask, answer } => self.answered(ask, answer),
            Input::Persisted(write) => self.persisted(write),
            Input::LogRead { id, entries } => self.log_read(id, entries),
            // Hosts also send it to leave a group.
            Input::PersistFailed => self.stop("its replica has stopped"),
            Input::Applied(index) => self.on_applied(index),
            Input::Flushed(index) => self.flushed(index),
            Input::AllowCatchUp(bytes) => self.allow_catch_up(bytes),
            Input::Defer(is_allowed) => self.allow_deferral(is_allowed),
            Input::SnapshotOpened { session, index } => self.snapshot_opened(session, index),
            Input::ChunkRead { session, number, chunk, resume, last } => {
                self.chunk_read(session, number, chunk, resume, last);
            }
            Input::ChunkWritten { from, session, number, accepted, request } => {
                self.chunk_written(from, session, number, accepted, request);
            }
            Input::ChunkDropped { from, session } => self.chunk_dropped(from, session),
            Input::InstallReady { from, session, generation } => {
                self.install_ready(from, session, generation);
            }
            Input::Damaged { damage, repair } => self.state_damaged(damage, repair),
            Input::Rebuilt => self.state_rebuilt(),
        }
    }

    fn tick(&mut self) {
        self.replica.tick(self.now);
        let outcomes = &mut self.effects.outcomes;
        self.proposals.expire(self.now, outcomes);
        self.reads.expire(self.now, outcomes);
        self.asks.expire(self.now, outcomes);
        self.transfers.expire(self.now, outcomes);
        self.tick_snapshots();
        self.tick_damage();
        self.deferral.tick(self.now, &mut self.effects.messages);
    }

    fn receive(&mut self, from: StoreId, message: GroupMessage) {
        match message {
            GroupMessage::Consensus(message) if self.drops_during_pause(&message) => {}
            GroupMessage::Consensus(message) => self.replica.step(self.now, from, message),
            GroupMessage::Propose { ballot, incarnation, proposals } => {
                self.take_forwarded(from, ballot, incarnation, proposals);
            }
            GroupMessage::ProposeRefused { ballot, incarnation, sequences, overloaded } => {
                self.forward_refused(ballot, incarnation, &sequences, overloaded);
            }
            GroupMessage::ReadIndex { ballot, incarnation, sequence } => {
                self.confirm_for(from, ballot, incarnation, sequence);
            }
            GroupMessage::ReadIndexReply { incarnation, sequence, index } => {
                self.read_index_reply(incarnation, sequence, index);
            }
            GroupMessage::Ask { incarnation, questions } => {
                self.ask_for(from, incarnation, questions);
            }
            GroupMessage::Answer { incarnation, answers } => {
                self.answers_received(incarnation, answers);
            }
            GroupMessage::SnapshotOffer { session, meta } => {
                self.snapshot_offered(from, session, meta);
            }
            GroupMessage::SnapshotFetch { session, number, after } => {
                self.snapshot_fetched(from, session, number, after);
            }
            GroupMessage::SnapshotChunk { session, number, chunk, resume, last } => {
                self.chunk_received(from, session, number, chunk, resume, last);
            }
            GroupMessage::SnapshotEnded { session, installed } => {
                self.snapshot_ended(from, session, installed);
            }
            GroupMessage::SnapshotGone { session } => self.snapshot_gone(from, session),
            GroupMessage::StateDamaged { damage, wants_snapshot } => {
                self.peer_damaged(from, damage, wants_snapshot)
            }
            GroupMessage::DeferCommits { is_allowed } => {
                self.follower_allows_deferral(from, is_allowed);
            }
        }
    }

    /// Appends all pending effects to `out`.
    pub fn take_effects(&mut self, out: &mut GroupEffects) {
        if self.stopped.is_none() {
            self.switch_if_caught_up();
            self.follow_transfers();
            self.submit_proposals();
            self.submit_reads();
            self.submit_asks();
        }
        let mut taken = std::mem::take(&mut self.replica_effects);
        self.replica.take_effects(&mut taken);
        self.translate(&mut taken);
        self.replica_effects = taken;
        self.send_answers();
        self.defer_or_release_entries();
        self.effects.committed = self.has_committed();
        let effects = &mut self.effects;
        out.messages.append(&mut effects.messages);
        out.writes.append(&mut effects.writes);
        out.outcomes.append(&mut effects.outcomes);
        out.answers.append(&mut effects.answers);
        out.evaluate.append(&mut effects.evaluate);
        out.snapshots.append(&mut effects.snapshots);
        out.log_reads.append(&mut effects.log_reads);
        out.soft_state = effects.soft_state.take().or(out.soft_state);
        out.committed |= effects.committed;
    }

    fn translate(&mut self, taken: &mut Effects) {
        for envelope in taken.messages.drain(..) {
            self.send(envelope.to, GroupMessage::Consensus(envelope.message));
        }
        for write in taken.writes.drain(..) {
            let write = self.log_write(write);
            self.effects.writes.push(write);
        }
        self.effects.log_reads.append(&mut taken.log_reads);
        for outcome in std::mem::take(&mut taken.reads) {
            self.confirmed(outcome);
        }
        for needed in std::mem::take(&mut taken.snapshots) {
            self.snapshot_needed(needed.to);
        }
        if let Some(soft_state) = taken.soft_state.take() {
            self.deferral.end_leadership(&mut self.effects.messages);
            if soft_state.role == Role::Leader {
                self.leader_term.begin(soft_state.ballot);
            }
            self.effects.soft_state = Some(soft_state);
        }
    }

    fn log_write(&mut self, write: synod_consensus::Write) -> LogWrite {
        use synod_storage::Record;
        let group = self.config.group;
        let mut records = Vec::new();
        if let Some(meta) = write.install {
            let generation = self.switching_generation(write.id);
            records.push(Record::Install(group, *meta, generation));
        }
        records.extend(write.compact.map(|meta| Record::Compact(group, *meta)));
        records.extend(write.hard_state.map(|state| Record::HardState(group, state)));
        records.extend(write.truncate_from.map(|from| Record::Truncate(group, from)));
        if !write.entries.is_empty() {
            records.push(Record::Entries(group, write.entries.to_vec()));
        }
        let responses = write.responses.into_iter().map(|envelope| Outgoing {
            to: envelope.to,
            message: GroupMessage::Consensus(envelope.message),
        });
        LogWrite {
            id: write.id,
            records,
            must_sync: write.must_sync,
            responses: responses.collect(),
        }
    }

    fn persisted(&mut self, write: WriteId) {
        self.replica.on_persisted(self.now, write);
        self.switch_if_durable(write);
    }

    fn log_read(&mut self, id: LogReadId, entries: Option<Vec<Entry>>) {
        match entries {
            Some(entries) => self.replica.on_log_read(self.now, id, entries),
            None => self.replica.on_log_read_failed(self.now, id),
        }
    }

    fn on_applied(&mut self, index: LogIndex) {
        self.applied = self.applied.max(index);
        self.replica.on_applied(index);
        self.release_applied();
    }

    fn has_committed(&self) -> bool {
        let must_wait = self.is_switching() || self.is_paused() || self.deferral.keeps_entries();
        !must_wait && self.replica.applicable() > self.last_taken
    }

    /// Returns the next committed entries to apply: at least one if there is any, and about
    /// `bytes_max` at most. Each entry is returned once, in order, and only after it is durable
    /// here. The call can decide outcomes of other requests, so take the effects afterwards.
    pub fn take_committed(&mut self, bytes_max: usize) -> Vec<Committed> {
        if !self.has_committed() {
            return Vec::new();
        }
        let entries = self.replica.committed_entries(self.last_taken.next(), bytes_max);
        self.last_taken = entries.last().map_or(self.last_taken, |entry| entry.index);
        let hand_out = |entry| {
            let request = self.proposals.committed(&entry, &mut self.effects.outcomes);
            Committed { entry, request }
        };
        entries.into_iter().map(hand_out).collect()
    }

    fn stop(&mut self, why: &'static str) {
        self.replica.on_persist_failed(self.now);
        self.stopped = Some(why);
        let outcomes = &mut self.effects.outcomes;
        self.proposals.stop(outcomes);
        self.reads.stop(outcomes);
        self.asks.stop(outcomes);
        self.transfers.stop(outcomes);
    }

    /// Returns which progress reports the group needs now. The host may delay the others until it
    /// has another input to hand in, which saves wake-ups: most writes and applied entries of a
    /// follower trigger nothing, and neither does a leader's write before a follower has it.
    #[must_use]
    pub fn awaited(&self) -> Awaited {
        let has_committed = self.has_committed();
        let undurable = self.replica.committed() > self.replica.applicable();
        let asked = !self.read_waits.is_empty() || !self.ask_waits.is_empty();
        Awaited {
            persisted: self.replica.needs_own_write()
                || undurable
                || has_committed
                || self.is_switching(),
            applied: asked || has_committed,
        }
    }

    /// Returns when [`Input::Tick`] is due.
    #[must_use]
    pub fn next_timeout(&self) -> Instant {
        self.replica
            .next_timeout()
            .min(self.proposals.next_deadline())
            .min(self.reads.next_timeout())
            .min(self.asks.next_timeout())
            .min(self.transfers.next_deadline())
            .min(self.next_snapshot_timeout())
            .min(self.next_damage_timeout())
            .min(self.deferral.next_timeout())
    }

    /// Returns the group's status.
    #[must_use]
    pub fn status(&self) -> GroupStatus {
        GroupStatus {
            soft_state: self.replica.soft_state(),
            last_index: self.replica.last_index(),
            committed: self.replica.committed(),
            applied: self.applied,
            membership: self.replica.membership().clone(),
            is_up_to_date: self.is_up_to_date(),
            settled_at: self.replica.settled_at(),
            stopped: self.stopped,
        }
    }

    /// Brings a status up to date. That costs less than a new one, unless the membership has changed.
    pub fn update_status(&self, status: &mut GroupStatus) {
        if status.membership != *self.replica.membership() {
            status.membership.clone_from(self.replica.membership());
        }
        status.is_up_to_date = self.is_up_to_date();
        status.settled_at = self.replica.settled_at();
        status.soft_state = self.replica.soft_state();
        status.last_index = self.replica.last_index();
        status.committed = self.replica.committed();
        status.applied = self.applied;
        status.stopped = self.stopped;
    }

    /// Returns a value that changes with the status, the log's start and the promise. Only a change of the membership
    /// can leave it equal, and that comes with a write.
    #[must_use]
    pub fn status_mark(&self) -> StatusMark {
        let replica = &self.replica;
        StatusMark {
            soft_state: replica.soft_state(),
            promised: replica.promised(),
            indexes: [
                replica.first_index(),
                replica.last_index(),
                replica.committed(),
                self.applied,
            ],
            settled_at: replica.settled_at(),
            has_what_it_accepted: replica.has_what_it_accepted(),
            is_paused: self.is_paused(),
            is_stopped: self.stopped.is_some(),
        }
    }

    /// Returns the origin of the last accepted proposal.
    #[must_use]
    pub fn last_origin(&self) -> Origin {
        self.proposals.last_origin()
    }

    /// Returns whether clients may use the group here, if it is on a few stores only: whether this store has its data, and gets
    /// what is written. A store votes only once it has caught up.
    #[must_use]
    pub fn is_up_to_date(&self) -> bool {
        self.replica.membership().has_full_vote(self.config.consensus.store)
            && self.replica.has_what_it_accepted()
            && !self.is_paused()
    }

    /// Returns how often the process has left the group and returned.
    #[must_use]
    pub fn returns(&self) -> u64 {
        self.config.returns
    }

    /// Returns what the log must keep if the store gives up the replica because the group had `removed` it; 0 if it was
    /// deleted. An old record may name a removal before the last one.
    #[must_use]
    pub fn removed_before(&self, removed: Option<LogIndex>) -> LogIndex {
        removed.map_or(LogIndex::ZERO, |removed| removed.max(self.removed_before))
    }

    /// Returns the replica, for checks of its invariants.
    #[must_use]
    pub fn replica(&self) -> &C {
        &self.replica
    }

    pub(crate) fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(crate) fn send(&mut self, to: StoreId, message: GroupMessage) {
        self.deferral.send(self.now, Outgoing { to, message }, &mut self.effects.messages);
    }

    pub(crate) fn refuse(&mut self, request: RequestId, reason: RefusedReason) {
        self.effects.outcomes.push((request, Outcome::Refused(reason)));
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.replica.soft_state().role == Role::Leader
    }

    /// Returns the leader if it is another store.
    pub(crate) fn leader_elsewhere(&self) -> Option<StoreId> {
        self.replica.soft_state().leader.filter(|leader| *leader != self.config.consensus.store)
    }
}
