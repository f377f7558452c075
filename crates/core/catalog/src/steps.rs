//! Decides the next step of one group's membership towards the members that it should have.

use crate::REPLICAS;
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::{Change, Membership, StoreId};

/// How a store should take part in a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WantedMember {
    /// Without a vote.
    pub is_learner: bool,
    /// Whether there is a node with this id already.
    pub has_joined: bool,
}

/// The next step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// The group has the wanted members.
    Settled,
    /// A change is in progress, or the next one would leave too few voters that can be reached.
    Wait,
    /// The group's leader changes its membership.
    Change(Change),
}

/// Whether the voters without `removed` would have a quorum among the reachable ones.
pub fn keeps_quorum(
    voters: &BTreeSet<StoreId>,
    removed: StoreId,
    reachable: &impl Fn(StoreId) -> bool,
) -> bool {
    let left = || voters.iter().filter(|store| **store != removed);
    left().filter(|store| reachable(**store)).count() > left().count() / 2
}

/// Whether a group that is on a few members can do without `removed`: as many voters must work as it should have. So a move
/// waits while one is down, but not a member that leaves the cluster. `members` are those of the cluster, and `hosts` counts
/// those that should have the group.
pub fn keeps_copies(
    members: &BTreeSet<StoreId>,
    hosts: usize,
    voters: &BTreeSet<StoreId>,
    removed: StoreId,
    reachable: &impl Fn(StoreId) -> bool,
) -> bool {
    let gives_up = members.contains(&removed) && voters.contains(&removed) && reachable(removed);
    let left = voters.iter().filter(|store| **store != removed && reachable(**store)).count();
    !gives_up || left >= hosts.max(REPLICAS).min(members.len())
}

/// Returns the next step. `reachable` has the stores that the group's leader reaches, itself
/// included; `needed` those that must stay for now, although they are not wanted.
pub fn next_step(
    wanted: &BTreeMap<StoreId, WantedMember>,
    membership: &Membership,
    reachable: &impl Fn(StoreId) -> bool,
    needed: &impl Fn(StoreId) -> bool,
) -> Step {
    if membership.is_joint() {
        return Step::Wait;
    }
    let is_wanted = |store: &StoreId| wanted.contains_key(store);
    let members = membership.learners.iter().chain(&membership.voters).copied();
    let unwanted: Vec<StoreId> = members.filter(|store| !is_wanted(store)).collect();
    let votes = |(store, member): (&StoreId, &WantedMember)| {
        !member.is_learner && member.has_joined && reachable(*store)
    };
    let copies = wanted.iter().filter(|wanted| votes(*wanted)).count();
    // A voter that works goes after the one that takes its place has come: entries keep their copies.
    let has_successor = |store| !reachable(store) || membership.voters.len() > copies;
    let may_go = |store: &StoreId| {
        let is_safe = !membership.voters.contains(store)
            || keeps_quorum(&membership.voters, *store, reachable) && has_successor(*store);
        is_safe && !needed(*store)
    };
    if let Some(store) = unwanted.iter().copied().find(may_go) {
        return Step::Change(Change::Remove(store));
    }
    for (store, member) in wanted.iter().filter(|(_, member)| member.has_joined) {
        let follows = membership.learners.contains(store);
        if membership.voters.contains(store) || membership.promoting.contains(store) {
            continue;
        }
        if !member.is_learner {
            return Step::Change(Change::AddVoter(*store));
        }
        if !follows {
            return Step::Change(Change::AddLearner(*store));
        }
    }
    let is_settled = unwanted.is_empty() && membership.promoting.is_empty();
    if is_settled { Step::Settled } else { Step::Wait }
}

/// Whether learners of the cluster vote in a group that is on a few `hosts`. Not beside the cluster's only voter: that
/// cluster works without its learners, and so must its key spaces. `members` are those of the cluster.
#[must_use]
pub fn learners_vote(members: &BTreeMap<StoreId, WantedMember>, hosts: &BTreeSet<StoreId>) -> bool {
    let mut voters = members.iter().filter(|(_, member)| member.has_joined && !member.is_learner);
    !matches!((voters.next(), voters.next()), (Some((only, _)), None) if hosts.contains(only))
}

/// The change that takes a vote which a host should not have, in a group that [`next_step`] has settled.
#[must_use]
pub fn next_demotion(
    wanted: &BTreeMap<StoreId, WantedMember>,
    membership: &Membership,
) -> Option<Change> {
    let is_learner = |store: &&StoreId| wanted.get(store).is_some_and(|member| member.is_learner);
    membership.voters.iter().find(is_learner).copied().map(Change::Demote)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use synod_random::SplitMix64;

    fn want(members: &BTreeMap<u64, (bool, bool)>) -> BTreeMap<StoreId, WantedMember> {
        let member = |(store, (is_learner, has_joined)): (&u64, &(bool, bool))| {
            (StoreId(*store), WantedMember { is_learner: *is_learner, has_joined: *has_joined })
        };
        members.iter().map(member).collect()
    }

    /// Carries out a change as a group does whose learners catch up at once.
    fn carry_out(membership: &Membership, change: Change) -> Membership {
        let mut next = membership.changed(change).unwrap().left();
        for store in std::mem::take(&mut next.promoting) {
            next = next.changed(Change::Promote(store)).unwrap().left();
        }
        next
    }

    #[test]
    fn a_key_space_does_not_depend_on_the_learners_of_a_single_voter() {
        let hosts = |ids: &[u64]| ids.iter().copied().map(StoreId).collect();
        let (voter, learner, expected) = ((false, true), (true, true), (false, false));
        let alone = want(&[(1, voter), (2, learner), (3, learner), (4, expected)].into());
        assert!(!learners_vote(&alone, &hosts(&[1, 2])));
        assert!(learners_vote(&alone, &hosts(&[2, 3])), "a group needs voters");
        let two = want(&[(1, voter), (2, learner), (3, voter)].into());
        assert!(learners_vote(&two, &hosts(&[1, 2, 3])));
        let both = Membership::of_voters(hosts(&[1, 2]));
        let change = next_demotion(&alone, &both).unwrap();
        assert_eq!(change, Change::Demote(StoreId(2)));
        assert_eq!(next_demotion(&alone, &carry_out(&both, change)), None);
    }

    proptest! {
        #[test]
        fn every_group_gets_the_wanted_members_without_losing_a_quorum(
            voters in prop::collection::btree_set(1u64..12, 1..8),
            wanted in prop::collection::btree_map(1u64..12, (any::<bool>(), any::<bool>()), 1..8),
            down in prop::collection::btree_set(1u64..12, 0..4),
        ) {
            let reachable = |store: StoreId| !down.contains(&store.0);
            let mut membership = Membership::of_voters(voters.iter().copied().map(StoreId));
            let wanted = want(&wanted);
            for _ in 0..64 {
                let change = match next_step(&wanted, &membership, &reachable, &|_| false) {
                    Step::Change(change) => change,
                    Step::Wait => {
                        let reached = membership.voters.iter().filter(|it| reachable(**it)).count();
                        prop_assert!(
                            reached < membership.voters.len()
                                || membership.voters.iter().all(|it| !wanted.contains_key(it)),
                            "it waits although every voter is reached: {:?}", membership
                        );
                        return Ok(());
                    }
                    Step::Settled => {
                        let members: BTreeSet<_> = membership.stores().collect();
                        let joined = wanted.iter().filter(|(_, it)| it.has_joined);
                        let joined: BTreeSet<_> = joined.map(|(store, _)| *store).collect();
                        prop_assert!(members.is_superset(&joined));
                        prop_assert!(members.iter().all(|it| wanted.contains_key(it)));
                        return Ok(());
                    }
                };
                if let Change::Remove(store) = change && membership.voters.contains(&store) {
                    let left = membership.voters.iter().filter(|it| **it != store);
                    let (count, reached) = (left.clone().count(), left.filter(|it| reachable(**it)).count());
                    prop_assert!(reached > count / 2, "{membership:?} without {store}");
                    let votes = |(store, it): &(&StoreId, &WantedMember)| {
                        !it.is_learner && it.has_joined && reachable(**store)
                    };
                    let copies = wanted.iter().filter(votes).count().min(voters.len());
                    prop_assert!(count >= copies || !reachable(store), "{membership:?} without {store}");
                }
                membership = carry_out(&membership, change);
            }
            prop_assert!(false, "it never settles: {:?}", membership);
        }
    }

    #[test]
    fn a_move_waits_while_a_copy_is_missing() {
        let stores = |ids: &[u64]| ids.iter().copied().map(StoreId).collect();
        let members = stores(&[1, 2, 3, 4]);
        let keeps = |voters: &[u64], down: u64, removed: u64| {
            keeps_copies(&members, 3, &stores(voters), StoreId(removed), &|it| it != StoreId(down))
        };
        assert!(keeps(&[1, 2, 3, 4], 0, 4));
        assert!(!keeps(&[1, 2, 3, 4], 1, 4), "2 and 3 are two copies");
        assert!(!keeps(&[1, 2, 4], 0, 4), "there is no other host yet");
        assert!(keeps(&[1, 2, 3, 4], 4, 4), "it has no copy that anyone could use");
        assert!(keeps(&[1, 2], 0, 4), "it follows without a vote");
        assert!(keeps(&[1, 2, 5], 0, 5), "it leaves the cluster");
        let six = stores(&[1, 2, 3, 4, 5, 6]);
        let keeps = |hosts| keeps_copies(&six, hosts, &six, StoreId(6), &|it| it != StoreId(1));
        assert!(keeps(3) && !keeps(5), "four others work");
    }

    #[test]
    fn nothing_begins_while_a_change_is_in_progress() {
        let voters = Membership::of_voters([StoreId(1), StoreId(2)]);
        let joint = voters.changed(Change::Remove(StoreId(2))).unwrap();
        let wanted = want(&BTreeMap::from([(1, (false, true)), (3, (false, true))]));
        assert_eq!(next_step(&wanted, &joint, &|_| true, &|_| false), Step::Wait);
        let next = next_step(&wanted, &joint.left(), &|_| true, &|_| false);
        assert_eq!(next, Step::Change(Change::AddVoter(StoreId(3))));
    }

    #[test]
    fn a_member_that_cannot_go_yet_keeps_no_other_one() {
        let voters = Membership::of_voters([1, 2, 3].map(StoreId));
        let wanted = want(&BTreeMap::from([(1, (false, true))]));
        let step = next_step(&wanted, &voters, &|store| store != StoreId(3), &|_| false);
        assert_eq!(step, Step::Change(Change::Remove(StoreId(3))), "without 2, there is no quorum");
    }

    #[test]
    fn a_removed_member_stays_where_it_is_needed() {
        let voters = Membership::of_voters([1, 2, 3].map(StoreId));
        let wanted = want(&BTreeMap::from([(1, (false, true)), (2, (false, true))]));
        let step = |needed: bool| next_step(&wanted, &voters, &|_| true, &|_| needed);
        assert_eq!(step(true), Step::Wait);
        assert_eq!(step(false), Step::Change(Change::Remove(StoreId(3))));
    }
    /// Brings three groups to the wanted members, in a random order of steps. A leader stays until it
    /// is removed, and can step only while it is in group 0, where it reads what is wanted. Returns
    /// whether every group got there.
    fn reaches_everywhere(seed: u64, leaves_group_0_last: bool) -> bool {
        let mut random = SplitMix64::new(seed);
        let wanted: BTreeMap<u64, (bool, bool)> = (3..7).map(|id| (id, (false, true))).collect();
        let wanted_ids: BTreeSet<StoreId> = wanted.keys().copied().map(StoreId).collect();
        let wanted = want(&wanted);
        let mut groups = vec![Membership::of_voters((1..6).map(StoreId)); 3];
        let mut leaders: Vec<StoreId> = (0..3).map(|_| StoreId(1 + random.below(5))).collect();
        for _ in 0..500 {
            let group = random.below(3) as usize;
            if !groups[group].voters.contains(&leaders[group]) {
                let voters: Vec<StoreId> = groups[group].voters.iter().copied().collect();
                leaders[group] = voters[random.below(voters.len() as u64) as usize];
            }
            if !groups[0].voters.contains(&leaders[group]) {
                continue;
            }
            let elsewhere =
                |store: StoreId| groups[1..].iter().any(|it| it.voters.contains(&store));
            let needed = |store| leaves_group_0_last && group == 0 && elsewhere(store);
            if let Step::Change(change) = next_step(&wanted, &groups[group], &|_| true, &needed) {
                groups[group] = carry_out(&groups[group], change);
            }
        }
        groups.iter().all(|group| group.voters == wanted_ids)
    }

    #[test]
    fn every_group_gets_there_only_if_members_leave_group_0_last() {
        assert!((0..200).all(|seed| reaches_everywhere(seed, true)));
        assert!(!(0..200).all(|seed| reaches_everywhere(seed, false)), "the rule is needed");
    }
}
