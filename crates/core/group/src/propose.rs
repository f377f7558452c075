//! Passes proposals to the leader, on this store or another.

use crate::control::{ForwardedBatch, refused_because};
use crate::leader_term::Verdict;
use crate::limits::FORWARD_BYTES_MAX;
use crate::{
    Consensus, ForwardedProposal, Group, GroupFault, GroupMessage, Proposal, RefusedReason,
};
use bytes::Bytes;
use synod_consensus::{Ballot, NotTaken, Origin, StoreId};

impl<C: Consensus> Group<C> {
    pub(crate) fn accept_proposals(&mut self, proposals: Vec<Proposal>) {
        for proposal in proposals {
            if self.stopped.is_some() {
                self.refuse(proposal.request, RefusedReason::Stopped);
            } else if self.is_paused() {
                self.refuse(proposal.request, RefusedReason::NoLeader);
            } else {
                self.proposals.accept(proposal, &mut self.effects.outcomes);
            }
        }
    }

    /// Passes all waiting proposals to the leader. Without a leader they keep waiting.
    pub(crate) fn submit_proposals(&mut self) {
        if !self.proposals.has_waiting() {
            return;
        }
        // A process that wakes from a pause may get here before its next tick.
        self.proposals.expire(self.now, &mut self.effects.outcomes);
        let leads_in = self.is_leader().then(|| self.replica.soft_state().ballot.round);
        self.proposals.refuse_other_rounds(leads_in, &mut self.effects.outcomes);
        if !self.proposals.has_waiting() {
            return;
        }
        if self.is_leader() {
            // During a leadership transfer no store can take them, so they wait.
            if !self.is_transferring() {
                self.propose_own();
            }
        } else if let Some(leader) = self.leader_elsewhere()
            && self.refused_by != Some(self.replica.soft_state().ballot)
        {
            self.forward(leader);
        }
    }

    fn propose_own(&mut self) {
        let waiting = self.proposals.take_waiting();
        let ballot = self.replica.soft_state().ballot;
        let sequences: Vec<u64> = waiting.iter().map(|(sequence, _)| *sequence).collect();
        let payloads: Vec<(Origin, Bytes)> = waiting
            .into_iter()
            .map(|(sequence, payload)| (self.proposals.origin(sequence), payload))
            .collect();
        match self.replica.propose(self.now, payloads) {
            Ok(first) => self.proposals.appended(ballot, first, sequences.into_iter()),
            Err(not_taken) => self.refuse_own(&sequences, not_taken),
        }
    }

    fn refuse_own(&mut self, sequences: &[u64], not_taken: NotTaken) {
        let reason = refused_because(not_taken);
        for sequence in sequences {
            self.proposals.refuse(*sequence, reason, &mut self.effects.outcomes);
        }
    }

    fn forward(&mut self, leader: StoreId) {
        let ballot = self.replica.soft_state().ballot;
        let waiting = self.proposals.take_waiting();
        self.proposals.forwarded(ballot, &waiting);
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (sequence, payload) in waiting {
            if bytes + payload.len() > FORWARD_BYTES_MAX && !batch.is_empty() {
                self.send_forward(leader, ballot, std::mem::take(&mut batch));
                bytes = 0;
            }
            bytes += payload.len();
            batch.push(ForwardedProposal { sequence, payload });
        }
        self.send_forward(leader, ballot, batch);
    }

    fn send_forward(&mut self, leader: StoreId, ballot: Ballot, proposals: Vec<ForwardedProposal>) {
        let incarnation = self.config.incarnation;
        self.send(leader, GroupMessage::Propose { ballot, incarnation, proposals });
    }

    /// Takes proposals of another store, each at most once and only if addressed to this leader's
    /// ballot. Reports a proposal as not taken only if that is certain.
    pub(crate) fn take_forwarded(
        &mut self,
        from: StoreId,
        ballot: Ballot,
        incarnation: u64,
        proposals: Vec<ForwardedProposal>,
    ) {
        let injected = self.config.injected_fault == Some(GroupFault::TakeForwardedTwice);
        let fresh = |it: &ForwardedProposal| {
            injected
                || self.leader_term.check(ballot, from, incarnation, it.sequence) == Verdict::New
        };
        let fresh: Vec<ForwardedProposal> = proposals.into_iter().filter(fresh).collect();
        if fresh.is_empty() {
            return;
        }
        let held = ForwardedBatch { from, ballot, incarnation, proposals: fresh };
        if !self.is_transferring() {
            return self.propose_forwarded(held);
        }
        if let Err(held) = self.transfers.hold(held) {
            self.reply_not_taken(&held, NotTaken::Overloaded);
        }
    }

    /// Proposes what another store forwarded, or reports that it was not taken.
    pub(crate) fn propose_forwarded(&mut self, forwarded: ForwardedBatch) {
        let ForwardedBatch { from, ballot, incarnation, .. } = forwarded;
        let leads = self.is_leader() && self.replica.soft_state().ballot == ballot;
        let taken = if leads {
            let origin = |sequence| Origin { store: from, incarnation, sequence };
            let entries =
                forwarded.proposals.iter().map(|it| (origin(it.sequence), it.payload.clone()));
            self.replica.propose(self.now, entries).map(|_| ())
        } else {
            Err(NotTaken::NotLeader)
        };
        match taken {
            Ok(()) => self.deferral.awaited_by(from, self.replica.last_index()),
            Err(why) => self.reply_not_taken(&forwarded, why),
        }
    }

    fn reply_not_taken(&mut self, forwarded: &ForwardedBatch, why: NotTaken) {
        let ForwardedBatch { from, ballot, incarnation, .. } = *forwarded;
        let sequences = forwarded.proposals.iter().map(|it| it.sequence).collect();
        let overloaded = why == NotTaken::Overloaded;
        self.send(
            from,
            GroupMessage::ProposeRefused { ballot, incarnation, sequences, overloaded },
        );
    }

    pub(crate) fn forward_refused(
        &mut self,
        ballot: Ballot,
        incarnation: u64,
        sequences: &[u64],
        overloaded: bool,
    ) {
        if incarnation != self.config.incarnation {
            return;
        }
        if overloaded {
            self.proposals.overloaded(ballot, sequences, &mut self.effects.outcomes);
        } else {
            self.refused_by = Some(ballot);
            self.proposals.not_taken(ballot, sequences);
        }
    }
}
