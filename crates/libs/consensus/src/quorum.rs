//! Quorum arithmetic: what a quorum of a membership, joint or not, agrees on.
//!
//! Every decision in a joint membership needs a quorum of both halves. The tests compare this
//! module with a reference model that counts stores one by one, for every group of up to seven
//! stores.

use crate::membership::QuorumSizes;
use crate::{Membership, StoreId};
use std::collections::BTreeSet;

/// What a quorum is for. With majorities both kinds are the same; other sizes are chosen such that
/// every quorum of one kind intersects every quorum of the other.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    /// Supports a new leader: votes, promises, pre-votes.
    Elect,
    /// Decides what a new leader must learn of, or what keeps it from being elected: acceptances,
    /// confirmations, leases.
    Commit,
}

/// Up to this many stores are counted without an allocation: every group in practice.
pub(crate) const INLINE_MAX: usize = 9;

type Half<'a> = (&'a BTreeSet<StoreId>, Option<QuorumSizes>);

fn halves(membership: &Membership) -> [Half<'_>; 2] {
    [(&membership.voters, membership.quorums), (&membership.outgoing, membership.outgoing_quorums)]
}

/// Number of stores of `half` that are a quorum; zero if it is empty.
fn needed((half, sizes): Half<'_>, purpose: Purpose) -> usize {
    match (sizes, purpose) {
        _ if half.is_empty() => 0,
        (None, _) => half.len() / 2 + 1,
        (Some(sizes), Purpose::Elect) => usize::from(sizes.elect),
        (Some(sizes), Purpose::Commit) => usize::from(sizes.commit),
    }
}

/// Whether the stores for which `agrees` holds are a quorum.
pub(crate) fn has_quorum(
    membership: &Membership,
    purpose: Purpose,
    agrees: impl Fn(StoreId) -> bool,
) -> bool {
    halves(membership).into_iter().all(|half| {
        let votes = half.0.iter().filter(|store| agrees(**store)).count();
        votes >= needed(half, purpose)
    })
}

/// The highest value that a commit quorum has reached, where each store has reached `of(store)`.
pub(crate) fn reached_by_quorum(membership: &Membership, of: impl Fn(StoreId) -> u64) -> u64 {
    let reached = |half: Half<'_>| {
        if half.0.is_empty() {
            return u64::MAX;
        }
        let (mut few, mut many) = ([0; INLINE_MAX], Vec::new());
        let values = match few.get_mut(..half.0.len()) {
            Some(few) => few,
            None => {
                many.resize(half.0.len(), 0);
                &mut many[..]
            }
        };
        values.iter_mut().zip(half.0).for_each(|(value, store)| *value = of(*store));
        values.sort_unstable();
        // With values in ascending order, k of n have reached the one at n - k.
        let at = values.len() - needed(half, Purpose::Commit);
        values.get(at).copied().unwrap_or(u64::MAX)
    };
    halves(membership).into_iter().map(reached).min().expect("there are two halves")
}

/// Like [`reached_by_quorum`], where `own` and `others` are the values of all voters, at most
/// [`INLINE_MAX`], and a majority of them is a quorum.
pub(crate) fn reached_by_majority(own: u64, others: impl Iterator<Item = u64>) -> u64 {
    let mut others = others;
    match (others.next(), others.next(), others.next()) {
        // The usual group of three: the middle value.
        (Some(one), Some(two), None) => own.min(one).max(own.max(one).min(two)),
        (one, two, three) => middle(own, [one, two, three].into_iter().flatten().chain(others)),
    }
}

/// The value that a majority of `own` and `others` has reached; at most [`INLINE_MAX`] values.
fn middle(own: u64, others: impl Iterator<Item = u64>) -> u64 {
    let (mut few, mut count) = ([own; INLINE_MAX], 1);
    for value in others {
        few[count] = value;
        count += 1;
    }
    few[..count].sort_unstable();
    few[(count - 1) / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reference model: tries every value, and counts the stores that have reached it.
    fn model(membership: &Membership, purpose: Purpose, values: &[u64]) -> u64 {
        let of = |store: StoreId| values[store.0 as usize - 1];
        let enough = |half: &BTreeSet<StoreId>, sizes: Option<QuorumSizes>, value: u64| {
            let count = half.iter().filter(|store| of(**store) >= value).count();
            match sizes {
                _ if half.is_empty() => true,
                None => 2 * count > half.len(),
                Some(sizes) if purpose == Purpose::Elect => count >= sizes.elect as usize,
                Some(sizes) => count >= sizes.commit as usize,
            }
        };
        (0..=3)
            .rev()
            .find(|value| {
                enough(&membership.voters, membership.quorums, *value)
                    && enough(&membership.outgoing, membership.outgoing_quorums, *value)
            })
            .expect("everyone has reached zero")
    }

    fn agrees_with_model(membership: &Membership, values: &[u64]) {
        let of = |store: StoreId| values[store.0 as usize - 1];
        let committed = model(membership, Purpose::Commit, values);
        assert_eq!(reached_by_quorum(membership, of), committed, "{membership:?} at {values:?}");
        for purpose in [Purpose::Elect, Purpose::Commit] {
            assert_eq!(
                has_quorum(membership, purpose, |store| of(store) >= 1),
                model(membership, purpose, values) >= 1,
                "{membership:?} at {values:?} to {purpose:?}"
            );
        }
    }

    fn subset(mask: u64, stores: u64) -> BTreeSet<StoreId> {
        (1..=stores).filter(|store| mask >> (store - 1) & 1 == 1).map(StoreId).collect()
    }

    fn every_assignment(stores: u64, levels: u64, check: &mut impl FnMut(&[u64])) {
        for code in 0..levels.pow(stores as u32) {
            let values: Vec<u64> =
                (0..stores).map(|digit| code / levels.pow(digit as u32) % levels).collect();
            check(&values);
        }
    }

    /// Majorities, and every pair of sizes that intersect.
    fn every_size(voters: usize) -> Vec<Option<QuorumSizes>> {
        let sizes = |elect: u8, commit: u8| QuorumSizes { elect, commit };
        let all = (1..=voters as u8)
            .flat_map(|elect| (1..=voters as u8).map(move |commit| sizes(elect, commit)));
        let meet = all.filter(|it| usize::from(it.elect) + usize::from(it.commit) > voters);
        std::iter::once(None).chain(meet.map(Some)).collect()
    }

    #[test]
    fn simple_quorums_agree_with_the_model_for_up_to_seven_stores() {
        for stores in 1..=7 {
            let membership = Membership::of_voters((1..=stores).map(StoreId));
            every_assignment(stores, 4, &mut |values| agrees_with_model(&membership, values));
        }
    }

    #[test]
    fn majorities_counted_without_a_membership_agree_with_the_model_for_up_to_seven_stores() {
        for stores in 1..=7 {
            let membership = Membership::of_voters((1..=stores).map(StoreId));
            every_assignment(stores, 4, &mut |values| {
                let reached = reached_by_majority(values[0], values[1..].iter().copied());
                assert_eq!(reached, model(&membership, Purpose::Commit, values));
            });
        }
    }

    #[test]
    fn joint_quorums_agree_with_the_model_for_every_pair_of_halves_of_five() {
        for voters in 1..32 {
            for outgoing in 0..32 {
                let membership = Membership {
                    voters: subset(voters, 5),
                    outgoing: subset(outgoing, 5),
                    ..Membership::default()
                };
                every_assignment(5, 3, &mut |values| agrees_with_model(&membership, values));
            }
        }
    }

    #[test]
    fn quorums_of_every_size_agree_with_the_model_for_every_pair_of_halves_of_four() {
        for (voters, outgoing) in (1..16).flat_map(|voters| (0..16).map(move |it| (voters, it))) {
            let halves = Membership {
                voters: subset(voters, 4),
                outgoing: subset(outgoing, 4),
                ..Membership::default()
            };
            for quorums in every_size(halves.voters.len()) {
                for outgoing_quorums in every_size(halves.outgoing.len()) {
                    let membership = Membership { quorums, outgoing_quorums, ..halves.clone() };
                    assert_eq!(membership.check(), Ok(()));
                    every_assignment(4, 2, &mut |values| agrees_with_model(&membership, values));
                }
            }
        }
    }

    #[test]
    fn every_quorum_that_elects_meets_every_quorum_that_commits() {
        for stores in 1..=5u64 {
            for quorums in every_size(stores as usize) {
                let mut membership = Membership::of_voters((1..=stores).map(StoreId));
                membership.quorums = quorums;
                let is_quorum = |mask: u64, purpose| {
                    has_quorum(&membership, purpose, |store| mask >> (store.0 - 1) & 1 == 1)
                };
                for (elects, commits) in (0..1u64 << stores)
                    .flat_map(|elects| (0..1u64 << stores).map(move |commits| (elects, commits)))
                {
                    let both =
                        is_quorum(elects, Purpose::Elect) && is_quorum(commits, Purpose::Commit);
                    assert!(!both || elects & commits != 0, "{membership:?}");
                }
            }
        }
    }
}
