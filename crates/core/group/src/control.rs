//! Operator requests: leadership transfers and membership changes.
//!
//! Only the leader takes these requests; other stores refuse them, and the operator asks the
//! leader. While a transfer is under way, forwarded proposals are held here until the next leader
//! is known.
//!
//! # Invariants
//!
//! Every request gets exactly one outcome. "Refused" is reported only if the request has had no
//! effect and will have none.

use crate::limits::{HELD_BYTES_MAX, TRANSFERS_MAX};
use crate::{
    Consensus, ControlRefused, ForwardedProposal, Group, Outcome, RefusedReason, RequestId,
    UnknownReason,
};
use std::collections::VecDeque;
use synod_consensus::{Ballot, Change, Instant, NotTaken, Role, SoftState, StoreId};

/// A requested leadership transfer.
#[derive(Clone, Debug)]
struct LeadershipTransfer {
    request: RequestId,
    /// `None` for a hand-over, in which the replica chooses.
    to: Option<StoreId>,
    deadline: Instant,
    /// The ballot of the leader that hands over.
    ballot: Ballot,
}

/// The leadership transfers under way, and the proposals that wait for them to end.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeadershipTransfers {
    under_way: Vec<LeadershipTransfer>,
    held: VecDeque<ForwardedBatch>,
    held_bytes: usize,
}

/// Proposals that another store forwarded.
#[derive(Clone, Debug)]
pub(crate) struct ForwardedBatch {
    pub(crate) from: StoreId,
    pub(crate) ballot: Ballot,
    pub(crate) incarnation: u64,
    pub(crate) proposals: Vec<ForwardedProposal>,
}

impl ForwardedBatch {
    fn weight_bytes(&self) -> usize {
        self.proposals
            .iter()
            .map(|it| it.payload.len() + synod_consensus::ENTRY_OVERHEAD_BYTES)
            .sum()
    }
}

impl LeadershipTransfers {
    /// Holds proposals until the transfer ends. Returns them if too many bytes are held already.
    pub(crate) fn hold(&mut self, held: ForwardedBatch) -> Result<(), ForwardedBatch> {
        if self.held_bytes >= HELD_BYTES_MAX {
            return Err(held);
        }
        self.held_bytes += held.weight_bytes();
        self.held.push_back(held);
        Ok(())
    }

    fn release(&mut self) -> VecDeque<ForwardedBatch> {
        self.held_bytes = 0;
        std::mem::take(&mut self.held)
    }

    pub(crate) fn next_deadline(&self) -> Instant {
        self.under_way.iter().map(|it| it.deadline).fold(Instant::NEVER, Instant::min)
    }

    /// Ends every transfer for which `ended` returns an outcome.
    fn end(
        &mut self,
        outcomes: &mut Vec<(RequestId, Outcome)>,
        ended: impl Fn(&LeadershipTransfer) -> Option<Outcome>,
    ) {
        self.under_way.retain(|transfer| {
            let outcome = ended(transfer);
            outcomes.extend(outcome.map(|outcome| (transfer.request, outcome)));
            outcome.is_none()
        });
    }

    pub(crate) fn expire(&mut self, now: Instant, outcomes: &mut Vec<(RequestId, Outcome)>) {
        let late = Outcome::Unknown(UnknownReason::TimedOut);
        self.end(outcomes, |it| (it.deadline <= now).then_some(late));
    }

    pub(crate) fn stop(&mut self, outcomes: &mut Vec<(RequestId, Outcome)>) {
        self.end(outcomes, |_| Some(Outcome::Unknown(UnknownReason::Stopped)));
        self.release();
    }
}

/// Maps the replica's reason for refusing an operator's request.
pub(crate) fn refused_because(not_taken: NotTaken) -> RefusedReason {
    match not_taken {
        NotTaken::NotLeader => RefusedReason::LeaderChanged,
        NotTaken::Overloaded => RefusedReason::Overloaded,
        NotTaken::Stopped => RefusedReason::Stopped,
        NotTaken::Transferring => RefusedReason::Control(ControlRefused::Transferring),
        NotTaken::ChangePending => RefusedReason::Control(ControlRefused::ChangePending),
        NotTaken::NotCaughtUp => RefusedReason::Control(ControlRefused::NotCaughtUp),
        NotTaken::Invalid(why) => RefusedReason::Control(ControlRefused::Invalid(why)),
        NotTaken::NotVoter => RefusedReason::Control(ControlRefused::NotVoter),
    }
}

impl<C: Consensus> Group<C> {
    pub(crate) fn accept_transfer(&mut self, request: RequestId, to: StoreId, deadline: Instant) {
        if self.transfers.under_way.len() >= TRANSFERS_MAX {
            return self.refuse(request, RefusedReason::Overloaded);
        }
        if self.is_leader() && self.damage_of(to) > self.damage_of(self.config.consensus.store) {
            return self.refuse(request, RefusedReason::Control(ControlRefused::NotCaughtUp));
        }
        if let Err(not_taken) = self.replica.transfer(self.now, to) {
            return self.refuse(request, refused_because(not_taken));
        }
        if to == self.config.consensus.store {
            return self.effects.outcomes.push((request, Outcome::Done));
        }
        self.await_transfer(request, Some(to), deadline);
    }

    pub(crate) fn accept_hand_over(&mut self, request: RequestId, deadline: Instant) {
        if self.stopped.is_some() {
            return self.effects.outcomes.push((request, Outcome::Done));
        }
        self.replica.decline_leadership(self.now);
        if self.transfers.under_way.len() >= TRANSFERS_MAX {
            return self.refuse(request, RefusedReason::Overloaded);
        }
        self.await_transfer(request, None, deadline);
    }

    fn await_transfer(&mut self, request: RequestId, to: Option<StoreId>, deadline: Instant) {
        let ballot = self.replica.soft_state().ballot;
        self.transfers.under_way.push(LeadershipTransfer { request, to, deadline, ballot });
    }

    pub(crate) fn accept_change(&mut self, request: RequestId, change: Change, deadline: Instant) {
        let origin = self.proposals.next_origin();
        match self.replica.propose_membership(self.now, origin, change) {
            Ok(index) => {
                let ballot = self.replica.soft_state().ballot;
                self.proposals.changes(request, deadline, ballot, index);
            }
            Err(not_taken) => self.refuse(request, refused_because(not_taken)),
        }
    }

    /// Returns whether proposals must wait for a leadership transfer.
    pub(crate) fn is_transferring(&self) -> bool {
        self.replica.transfer_target().is_some()
    }

    /// Reports the outcomes of transfers, and proposes what was held if none is under way.
    pub(crate) fn follow_transfers(&mut self) {
        let state = self.replica.soft_state();
        let target = self.replica.transfer_target();
        let ended = |it: &LeadershipTransfer| match it.to {
            Some(to) => transfer_outcome(to, it.ballot, state, target),
            None => (!self.replica.is_handing_over()).then_some(Outcome::Done),
        };
        self.transfers.end(&mut self.effects.outcomes, ended);
        if target.is_none() {
            for held in self.transfers.release() {
                self.propose_forwarded(held);
            }
        }
    }
}

/// Returns the outcome of a transfer to `to` that began under `ballot`, if it is known. `state`
/// names the current leader, `target` the store that this one is handing over to.
fn transfer_outcome(
    to: StoreId,
    ballot: Ballot,
    state: SoftState,
    target: Option<StoreId>,
) -> Option<Outcome> {
    if state.ballot > ballot && state.leader.is_some() {
        let arrived = state.leader == Some(to);
        let elsewhere = Outcome::Refused(RefusedReason::LeaderChanged);
        return Some(if arrived { Outcome::Done } else { elsewhere });
    }
    // The transfer was given up, but a message to the target may still be under way.
    let stays = state.role == Role::Leader && target != Some(to);
    stays.then_some(Outcome::Unknown(UnknownReason::TimedOut))
}
