//! Local proposals and their outcomes.
//!
//! # Invariants
//!
//! - Every proposal gets exactly one outcome. It is returned with its committed entry; or it is
//!   refused, if no leader took it or another entry was committed at its index; otherwise it is
//!   unknown.
//! - No leader gets a proposal after its deadline, or outside of the round that it names.
//! - A proposal goes to a second leader only if the first reported that it did not take it.

use crate::limits::{HELD_BYTES_MAX, LARGE_PAYLOAD_BYTES_MAX, PROPOSALS_MAX};
use crate::{Outcome, Proposal, RefusedReason, RequestId, UnknownReason};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::{Ballot, Entry, EntryKind, Instant, LogIndex, Origin, StoreId};

#[derive(Clone, Debug)]
pub(crate) struct Proposals {
    store: StoreId,
    incarnation: u64,
    last_sequence: u64,
    pending: BTreeMap<u64, Pending>,
    /// Sequence numbers in the order of their deadlines.
    deadlines: BTreeSet<(Instant, u64)>,
    /// Payloads of proposals that no leader has yet.
    waiting: BTreeMap<u64, Bytes>,
    /// The rounds that some of the waiting proposals name.
    waiting_rounds: BTreeMap<u64, u64>,
    /// Total payload size of `waiting` and `forwarded`.
    held_bytes: usize,
    /// Payloads of proposals forwarded to another leader, kept in case it reports that it did not
    /// take them.
    forwarded: BTreeMap<u64, Bytes>,
    /// Indexes at which this store, as leader, appended its own proposals.
    appended: BTreeMap<LogIndex, u64>,
}

#[derive(Clone, Debug)]
struct Pending {
    request: RequestId,
    deadline: Instant,
    /// The ballot of the leader that has the proposal; `None` while it waits.
    given_to: Option<Ballot>,
    index: Option<LogIndex>,
}

pub(crate) type Outcomes = Vec<(RequestId, Outcome)>;

impl Proposals {
    pub(crate) fn new(store: StoreId, incarnation: u64, last_sequence: u64) -> Self {
        Self {
            store,
            incarnation,
            last_sequence,
            pending: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            waiting: BTreeMap::new(),
            waiting_rounds: BTreeMap::new(),
            held_bytes: 0,
            forwarded: BTreeMap::new(),
            appended: BTreeMap::new(),
        }
    }

    pub(crate) fn origin(&self, sequence: u64) -> Origin {
        Origin { store: self.store, incarnation: self.incarnation, sequence }
    }

    pub(crate) fn last_origin(&self) -> Origin {
        self.origin(self.last_sequence)
    }

    /// Accepts a new proposal, or refuses it.
    pub(crate) fn accept(&mut self, proposal: Proposal, outcomes: &mut Outcomes) {
        let refused = if proposal.payload.len() > LARGE_PAYLOAD_BYTES_MAX {
            Some(RefusedReason::TooLarge)
        } else if self.pending.len() >= PROPOSALS_MAX || self.held_bytes >= HELD_BYTES_MAX {
            Some(RefusedReason::Overloaded)
        } else {
            None
        };
        if let Some(reason) = refused {
            return outcomes.push((proposal.request, Outcome::Refused(reason)));
        }
        self.last_sequence += 1;
        let sequence = self.last_sequence;
        let Proposal { request, payload, deadline, only_in_round } = proposal;
        if let Some(round) = only_in_round {
            self.waiting_rounds.insert(sequence, round);
        }
        self.pending.insert(sequence, Pending { request, deadline, given_to: None, index: None });
        self.deadlines.insert((deadline, sequence));
        self.wait(sequence, payload);
    }

    /// Returns the origin for an operator's membership change.
    pub(crate) fn next_origin(&mut self) -> Origin {
        self.last_sequence += 1;
        self.last_origin()
    }

    /// Registers an operator's change that this store, leading under `ballot`, appended at `index`.
    pub(crate) fn changes(
        &mut self,
        request: RequestId,
        deadline: Instant,
        ballot: Ballot,
        index: LogIndex,
    ) {
        let sequence = self.last_sequence;
        let pending = Pending { request, deadline, given_to: Some(ballot), index: Some(index) };
        self.pending.insert(sequence, pending);
        self.deadlines.insert((deadline, sequence));
        self.appended.insert(index, sequence);
    }

    fn wait(&mut self, sequence: u64, payload: Bytes) {
        self.held_bytes += payload.len();
        self.waiting.insert(sequence, payload);
    }

    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Refuses the waiting proposals that name another round than the one in which this store leads.
    pub(crate) fn refuse_other_rounds(&mut self, leads_in: Option<u64>, outcomes: &mut Outcomes) {
        let is_other = |_: &u64, round: &mut u64| Some(*round) != leads_in;
        let others: Vec<_> = self.waiting_rounds.extract_if(.., is_other).collect();
        for (sequence, _) in others {
            self.refuse(sequence, RefusedReason::LeaderChanged, outcomes);
        }
    }

    /// Takes all waiting proposals, in order.
    pub(crate) fn take_waiting(&mut self) -> Vec<(u64, Bytes)> {
        self.waiting_rounds.clear();
        let taken: Vec<(u64, Bytes)> = std::mem::take(&mut self.waiting).into_iter().collect();
        self.held_bytes -= taken.iter().map(|(_, payload)| payload.len()).sum::<usize>();
        taken
    }

    /// Registers proposals that this store, leading under `ballot`, appended at consecutive indexes
    /// from `first`.
    pub(crate) fn appended(
        &mut self,
        ballot: Ballot,
        first: LogIndex,
        sequences: impl Iterator<Item = u64>,
    ) {
        for (offset, sequence) in sequences.enumerate() {
            let index = first.plus(offset as u64);
            if let Some(pending) = self.pending.get_mut(&sequence) {
                pending.given_to = Some(ballot);
                pending.index = Some(index);
                self.appended.insert(index, sequence);
            }
        }
    }

    /// Registers proposals that were sent to the leader of `ballot`.
    pub(crate) fn forwarded(&mut self, ballot: Ballot, proposals: &[(u64, Bytes)]) {
        for (sequence, payload) in proposals {
            if let Some(pending) = self.pending.get_mut(sequence) {
                pending.given_to = Some(ballot);
                self.held_bytes += payload.len();
                self.forwarded.insert(*sequence, payload.clone());
            }
        }
    }

    /// Lets proposals wait again that the leader of `ballot` did not take: they may go to another
    /// leader.
    pub(crate) fn not_taken(&mut self, ballot: Ballot, sequences: &[u64]) {
        for sequence in sequences {
            let meant = self.pending.get_mut(sequence).filter(|it| it.given_to == Some(ballot));
            let Some(pending) = meant else { continue };
            if let Some(payload) = self.forwarded.remove(sequence) {
                pending.given_to = None;
                self.held_bytes -= payload.len();
                self.wait(*sequence, payload);
            }
        }
    }

    /// Refuses proposals that the leader of `ballot` did not take because of overload.
    pub(crate) fn overloaded(
        &mut self,
        ballot: Ballot,
        sequences: &[u64],
        outcomes: &mut Outcomes,
    ) {
        for sequence in sequences {
            if self.pending.get(sequence).is_some_and(|it| it.given_to == Some(ballot)) {
                self.end(*sequence, Outcome::Refused(RefusedReason::Overloaded), outcomes);
            }
        }
    }

    /// Refuses a proposal that this store could not append as leader.
    pub(crate) fn refuse(&mut self, sequence: u64, reason: RefusedReason, outcomes: &mut Outcomes) {
        self.end(sequence, Outcome::Refused(reason), outcomes);
    }

    fn end(&mut self, sequence: u64, outcome: Outcome, outcomes: &mut Outcomes) {
        if let Some(pending) = self.forget(sequence) {
            outcomes.push((pending.request, outcome));
        }
    }

    fn forget(&mut self, sequence: u64) -> Option<Pending> {
        let pending = self.pending.remove(&sequence)?;
        self.deadlines.remove(&(pending.deadline, sequence));
        self.waiting_rounds.remove(&sequence);
        let held = self.waiting.remove(&sequence).or_else(|| self.forwarded.remove(&sequence));
        self.held_bytes -= held.map_or(0, |payload| payload.len());
        if let Some(index) = pending.index
            && self.appended.get(&index) == Some(&sequence)
        {
            self.appended.remove(&index);
        }
        Some(pending)
    }

    /// Handles a committed entry: returns the local request that it answers, and refuses a local
    /// proposal that it supersedes.
    pub(crate) fn committed(
        &mut self,
        entry: &Entry,
        outcomes: &mut Outcomes,
    ) -> Option<RequestId> {
        let origin = entry.origin;
        let mine = origin.store == self.store && origin.incarnation == self.incarnation;
        let answered = if mine { self.forget(origin.sequence) } else { None };
        if let Some(loser) = self.appended.get(&entry.index).copied() {
            self.end(loser, Outcome::Refused(RefusedReason::Superseded), outcomes);
        }
        if entry.kind == EntryKind::Noop {
            self.leader_began(entry.ballot, outcomes);
        }
        let request = answered.map(|pending| pending.request);
        if entry.kind == EntryKind::Membership {
            // There is nothing to apply: the commit is the outcome.
            outcomes.extend(request.map(|request| (request, Outcome::Done)));
            return None;
        }
        request
    }

    /// Ends proposals that earlier leaders took, when the first entry of the leader with `ballot`
    /// is committed. Everything that this leader recovered is committed by then; an older entry can
    /// return only by accident, and its client should not wait for that.
    fn leader_began(&mut self, ballot: Ballot, outcomes: &mut Outcomes) {
        self.end_all(UnknownReason::LeaderChanged, outcomes, |pending| {
            pending.given_to.is_some_and(|given| given < ballot)
        });
    }

    /// Ends proposals after a snapshot has replaced the log up to `index`, whose entry has
    /// `ballot`.
    pub(crate) fn behind_snapshot(
        &mut self,
        index: LogIndex,
        ballot: Ballot,
        outcomes: &mut Outcomes,
    ) {
        self.end_all(UnknownReason::BehindSnapshot, outcomes, |pending| {
            pending.index.is_some_and(|at| at <= index)
                || pending.given_to.is_some_and(|given| given < ballot)
        });
    }

    fn end_all(
        &mut self,
        reason: UnknownReason,
        outcomes: &mut Outcomes,
        ends: impl Fn(&Pending) -> bool,
    ) {
        let ending: Vec<u64> =
            self.pending.iter().filter(|(_, it)| ends(it)).map(|(sequence, _)| *sequence).collect();
        for sequence in ending {
            self.end(sequence, Outcome::Unknown(reason), outcomes);
        }
    }

    /// Ends proposals whose deadline has passed.
    pub(crate) fn expire(&mut self, now: Instant, outcomes: &mut Outcomes) {
        while let Some((deadline, sequence)) = self.deadlines.first().copied() {
            if deadline > now {
                return;
            }
            let given = self.pending.get(&sequence).is_some_and(|it| it.given_to.is_some());
            let outcome = if given {
                Outcome::Unknown(UnknownReason::TimedOut)
            } else {
                Outcome::Refused(RefusedReason::NoLeader)
            };
            self.end(sequence, outcome, outcomes);
        }
    }

    /// Ends all proposals because the replica has stopped.
    pub(crate) fn stop(&mut self, outcomes: &mut Outcomes) {
        let all: Vec<u64> = self.pending.keys().copied().collect();
        for sequence in all {
            let given = self.pending.get(&sequence).is_some_and(|it| it.given_to.is_some());
            let outcome = if given {
                Outcome::Unknown(UnknownReason::Stopped)
            } else {
                Outcome::Refused(RefusedReason::Stopped)
            };
            self.end(sequence, outcome, outcomes);
        }
    }

    pub(crate) fn next_deadline(&self) -> Instant {
        self.deadlines.first().map_or(Instant::NEVER, |(deadline, _)| *deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: Ballot = Ballot::new(1, StoreId(2));

    /// Forwards a proposal of the maximum size to the leader. Returns the outcome if it is refused.
    fn forward(proposals: &mut Proposals) -> Option<Outcome> {
        let payload = Bytes::from(vec![0; LARGE_PAYLOAD_BYTES_MAX]);
        let proposal = Proposal::new(RequestId(1), payload, Instant::NEVER);
        let mut outcomes = Outcomes::new();
        proposals.accept(proposal, &mut outcomes);
        let taken = proposals.take_waiting();
        proposals.forwarded(LEADER, &taken);
        outcomes.pop().map(|(_, outcome)| outcome)
    }

    #[test]
    fn a_committed_proposal_makes_space_for_another() {
        let mut proposals = Proposals::new(StoreId(1), 1, 0);
        for _ in 0..HELD_BYTES_MAX.div_ceil(LARGE_PAYLOAD_BYTES_MAX) {
            assert_eq!(forward(&mut proposals), None);
        }
        let overloaded = Outcome::Refused(RefusedReason::Overloaded);
        assert_eq!(forward(&mut proposals), Some(overloaded));
        let committed = Entry {
            index: LogIndex(1),
            ballot: LEADER,
            origin: proposals.origin(1),
            kind: EntryKind::Command,
            payload: Bytes::new(),
        };
        proposals.committed(&committed, &mut Outcomes::new());
        assert_eq!(forward(&mut proposals), None);
    }
}
