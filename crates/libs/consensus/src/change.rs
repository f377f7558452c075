//! Membership changes: what a client can ask for, and the membership that follows.
//!
//! A change of voters, or of the sizes of quorums, goes through a joint membership. A change of
//! learners alone affects no quorum and is made at once.

use crate::membership::QuorumSizes;
use crate::{InvalidMembership, Membership, StoreId};

/// One change of a group's membership.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Change {
    /// Adds a store that receives the log and never votes.
    AddLearner(StoreId),
    /// Adds a store, or takes a learner, that becomes a voter as soon as it has caught up.
    AddVoter(StoreId),
    /// Promotes a learner that has caught up to a voter now.
    Promote(StoreId),
    /// Turns a voter into a learner.
    Demote(StoreId),
    /// Removes a store.
    Remove(StoreId),
    /// Replaces a voter by a learner that has caught up, in one step.
    Replace {
        /// The voter to remove.
        voter: StoreId,
        /// The learner to promote.
        learner: StoreId,
    },
    /// Sets the sizes of quorums; `None` for majorities. Multi-Paxos only.
    Quorums(Option<QuorumSizes>),
}

impl Change {
    /// The learner that the change promotes at once, if any: it must have caught up.
    pub(crate) fn promotes(self) -> Option<StoreId> {
        match self {
            Self::Promote(store) | Self::Replace { learner: store, .. } => Some(store),
            _ => None,
        }
    }
}

impl Membership {
    /// Returns the membership that `change` leads to: a joint one if voters or quorums change, the
    /// final one if only learners do.
    ///
    /// # Errors
    /// If this membership is joint, or if the change leads to no valid membership.
    pub fn changed(&self, change: Change) -> Result<Self, InvalidMembership> {
        if self.is_joint() {
            return Err(InvalidMembership("another change is under way"));
        }
        let mut next = self.clone();
        next.apply(change)?;
        if next.voters != self.voters {
            next.fit_quorums();
        }
        if next.voters != self.voters || next.quorums != self.quorums {
            next.outgoing.clone_from(&self.voters);
            next.outgoing_quorums = self.quorums;
        }
        next.check()?;
        Ok(next)
    }

    /// The joint membership that promotes `stores`, all of them learners, to voters.
    pub(crate) fn promoted(&self, stores: &[StoreId]) -> Self {
        let mut next = self.clone();
        for store in stores {
            next.promote(*store).expect("only learners are promoted");
        }
        next.fit_quorums();
        next.outgoing.clone_from(&self.voters);
        next.outgoing_quorums = self.quorums;
        next
    }

    /// The membership that follows this joint one: without its outgoing voters.
    #[must_use]
    pub fn left(&self) -> Self {
        let mut next = self.clone();
        next.outgoing.clear();
        next.outgoing_quorums = None;
        next
    }

    /// Whether a leader whose newest membership is `before` may have proposed this one: a joint one
    /// that starts from `before`, the one that follows a joint `before`, or one that differs in
    /// learners only.
    pub(crate) fn follows(&self, before: &Self) -> bool {
        if before.is_joint() {
            return *self == before.left();
        }
        if self.is_joint() {
            return self.outgoing == before.voters && self.outgoing_quorums == before.quorums;
        }
        self.voters == before.voters && self.quorums == before.quorums
    }

    fn apply(&mut self, change: Change) -> Result<(), InvalidMembership> {
        match change {
            Change::AddLearner(store) => self.add_learner(store)?,
            Change::AddVoter(store) => {
                if !self.learners.contains(&store) {
                    self.add_learner(store)?;
                }
                if !self.promoting.insert(store) {
                    return Err(InvalidMembership("the store becomes a voter already"));
                }
            }
            Change::Promote(store) => self.promote(store)?,
            Change::Demote(store) => {
                self.remove_voter(store)?;
                self.learners.insert(store);
            }
            Change::Remove(store) => self.remove(store)?,
            Change::Replace { voter, learner } => {
                self.promote(learner)?;
                self.remove_voter(voter)?;
            }
            Change::Quorums(sizes) => self.quorums = sizes,
        }
        Ok(())
    }

    fn add_learner(&mut self, store: StoreId) -> Result<(), InvalidMembership> {
        if self.is_voter(store) || !self.learners.insert(store) {
            return Err(InvalidMembership("the store is a member already"));
        }
        Ok(())
    }

    fn promote(&mut self, store: StoreId) -> Result<(), InvalidMembership> {
        if !self.learners.remove(&store) {
            return Err(InvalidMembership("only a learner can become a voter"));
        }
        self.promoting.remove(&store);
        self.voters.insert(store);
        Ok(())
    }

    fn remove_voter(&mut self, store: StoreId) -> Result<(), InvalidMembership> {
        if self.voters.remove(&store) {
            Ok(())
        } else {
            Err(InvalidMembership("the store is no voter"))
        }
    }

    fn remove(&mut self, store: StoreId) -> Result<(), InvalidMembership> {
        self.promoting.remove(&store);
        if self.voters.remove(&store) || self.learners.remove(&store) {
            return Ok(());
        }
        Err(InvalidMembership("the store is no member"))
    }

    /// Adapts the sizes of quorums to changed voters. Commit quorums keep their size while there
    /// are enough voters; election quorums get the smallest size that intersects all of them.
    fn fit_quorums(&mut self) {
        let Some(sizes) = &mut self.quorums else { return };
        let voters = u8::try_from(self.voters.len()).expect("MEMBERS_MAX bounds every list");
        sizes.commit = sizes.commit.min(voters);
        sizes.elect = voters + 1 - sizes.commit;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MEMBERS_MAX;

    fn store(id: u64) -> StoreId {
        StoreId(id)
    }

    fn three() -> Membership {
        Membership::of_voters([1, 2, 3].map(StoreId))
    }

    #[test]
    fn a_learner_is_added_without_a_joint_membership_and_a_voter_through_one() {
        let with_learner = three().changed(Change::AddLearner(store(4))).expect("it is new");
        assert!(!with_learner.is_joint());
        let joint = with_learner.changed(Change::Promote(store(4))).expect("it is a learner");
        assert_eq!(joint.outgoing, three().voters);
        assert_eq!(joint.left(), Membership::of_voters([1, 2, 3, 4].map(StoreId)));
    }

    #[test]
    fn what_cannot_be_is_refused() {
        let refused = |change| three().changed(change).is_err();
        assert!(refused(Change::AddLearner(store(1))));
        assert!(refused(Change::AddVoter(store(1))));
        assert!(refused(Change::Promote(store(4))), "a voter can only come from a learner");
        assert!(refused(Change::Demote(store(4))));
        assert!(refused(Change::Remove(store(4))));
        assert!(refused(Change::Replace { voter: store(1), learner: store(4) }));
        assert!(refused(Change::Quorums(Some(QuorumSizes { elect: 2, commit: 1 }))));
        assert!(refused(Change::Quorums(Some(QuorumSizes { elect: 4, commit: 1 }))));
        assert!(refused(Change::Quorums(Some(QuorumSizes { elect: 3, commit: 0 }))));
        let one = Membership::of_voters([store(1)]);
        assert!(one.changed(Change::Remove(store(1))).is_err(), "somebody must vote");
        let joint = three().changed(Change::Remove(store(3))).expect("two are left");
        assert!(joint.changed(Change::Remove(store(2))).is_err(), "one change at a time");
    }

    #[test]
    fn a_demoted_voter_counts_in_the_membership_that_is_left_and_listens_afterwards() {
        let joint = three().changed(Change::Demote(store(3))).expect("two are left");
        assert!(joint.is_voter(store(3)));
        assert!(!joint.left().is_voter(store(3)));
        assert!(joint.left().learners.contains(&store(3)));
    }

    #[test]
    fn quorums_go_on_meeting_each_other_when_voters_change() {
        let sizes = Some(QuorumSizes { elect: 3, commit: 1 });
        let joint = three().changed(Change::Quorums(sizes)).expect("three and one meet");
        assert_eq!((joint.quorums, joint.outgoing_quorums), (sizes, None));
        let smaller = joint.left().changed(Change::Remove(store(3))).expect("two are left");
        assert_eq!(smaller.quorums, Some(QuorumSizes { elect: 2, commit: 1 }));
        assert_eq!(smaller.outgoing_quorums, sizes);
    }

    #[test]
    fn no_change_makes_a_membership_longer_than_its_form_can_hold() {
        let many = |from: u64, count| (from..).map(StoreId).take(count);
        let voters = Membership::of_voters(many(1, MEMBERS_MAX));
        assert!(voters.changed(Change::AddVoter(store(100))).is_err(), "it could never vote");
        let learner = voters.changed(Change::AddLearner(store(100))).expect("it only listens");
        assert!(learner.changed(Change::Promote(store(100))).is_err());
        let mut full = Membership::of_voters(many(1, MEMBERS_MAX - 1));
        full.learners.extend(many(100, MEMBERS_MAX));
        assert_eq!(Membership::decode(&full.encode()), Ok(full.clone()));
        assert!(full.changed(Change::AddLearner(store(1000))).is_err());
        assert!(full.changed(Change::Demote(store(1))).is_err(), "it would listen, too");
        assert!(full.changed(Change::AddVoter(store(100))).is_ok());
    }

    #[test]
    fn learners_come_and_go_without_other_quorums() {
        let wide = Some(QuorumSizes { elect: 3, commit: 2 });
        let three = Membership { quorums: wide, ..three() };
        for change in [Change::AddLearner(store(4)), Change::AddVoter(store(4))] {
            let more = three.changed(change).expect("it is new");
            assert_eq!((more.is_joint(), more.quorums), (false, wide), "{change:?}");
            let fewer = more.changed(Change::Remove(store(4))).expect("it is a learner");
            assert_eq!(fewer, three);
        }
    }
}
