//! What is specific to Multi-Paxos: phase 1 recovers what other stores accepted, and each position
//! keeps the ballot that it was accepted under (Lamport, "Paxos Made Simple", 2001, section 3).
//!
//! The log is contiguous: a leader proposes position after position, and an acceptor accepts a
//! position only if it has everything before it from the same ballot or knows it to be chosen. So a
//! candidate reads whole logs, chunk by chunk, and there are no gaps to fill. If they contain a
//! newer membership than its own, phase 1 goes on until a quorum of that one has answered.
//!
//! # Invariants
//! - An acceptor never lowers the ballot of a position, and never drops an entry that may be
//!   chosen.
//! - Another value at a position truncates the log there: later entries follow a value that was not
//!   chosen, so none of them can be. The same value under a newer ballot keeps what follows.

use crate::coverage::CoverageMark;
use crate::fault::ConsensusFault;
use crate::log::Log;
use crate::quorum::{self, Purpose};
use crate::recover;
use crate::replica::{Replica, State};
use crate::{Ballot, Body, Entry, EntryKind, LogIndex, Membership, Protocol, StoreId};
use std::collections::{BTreeMap, BTreeSet};

/// A phase 1 in progress.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Preparation {
    ballot: Ballot,
    handover: Option<Ballot>,
    /// The first position that is not known to be chosen; logs are read from here on.
    base: LogIndex,
    /// Entries that this store itself has accepted from `base` on.
    own: Vec<Entry>,
    acceptors: BTreeMap<StoreId, Acceptor>,
    /// Stores that were asked: all voters of every membership found so far.
    asked: BTreeSet<StoreId>,
    /// The last position that is known to be chosen, by this store or by an acceptor whose log was
    /// read completely.
    chosen: LogIndex,
}

/// The part of an acceptor's log that was read.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Acceptor {
    /// Entries from the preparation's base on.
    accepted: Vec<Entry>,
    complete: bool,
}

/// One chunk of an acceptor's entries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Chunk {
    pub(crate) start: LogIndex,
    pub(crate) accepted: Vec<Entry>,
    pub(crate) first: LogIndex,
    pub(crate) last: LogIndex,
    pub(crate) committed: LogIndex,
}

impl Preparation {
    /// The log that phase 1 would recover from the answers so far.
    fn merged(&self, log: &Log, injected: Option<ConsensusFault>) -> Vec<Entry> {
        let mut merged = self.own.clone();
        let logs = self.acceptors.values().map(|acceptor| &acceptor.accepted);
        match injected {
            Some(ConsensusFault::KeepStrayTail) => {
                logs.for_each(|accepted| recover::merge_by_position(&mut merged, accepted));
                return merged;
            }
            Some(ConsensusFault::LowerBallotWins) => {
                logs.for_each(|accepted| recover::merge_lower(&mut merged, accepted));
            }
            _ => logs.for_each(|accepted| recover::merge(&mut merged, accepted)),
        }
        let before = log.membership_at(self.base.previous());
        recover::truncate_stray_memberships(&mut merged, before);
        merged
    }

    /// How far each acceptor's log was read.
    fn held(&self) -> Vec<(StoreId, LogIndex)> {
        let upto = |it: &Acceptor| self.base.previous().plus(it.accepted.len() as u64);
        self.acceptors.iter().map(|(store, acceptor)| (*store, upto(acceptor))).collect()
    }

    /// The membership in force in the recovered log. What is chosen was chosen by a quorum that
    /// intersects every quorum of this one (`docs/internals/consensus.md`).
    fn membership(&self, log: &Log, injected: Option<ConsensusFault>) -> Membership {
        let merged = self.merged(log, injected);
        let newest = merged.iter().rfind(|entry| entry.kind == EntryKind::Membership);
        let known = || log.membership_at(self.base.previous()).clone();
        newest.map_or_else(known, recover::membership_in)
    }
}

impl Replica {
    /// Phase 1a. This store's own promise is durable before others see the ballot, so that no
    /// ballot is used twice.
    pub(crate) fn prepare(&mut self, ballot: Ballot, handover: Option<Ballot>) {
        let base = self.committed.next();
        let own = self.log.slice(base, self.log.last(), usize::MAX).to_vec();
        self.state = State::Preparing(Preparation {
            ballot,
            handover,
            base,
            own,
            acceptors: BTreeMap::new(),
            asked: BTreeSet::new(),
            chosen: self.committed,
        });
        self.set_leader(None, ballot);
        self.ask_acceptors();
    }

    /// Asks each voter of the newest known membership, once.
    fn ask_acceptors(&mut self) {
        let me = self.config.store;
        let injected = self.config.planted_bug;
        let State::Preparing(preparation) = &mut self.state else { return };
        let membership = preparation.membership(&self.log, injected);
        let (ballot, from, handover) = (preparation.ballot, preparation.base, preparation.handover);
        let voters = membership.stores().filter(|it| membership.is_voter(*it) && *it != me);
        let unasked: Vec<StoreId> = voters.filter(|it| preparation.asked.insert(*it)).collect();
        for store in unasked {
            // Sent after this store's own promise is durable, so that the ballot is not used again
            // after a restart.
            self.ask_support(store, ballot, Body::Prepare { from, handover });
        }
    }

    /// Phase 1b: promises the ballot, and sends one chunk of accepted entries. A further request
    /// under the same ballot gets another chunk.
    pub(crate) fn on_prepare(
        &mut self,
        from: StoreId,
        ballot: Ballot,
        start: LogIndex,
        handover: Option<Ballot>,
    ) {
        if self.config.protocol != Protocol::Paxos {
            return;
        }
        let bound = self.is_bound_against(handover)
            || !self.has_what_it_accepted()
            || self.refuses_as_learner()
            || self.refuses_as_non_voter(from, handover);
        if self.is_outranked(ballot) || bound {
            self.reach_if(bound, CoverageMark::SupportRefusedWhileBound);
            self.reach_if(!bound, CoverageMark::PrepareOutranked);
            let promised = self.promised;
            return self.send_after_persist(from, promised, Body::Reject);
        }
        if self.outranks(ballot) {
            self.adopt(ballot);
        } else {
            self.note_phase_one_progress(from);
        }
        self.restart_election_timer();
        if self.has_fault(ConsensusFault::PromiseOmitsChosen) && start <= self.committed {
            let (accepted, first, last) = (Vec::new(), start, start.previous());
            let committed = self.committed;
            let body = Body::Promise { from: start, accepted, first, last, committed };
            return self.send_after_persist(from, ballot, body);
        }
        if start < self.log.first() {
            return self.send_chunk(from, ballot, start, Vec::new());
        }
        if start < self.log.first_in_memory() {
            return self.read_for_promise(from, ballot, start);
        }
        let accepted =
            self.log.slice(start, self.log.last(), self.config.append_bytes_max).to_vec();
        self.send_chunk(from, ballot, start, accepted);
    }

    pub(crate) fn on_promise(&mut self, from: StoreId, ballot: Ballot, chunk: Chunk) {
        let injected = self.has_fault(ConsensusFault::AdoptFirstChunk);
        let any = self.has_fault(ConsensusFault::CountOtherCampaigns);
        let State::Preparing(preparation) = &mut self.state else { return };
        if preparation.ballot != ballot && !any {
            return;
        }
        let none = || Acceptor { accepted: Vec::new(), complete: false };
        let acceptor = preparation.acceptors.entry(from).or_insert_with(none);
        let awaited = preparation.base.plus(acceptor.accepted.len() as u64);
        // A duplicate, or a chunk of a log that was compacted since, cannot be used.
        if acceptor.complete || chunk.start != awaited || chunk.first > chunk.start {
            self.reach_if(chunk.first > chunk.start, CoverageMark::PromiseOfCompactedLog);
            return;
        }
        let reveals = chunk.accepted.iter().any(|entry| entry.kind == EntryKind::Membership);
        acceptor.accepted.extend(chunk.accepted);
        let next = preparation.base.plus(acceptor.accepted.len() as u64);
        let complete = injected || next > chunk.last;
        acceptor.complete = complete;
        if complete {
            preparation.chosen = preparation.chosen.max(chunk.committed.min(next.previous()));
        }
        self.reach_if(reveals, CoverageMark::PromiseRevealedMembership);
        self.reach_if(!complete, CoverageMark::PromiseInChunks);
        let me = self.config.store;
        // A long log takes many chunks: a candidate that makes progress must not start again.
        self.note_phase_one_progress(me);
        if complete || reveals {
            self.ask_acceptors();
        }
        let State::Preparing(preparation) = &mut self.state else { return };
        if !complete {
            let handover = preparation.handover;
            // Starting again would take as long, so the timer restarts while chunks arrive.
            self.restart_election_timer();
            return self.send(from, ballot, Body::Prepare { from: next, handover });
        }
        self.count_promises();
    }

    pub(crate) fn count_promises(&mut self) {
        let own_is_durable = self.writer.promised_on_disk() == self.promised;
        let State::Preparing(preparation) = &self.state else { return };
        let me = self.config.store;
        let membership = if self.has_fault(ConsensusFault::PrepareInOwnMembership) {
            self.log.membership().clone()
        } else {
            preparation.membership(&self.log, self.config.planted_bug)
        };
        let won =
            quorum::has_quorum(&self.quorum_membership_of(&membership), Purpose::Elect, |store| {
                let complete =
                    preparation.acceptors.get(&store).is_some_and(|acceptor| acceptor.complete);
                complete || (store == me && own_is_durable)
            });
        if won {
            self.finish_preparation();
        }
    }

    /// Proposes the recovered entries again, all under the new ballot, before any new entry.
    fn finish_preparation(&mut self) {
        let State::Preparing(preparation) = std::mem::replace(&mut self.state, State::Follower)
        else {
            unreachable!("promises are counted while preparing")
        };
        let injected = self.config.planted_bug;
        let merged = preparation.merged(&self.log, injected);
        let merged = self.recovered_with_fault(merged, preparation.chosen);
        let held = preparation.held();
        let Preparation { ballot, base, chosen, .. } = preparation;
        let end = base.plus(merged.len() as u64);
        assert!(end > self.committed, "the recovered log has every committed entry");
        self.accept_entries(ballot, merged.into());
        if self.log.last() >= end {
            self.reach(CoverageMark::OwnLogCutByPhase1);
            self.truncate_log(end);
        }
        self.commit_to(chosen);
        self.become_leader(ballot);
        self.count_recovered_if_injected(held);
    }

    fn note_truncation(&mut self, index: LogIndex) {
        self.reach(CoverageMark::LogCut);
        let rolled_back = self.log.membership_index() >= index;
        self.reach_if(rolled_back, CoverageMark::MembershipRolledBack);
        let joint = rolled_back && self.log.membership().is_joint();
        self.reach_if(joint, CoverageMark::JointRolledBack);
    }

    /// Truncates the log from `index` on, where no entry can be chosen any more.
    pub(crate) fn truncate_log(&mut self, index: LogIndex) {
        self.note_truncation(index);
        if self.has_fault(ConsensusFault::KeepMembershipOfCutEntry) {
            self.log.truncate_without_memberships(index);
        } else {
            self.log.truncate(index);
        }
        self.writer.truncate(self.now, index);
    }

    /// Accepts an entry under `ballot`, whatever ballot it was accepted under before.
    pub(crate) fn accept_under(&mut self, ballot: Ballot, entry: Entry) {
        let known = self.log.ballot_at(entry.index);
        if known.is_some_and(|known| known >= ballot) {
            return;
        }
        if self.conflicts_with(&entry) {
            self.truncate_log(entry.index);
        }
        let again = entry.index <= self.log.last();
        self.reach_if(again, CoverageMark::AcceptedAgain);
        let entry = Entry { ballot, ..entry };
        if entry.index == self.log.last().next() {
            return self.append(vec![entry].into());
        }
        self.log.replace(entry.clone());
        self.writer.entries(self.now, vec![entry].into());
    }
}
