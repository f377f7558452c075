//! Elections, as far as both protocols agree: timers, pre-vote, following a leader, stepping down.

use crate::coverage::CoverageMark;
use crate::fault::ConsensusFault;
use crate::quorum::{self, Purpose};
use crate::replica::{Replica, State};
use crate::{Ballot, Body, Instant, LogIndex, Position, Protocol, StoreId};
use std::collections::BTreeSet;

impl Replica {
    pub(crate) fn restart_election_timer(&mut self) {
        self.random.draw();
        self.election_timer_from = self.now;
    }

    /// When the election timer expires. Computed on demand, since most timers are restarted before.
    pub(crate) fn election_due(&self) -> Instant {
        let timeout = self.random.between_one_and_two(self.config.election_timeout);
        self.election_timer_from.after(timeout + self.priority_delay())
    }

    /// Whether this store may campaign: it votes in the last committed membership or in a later
    /// one. A store that an uncommitted membership removes may be the only one that holds that
    /// membership, so the group may need it as leader (Ongaro's thesis, section 4.2.2).
    pub(crate) fn may_campaign(&self) -> bool {
        self.log.may_vote(self.config.store, self.committed) && self.has_what_it_accepted()
    }

    /// Whether `ballot` is higher than what this store has promised. Raft compares terms alone: a
    /// vote within a term is given on request only.
    pub(crate) fn outranks(&self, ballot: Ballot) -> bool {
        match self.config.protocol {
            Protocol::Raft => ballot.round > self.promised.round,
            Protocol::Paxos => ballot > self.promised,
        }
    }

    /// Whether `ballot` is lower than what this store has promised.
    pub(crate) fn is_outranked(&self, ballot: Ballot) -> bool {
        match self.config.protocol {
            Protocol::Raft => ballot.round < self.promised.round,
            Protocol::Paxos => ballot < self.promised,
        }
    }

    /// Steps down and adopts a higher ballot.
    pub(crate) fn adopt(&mut self, ballot: Ballot) {
        self.note_giving_way();
        self.step_down();
        self.bind_to(ballot);
    }

    /// Promises another store's ballot.
    fn bind_to(&mut self, ballot: Ballot) {
        self.promise(match self.config.protocol {
            Protocol::Raft => Ballot::new(ballot.round, StoreId::NONE),
            Protocol::Paxos => ballot,
        });
    }

    /// Promises the ballot under which an installed snapshot was decided. The snapshot may arrive
    /// before any message of that ballot's leader. A candidate or leader with a lower ballot, which
    /// this store supported before, must neither go on reading this log nor be followed.
    pub(crate) fn bind_to_decided(&mut self, ballot: Ballot) {
        if self.outranks(ballot) && !self.has_fault(ConsensusFault::InstallUnbound) {
            self.set_leader(None, self.promised);
            self.bind_to(ballot);
        }
    }

    fn note_giving_way(&mut self) {
        match self.state {
            State::Leader(_) => self.reach(CoverageMark::LeaderDeposed),
            State::Candidate { .. } | State::Preparing(_) => {
                self.reach(CoverageMark::CampaignGivenUp)
            }
            State::Follower | State::PreCandidate { .. } => {}
        }
    }

    /// Becomes a follower without a leader. The promise stays, so that no vote is given twice.
    pub(crate) fn step_down(&mut self) {
        if !matches!(self.state, State::Follower) {
            if !self.has_fault(ConsensusFault::ForgetReads) {
                self.fail_reads();
            }
            self.state = State::Follower;
            self.restart_election_timer();
            if self.has_fault(ConsensusFault::ForgetVoteOnStepDown) {
                self.promised.store = StoreId::NONE;
            }
        }
        self.set_leader(None, self.promised);
    }

    /// Starts a pre-vote: asks every voter whether a campaign would find support. It changes
    /// nothing at other stores, so a store that comes back from a partition disturbs nobody.
    pub(crate) fn start_pre_vote(&mut self) {
        self.restart_election_timer();
        if !self.may_campaign() {
            return;
        }
        let ballot = self.next_ballot();
        self.state = State::PreCandidate { ballot, granted: BTreeSet::from([self.config.store]) };
        self.set_leader(None, self.promised);
        let last = self.pre_vote_position();
        for store in self.other_voters() {
            self.send(store, ballot, Body::Canvass { last });
        }
        self.count_pre_votes();
    }

    /// The first ballot of this store that no store can have supported yet.
    fn next_ballot(&self) -> Ballot {
        let reused = Ballot { store: self.config.store, ..self.promised };
        let given = self.promised.store != StoreId::NONE && self.promised.store != reused.store;
        if self.has_fault(ConsensusFault::ReuseRound) && given {
            return reused;
        }
        Ballot::new(self.promised.round + 1, self.config.store)
    }

    /// The position that receivers of a pre-vote request compare with their own logs.
    fn pre_vote_position(&self) -> Position {
        match self.config.protocol {
            Protocol::Raft => self.log.last_position(),
            Protocol::Paxos => Position { ballot: Ballot::ZERO, index: self.committed },
        }
    }

    pub(crate) fn other_voters(&self) -> Vec<StoreId> {
        let membership = self.log.membership();
        membership
            .stores()
            .filter(|store| *store != self.config.store && membership.is_voter(*store))
            .collect()
    }

    pub(crate) fn on_pre_vote(&mut self, from: StoreId, ballot: Ballot, last: Position) {
        let supported = !self.is_outranked(ballot)
            && ballot.round > self.promised.round
            && !self.protects_phase_one_against(from)
            && (!self.has_live_leader() || self.has_fault(ConsensusFault::SupportDespiteLeader))
            && self.has_what_it_accepted()
            && self.could_elect(last);
        if self.has_fault(ConsensusFault::CanvassBinds) && self.outranks(ballot) {
            self.adopt(ballot);
        }
        if supported {
            return self.send_after_persist(from, ballot, Body::CanvassReply { granted: true });
        }
        self.reach_if(self.has_live_leader(), CoverageMark::CanvassMetLiveLeader);
        self.reach_if(!self.could_elect(last), CoverageMark::SupportRefusedForLog);
        let promised = self.promised;
        self.send_after_persist(from, promised, Body::CanvassReply { granted: false });
    }

    /// Whether this store leads, or heard from a leader within the last election timeout.
    pub(crate) fn has_live_leader(&self) -> bool {
        let heard = self
            .heard_leader_at
            .is_some_and(|at| self.now.since(at) < self.config.election_timeout);
        heard || matches!(self.state, State::Leader(_))
    }

    /// Whether a candidate whose request names `last` could become leader with this store's
    /// support.
    fn could_elect(&self, last: Position) -> bool {
        match self.config.protocol {
            Protocol::Raft => self.is_up_to_date(last),
            Protocol::Paxos => last.index.next() >= self.log.first(),
        }
    }

    pub(crate) fn on_pre_vote_reply(&mut self, from: StoreId, ballot: Ballot, granted: bool) {
        if !granted && self.outranks(ballot) {
            return self.adopt(ballot);
        }
        if let State::PreCandidate { ballot: own, granted: supporters } = &mut self.state
            && granted
            && *own == ballot
        {
            supporters.insert(from);
            self.count_pre_votes();
        } else if granted && self.has_fault(ConsensusFault::CanvassCountsAsVote) {
            self.on_vote_reply(from, ballot, granted);
        }
    }

    fn count_pre_votes(&mut self) {
        let State::PreCandidate { ballot, granted } = &self.state else { return };
        if quorum::has_quorum(&self.quorum_membership(), Purpose::Elect, |it| granted.contains(&it))
        {
            let ballot = *ballot;
            self.campaign(ballot, None);
        }
    }

    /// Starts a campaign. `handover` is the ballot of the leader that asked for it, if any.
    pub(crate) fn campaign(&mut self, ballot: Ballot, handover: Option<Ballot>) {
        self.restart_election_timer();
        let leaving = !self.log.membership().is_voter(self.config.store);
        self.reach_if(leaving, CoverageMark::LeavingVoterCampaigned);
        self.promise(ballot);
        match self.config.protocol {
            Protocol::Raft => self.request_votes(ballot, handover),
            Protocol::Paxos => self.prepare(ballot, handover),
        }
    }

    /// Counts this store's own vote or promise once it is durable.
    pub(crate) fn count_own_support(&mut self) {
        if self.writer.promised_on_disk() != self.promised {
            return;
        }
        match &self.state {
            State::Candidate { .. } => self.count_votes(),
            State::Preparing(_) => self.count_promises(),
            State::Follower | State::PreCandidate { .. } | State::Leader(_) => {}
        }
    }

    /// Whether to refuse a candidate that is no voter here, because this store has a live leader.
    /// Removed stores may be a quorum of an old membership and grant each other pre-votes; they
    /// must not draw stores that follow a leader into their campaigns. A candidate that was asked
    /// to campaign by its leader is accepted.
    pub(crate) fn refuses_as_non_voter(&self, from: StoreId, handover: Option<Ballot>) -> bool {
        let invited = handover.is_some() || self.log.membership().is_voter(from);
        !invited && self.has_live_leader() && !self.has_fault(ConsensusFault::HeedStrangers)
    }

    /// Handles the rejection of an outdated ballot. A leader ignores it if it comes from a removed
    /// store: a legitimate new leader was elected by stores that this leader knows as members.
    pub(crate) fn on_reject(&mut self, from: StoreId, ballot: Ballot) {
        let leads = matches!(self.state, State::Leader(_));
        let heeds = self.has_fault(ConsensusFault::HeedStrangers);
        if leads && !heeds && !self.log.membership().stores().any(|store| store == from) {
            return;
        }
        if self.outranks(ballot) && !self.has_fault(ConsensusFault::IgnoreRejections) {
            self.adopt(ballot);
        }
    }

    /// Follows `from` if its `ballot` is not outdated, and rejects it otherwise. Returns whether it
    /// is followed.
    pub(crate) fn accept_leader(&mut self, from: StoreId, ballot: Ballot) -> bool {
        if self.is_outranked(ballot) && !self.has_fault(ConsensusFault::FollowOutranked) {
            self.reach(CoverageMark::StaleLeaderRefused);
            let promised = self.promised;
            self.send_after_persist(from, promised, Body::Reject);
            return false;
        }
        if self.outranks(ballot) {
            self.adopt(ballot);
        }
        if !matches!(self.state, State::Follower) {
            self.step_down();
        }
        if self.verified.0 != ballot {
            self.verified = (ballot, self.written_under(ballot));
        }
        self.heard_leader_at = Some(self.now);
        self.bound_to = ballot;
        self.restart_election_timer();
        if self.leader != Some(from) || self.leader_ballot != ballot {
            self.set_leader(Some(from), ballot);
        }
        true
    }

    /// How far this log is known to equal the log of `ballot`'s leader: entries under a ballot came
    /// from its leader. This is how a restarted store learns what it acknowledged before; the
    /// leader has nothing more to send, and so could not tell it.
    fn written_under(&self, ballot: Ballot) -> LogIndex {
        let last = self.log.last_position();
        match self.config.protocol {
            // Logs that match in one entry match in everything before it (section 5.3 of the
            // paper).
            Protocol::Raft if last.ballot == ballot => last.index,
            Protocol::Raft => LogIndex::ZERO,
            // Entries between the commit index and an acknowledged position were accepted under the
            // ballot of the acknowledgement, and the commit index became durable with it.
            Protocol::Paxos => {
                let mut known = self.committed;
                while self.log.ballot_at(known.next()) == Some(ballot) {
                    known = known.next();
                }
                known
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, Entry, HardState, Instant, Membership, Message, Restored, SnapshotMeta};

    const LEADER: StoreId = StoreId(2);

    /// Store 1, restarted with three entries that it had acknowledged to store 2, which leads in
    /// round 4; the commit index of the first is durable.
    fn restarted(protocol: Protocol) -> Replica {
        let ballot = Ballot::new(4, LEADER);
        let entry = |index| Entry {
            index: LogIndex(index),
            ballot,
            origin: crate::Origin::default(),
            kind: crate::EntryKind::Noop,
            payload: bytes::Bytes::new(),
        };
        let membership = Membership::of_voters([StoreId(1), LEADER, StoreId(3)]);
        let restored = Restored {
            hard_state: HardState { promised: ballot, committed: LogIndex(1) },
            snapshot: SnapshotMeta { index: LogIndex::ZERO, ballot: Ballot::ZERO, membership },
            entries: (1..=3).map(entry).collect(),
            applied: LogIndex(1),
        };
        Replica::new(Config::local_network(StoreId(1), protocol, 7), restored, Instant(0))
    }

    fn heartbeat(replica: &mut Replica, round: u64) {
        let body = Body::Heartbeat { committed: LogIndex(3), round: 1 };
        let message = Message { ballot: Ballot::new(round, LEADER), body };
        replica.step(Instant(1), LEADER, message);
    }

    #[test]
    fn a_restarted_follower_commits_what_it_acknowledged_to_the_same_leader() {
        for protocol in [Protocol::Raft, Protocol::Paxos] {
            let mut replica = restarted(protocol);
            heartbeat(&mut replica, 4);
            assert_eq!(replica.committed(), LogIndex(3), "{protocol}");
        }
    }

    #[test]
    fn a_restarted_follower_commits_nothing_of_another_leaders_by_a_heartbeat_alone() {
        for protocol in [Protocol::Raft, Protocol::Paxos] {
            let mut replica = restarted(protocol);
            heartbeat(&mut replica, 5);
            assert_eq!(replica.committed(), LogIndex(1), "{protocol}");
        }
    }
}
