//! What is specific to Raft: a store votes only for a log that is at least as up to date as its
//! own, and truncates a log that conflicts with the leader's (Ongaro and Ousterhout, "In Search of
//! an Understandable Consensus Algorithm", 2014, section 5).

use crate::coverage::CoverageMark;
use crate::fault::ConsensusFault;
use crate::quorum::{self, Purpose};
use crate::replica::{Replica, State};
use crate::{Ballot, Body, Entry, Position, Protocol, StoreId};
use std::collections::BTreeSet;

impl Replica {
    /// Whether a log that ends at `last` holds everything that may be committed (section 5.4.1).
    pub(crate) fn is_up_to_date(&self, last: Position) -> bool {
        let own = self.log.last_position();
        if self.has_fault(ConsensusFault::LongestLogWins) {
            return last.index >= own.index;
        }
        (last.ballot.round, last.index) >= (own.ballot.round, own.index)
    }

    pub(crate) fn request_votes(&mut self, ballot: Ballot, handover: Option<Ballot>) {
        let last = self.log.last_position();
        for store in self.other_voters() {
            // Sent after this store's own vote is durable, so that the campaign is not repeated
            // after a restart.
            self.ask_support(store, ballot, Body::Vote { last, handover });
        }
        let granted = BTreeSet::new();
        self.state = State::Candidate { ballot, granted };
        self.set_leader(None, ballot);
    }

    pub(crate) fn on_vote(
        &mut self,
        from: StoreId,
        ballot: Ballot,
        last: Position,
        handover: Option<Ballot>,
    ) {
        if self.config.protocol != Protocol::Raft {
            return;
        }
        let bound = self.is_bound_against(handover)
            || !self.has_what_it_accepted()
            || self.refuses_as_learner()
            || self.refuses_as_non_voter(from, handover);
        if bound {
            self.reach(CoverageMark::SupportRefusedWhileBound);
            let promised = self.promised;
            return self.send_after_persist(from, promised, Body::VoteReply { granted: false });
        }
        if self.outranks(ballot) {
            self.adopt(ballot);
        }
        let free = self.promised == Ballot::new(ballot.round, StoreId::NONE);
        if free && self.is_up_to_date(last) {
            self.restart_election_timer();
            self.promise(ballot);
        }
        let granted = self.promised == ballot;
        self.reach_if(free && !granted, CoverageMark::SupportRefusedForLog);
        let taken = !free && !granted && self.promised.round == ballot.round;
        self.reach_if(taken, CoverageMark::VoteWasGiven);
        let answer = if granted { ballot } else { self.promised };
        self.send_after_persist(from, answer, Body::VoteReply { granted });
    }

    pub(crate) fn on_vote_reply(&mut self, from: StoreId, ballot: Ballot, granted: bool) {
        if !granted && self.outranks(ballot) {
            return self.adopt(ballot);
        }
        let any = self.has_fault(ConsensusFault::CountOtherCampaigns);
        if let State::Candidate { ballot: own, granted: votes, .. } = &mut self.state
            && granted
            && (*own == ballot || any)
        {
            votes.insert(from);
            self.count_votes();
        }
    }

    pub(crate) fn count_votes(&mut self) {
        let own_is_durable = self.writer.promised_on_disk() == self.promised;
        let State::Candidate { ballot, granted, .. } = &self.state else { return };
        let me = self.config.store;
        let won = quorum::has_quorum(&self.quorum_membership(), Purpose::Elect, |store| {
            granted.contains(&store) || (store == me && own_is_durable)
        });
        if won {
            let ballot = *ballot;
            self.become_leader(ballot);
        }
    }

    /// Appends an entry that the log lacks. An entry that conflicts with it is removed, with
    /// everything after it.
    pub(crate) fn append_or_truncate(&mut self, entry: Entry) {
        match self.log.ballot_at(entry.index) {
            Some(ballot) if ballot == entry.ballot => return,
            Some(_) => {
                self.truncate_log(entry.index);
            }
            None => {}
        }
        self.append(vec![entry].into());
    }
}
