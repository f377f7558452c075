//! Membership changes while the group works.
//!
//! A membership is in force as soon as it is in the log, and no longer when its entry is truncated
//! or overwritten. A change of voters goes through a joint membership (Raft paper, section 6), in
//! both protocols; `docs/internals/consensus.md` says why that is safe for Multi-Paxos.
//!
//! # Invariants
//! - A leader begins a change only when its own first entry, and the membership in force, are
//!   committed.
//! - It leaves a joint membership only when that one is committed.

use crate::coverage::CoverageMark;
use crate::fault::ConsensusFault;
use crate::leader::NotTaken;
use crate::progress::{Mode, Progress};
use crate::quorum;
use crate::replica::{Replica, State};
use crate::{Change, EntryKind, LogIndex, Membership, Origin, Protocol, StoreId};
use std::borrow::Cow;

/// A learner has caught up when it lacks at most this many entries: few enough to follow within a
/// round trip or two, so that the new quorum does not wait for it, and more than a busy leader
/// appends between two replies of a learner that keeps pace.
pub const CAUGHT_UP_ENTRIES: u64 = 1024;

impl Replica {
    /// Proposes a membership change, and returns its index. The change is decided when the entry at
    /// this index is committed; the leader at that time then leaves the joint membership.
    pub fn propose_membership(
        &mut self,
        now: crate::Instant,
        origin: Origin,
        change: Change,
    ) -> Result<LogIndex, NotTaken> {
        self.advance_clock(now);
        self.not_stopped()?;
        let Some(leadership) = self.leadership() else { return Err(NotTaken::NotLeader) };
        if leadership.transfer.is_some() {
            return Err(NotTaken::Transferring);
        }
        let membership = self.log.membership();
        let joint = membership.is_joint() && !self.has_fault(ConsensusFault::ChangeDuringJoint);
        if !self.may_begin_change() || joint {
            self.reach(CoverageMark::ChangeRefusedAsPending);
            return Err(NotTaken::ChangePending);
        }
        // The membership is joint here only with that injected fault.
        let next = membership.left().changed(change).map_err(NotTaken::Invalid)?;
        self.config.protocol.admits(&next).map_err(NotTaken::Invalid)?;
        if change.promotes().is_some_and(|store| !self.has_caught_up(store)) {
            return Err(NotTaken::NotCaughtUp);
        }
        Ok(self.append_membership(origin, &next))
    }

    /// Whether no other change can be in progress. Before its own first entry is committed, a
    /// leader may not know of all changes that were begun before it.
    pub(crate) fn may_change(&self) -> bool {
        self.leadership().is_some_and(|leadership| self.committed >= leadership.noop_index)
            && self.log.membership_index() <= self.committed
    }

    /// An index up to which everything is committed, the membership in force included; `None` if this store does not lead,
    /// or another change may be in progress.
    #[must_use]
    pub fn settled_at(&self) -> Option<LogIndex> {
        self.may_change().then_some(self.committed)
    }

    /// Whether a change may begin, with regard to injected faults.
    fn may_begin_change(&self) -> bool {
        let decided = self.log.membership_index() <= self.committed;
        self.may_change()
            || self.has_fault(ConsensusFault::ChangeDuringJoint)
            || self.has_fault(ConsensusFault::ChangeBeforeOwnEntry) && decided
    }

    fn append_membership(&mut self, origin: Origin, membership: &Membership) -> LogIndex {
        let index = self.log.last().next();
        self.append_own(origin, EntryKind::Membership, membership.encode());
        let next = match self.config.protocol {
            Protocol::Raft => index,
            Protocol::Paxos => self.committed.next().max(self.log.first()),
        };
        let (me, now) = (self.config.store, self.now);
        if let State::Leader(leadership) = &mut self.state {
            for store in membership.stores().filter(|store| *store != me) {
                leadership.progress.add(store, Progress::new(next, now));
            }
        }
        self.update_simple_majority();
        index
    }

    /// Updates whether quorums can be counted without looking at the membership. Must be called
    /// when the membership or the set of followers has changed.
    pub(crate) fn update_simple_majority(&mut self) {
        let simple_majority = self.has_simple_majority();
        if let State::Leader(leadership) = &mut self.state {
            leadership.simple_majority = simple_majority;
        }
    }

    /// Whether quorums are simple majorities of this store and its followers. Then no store is
    /// about to join or to leave.
    pub(crate) fn has_simple_majority(&self) -> bool {
        let Some(leadership) = self.leadership() else { return false };
        let membership = self.log.membership();
        let voters = &membership.voters;
        let serves_voters = leadership.progress.keys().all(|store| voters.contains(store));
        membership.is_simple()
            && *self.quorum_membership_of(membership) == *membership
            && voters.contains(&self.config.store)
            && voters.len() == leadership.progress.len() + 1
            && voters.len() <= quorum::INLINE_MAX
            && serves_voters
    }

    /// Whether a learner may vote. It has the membership that names it, and so does not wait for that before it supports a
    /// candidate (`Replica::returned_after`).
    pub(crate) fn has_caught_up(&self, store: StoreId) -> bool {
        let progress = self.leadership().and_then(|leadership| leadership.progress.get(&store));
        progress.is_some_and(|progress| {
            matches!(progress.mode, Mode::Replicate { .. })
                && progress.matched >= self.log.membership_index()
                && progress.matched.plus(CAUGHT_UP_ENTRIES) >= self.log.last()
                && self.now.since(progress.heard_at) < self.config.election_timeout
        })
    }

    /// Advances a membership change: leaves a joint membership, and gives up leadership if this
    /// store is no longer a voter.
    pub(crate) fn advance_membership_change(&mut self) {
        let hasty = self.has_fault(ConsensusFault::LeaveUncommittedJoint);
        let busy = self.leadership().is_none_or(|leadership| leadership.transfer.is_some());
        if busy || !(self.may_change() || hasty) {
            return;
        }
        let membership = self.log.membership();
        if membership.is_joint() && self.has_fault(ConsensusFault::OnlyBeginnerLeavesJoint) {
            let begun = self.log.membership_index();
            if self.leadership().is_some_and(|leadership| begun < leadership.noop_index) {
                return;
            }
        }
        if membership.is_joint() {
            let left = membership.left();
            let begun = self.log.membership_index();
            let others = self.leadership().is_some_and(|it| begun < it.noop_index);
            self.reach_if(others, CoverageMark::JointLeftByAnother);
            self.append_membership(Origin::default(), &left);
        } else if !membership.is_voter(self.config.store) && self.may_change() {
            self.retire();
        }
    }

    /// Transfers leadership to the voter with most of the log. A leader that is no voter does not
    /// count itself, and leads only until another store can.
    fn retire(&mut self) {
        let Some(leadership) = self.leadership() else { return };
        let matched = |store: &StoreId| leadership.progress.get(store).map(|it| it.matched);
        let rank = |store: &StoreId| (!self.is_declined_by(*store), matched(store));
        let successor = self.log.membership().voters.iter().copied().max_by_key(rank);
        let successor = successor.expect("a membership has a voter");
        self.reach(CoverageMark::LeaderRetired);
        self.begin_transfer(successor);
    }

    /// Promotes learners that were to become voters, once they have caught up.
    pub(crate) fn promote_caught_up(&mut self) {
        let busy = self.leadership().is_none_or(|leadership| leadership.transfer.is_some());
        let membership = self.log.membership();
        if busy || membership.promoting.is_empty() || membership.is_joint() || !self.may_change() {
            return;
        }
        let promoting = membership.promoting.iter().copied();
        let ready: Vec<StoreId> = promoting.filter(|store| self.has_caught_up(*store)).collect();
        if !ready.is_empty() {
            let joint = membership.promoted(&ready);
            self.reach(CoverageMark::LearnerPromoted);
            self.append_membership(Origin::default(), &joint);
        }
    }

    /// Stops replicating to removed stores, when they know of their removal or do not answer.
    pub(crate) fn forget_removed(&mut self) {
        let left_at = self.log.membership_index();
        if left_at > self.committed {
            return;
        }
        let membership = self.log.membership();
        let (now, timeout) = (self.now, self.config.election_timeout);
        let State::Leader(leadership) = &mut self.state else { return };
        if leadership.progress.len() < membership.voters.len() + membership.learners.len() {
            // All followers are members; the usual case costs no search.
            return;
        }
        let served = leadership.progress.len();
        leadership.progress.retain(|store, progress| {
            let knows = progress.matched >= left_at && progress.sent_committed >= left_at;
            let silent = now.since(progress.heard_at) >= timeout;
            membership.is_voter(*store) || membership.learners.contains(store) || !(knows || silent)
        });
        let fewer = leadership.progress.len() < served;
        self.coverage_marks.reach_if(fewer, CoverageMark::RemovedStoreForgotten);
        self.update_simple_majority();
    }

    /// The membership in which quorums are counted: the one in force, except with injected faults.
    pub(crate) fn quorum_membership(&self) -> Cow<'_, Membership> {
        if self.has_fault(ConsensusFault::MembershipInForceOnCommit) {
            return Cow::Borrowed(self.log.membership_at(self.committed));
        }
        self.quorum_membership_of(self.log.membership())
    }

    pub(crate) fn quorum_membership_of<'a>(
        &self,
        membership: &'a Membership,
    ) -> Cow<'a, Membership> {
        let Some(bug) = self.config.planted_bug else { return Cow::Borrowed(membership) };
        let leads = matches!(self.state, State::Leader(_));
        Cow::Owned(bug.counted_membership(membership.clone(), self.config.store, leads))
    }
}
