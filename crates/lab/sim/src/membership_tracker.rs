//! Tracks the memberships of a group over all stores.
//!
//! # Invariants
//! - `in_force` is the last membership that any leader has committed.
//! - `undecided` holds every other membership that is, or was, in some log behind it.
//! - All quorums are counted in one of these memberships.

use crate::core::Core;
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::{Entry, EntryKind, LogIndex, Membership, QuorumSizes, StoreId};
use synod_group::Consensus;

/// The memberships of a group.
#[derive(Clone, Debug, Default)]
pub struct MembershipTracker {
    in_force: Membership,
    in_force_at: LogIndex,
    undecided: BTreeMap<LogIndex, Vec<Membership>>,
}

impl MembershipTracker {
    /// Creates the tracker of a group that was just bootstrapped.
    #[must_use]
    pub fn bootstrapped(in_force: Membership) -> Self {
        Self { in_force, ..Self::default() }
    }

    /// Returns the last committed membership.
    #[must_use]
    pub fn in_force(&self) -> &Membership {
        &self.in_force
    }

    /// Records that a store writes an entry to its log.
    pub fn written(&mut self, entry: &Entry) {
        let Some(membership) = membership_in(entry) else { return };
        if entry.index > self.in_force_at {
            let at = self.undecided.entry(entry.index).or_default();
            if !at.contains(&membership) {
                at.push(membership);
            }
        }
    }

    /// Records that a leader committed an entry.
    pub fn committed(&mut self, entry: &Entry) {
        if let Some(membership) = membership_in(entry)
            && entry.index > self.in_force_at
        {
            self.in_force = membership;
            self.in_force_at = entry.index;
            self.undecided.retain(|at, _| *at > entry.index);
        }
    }

    /// Returns every membership that is or may come into force.
    pub fn candidates(&self) -> impl Iterator<Item = &Membership> {
        std::iter::once(&self.in_force).chain(self.undecided.values().flatten())
    }

    /// Returns whether the group keeps its quorums without `gone`, whichever of these memberships
    /// comes into force.
    #[must_use]
    pub fn survives_without(&self, gone: &BTreeSet<StoreId>) -> bool {
        self.candidates().all(|it| can_do_without(it, gone) && can_do_without(&promoted(it), gone))
    }
}

/// Returns the membership after all pending promotions. The size of commit quorums stays, and that
/// of election quorums grows so that the two intersect.
pub(crate) fn promoted(membership: &Membership) -> Membership {
    let mut next = membership.clone();
    next.voters.extend(&membership.promoting);
    if let Some(sizes) = &mut next.quorums {
        let voters = u8::try_from(next.voters.len()).expect("a membership is small");
        sizes.elect = sizes.elect.max((voters + 1).saturating_sub(sizes.commit));
    }
    next
}

/// Returns the membership that an entry contains, if any.
#[must_use]
pub(crate) fn membership_in(entry: &Entry) -> Option<Membership> {
    let is_one = entry.kind == EntryKind::Membership;
    is_one.then(|| Membership::decode(&entry.payload).expect("replicas propose what can be read"))
}

/// Returns the memberships in force in a replica's log from `from` on: the one in force at that
/// position, and all later ones.
#[must_use]
pub(crate) fn memberships_from(replica: &Core, from: LogIndex) -> Vec<Membership> {
    let later = (from.0..=replica.last_index().0).map(LogIndex);
    let later = later.filter_map(|index| replica.entry(index).and_then(membership_in));
    membership_at(replica, from.previous()).into_iter().chain(later).collect()
}

/// Returns the membership in force at a position of a replica's log; `None` if it was compacted.
fn membership_at(replica: &Core, index: LogIndex) -> Option<Membership> {
    // Entries that have left memory are applied, and the log knows their memberships.
    let first = replica.first_in_memory();
    let below = (first.0..=index.0).rev().map(LogIndex);
    let mut below = below.filter_map(|index| replica.entry(index).and_then(membership_in));
    below.next().or_else(|| replica.snapshot_meta(first.previous()).map(|meta| meta.membership))
}

/// The purpose of a quorum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    /// To elect a leader.
    Elect,
    /// To commit an entry.
    Commit,
}

/// Returns whether the stores for which `agrees` returns true are a quorum, in both halves of a
/// joint membership. Implemented independently of the core, in order to detect errors there.
pub(crate) fn is_quorum(
    membership: &Membership,
    purpose: Purpose,
    agrees: impl Fn(StoreId) -> bool,
) -> bool {
    let enough = |half: &BTreeSet<StoreId>, sizes: Option<QuorumSizes>| {
        let agree = half.iter().filter(|store| agrees(**store)).count();
        match (sizes, purpose) {
            _ if half.is_empty() => true,
            (None, _) => 2 * agree > half.len(),
            (Some(sizes), Purpose::Elect) => agree >= usize::from(sizes.elect),
            (Some(sizes), Purpose::Commit) => agree >= usize::from(sizes.commit),
        }
    };
    enough(&membership.voters, membership.quorums)
        && enough(&membership.outgoing, membership.outgoing_quorums)
}

/// Returns whether the other stores can elect a leader and commit.
#[must_use]
pub(crate) fn can_do_without(membership: &Membership, gone: &BTreeSet<StoreId>) -> bool {
    let left = |store: StoreId| !gone.contains(&store);
    [Purpose::Elect, Purpose::Commit].into_iter().all(|it| is_quorum(membership, it, left))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stores(ids: &[u64]) -> BTreeSet<StoreId> {
        ids.iter().copied().map(StoreId).collect()
    }

    #[test]
    fn both_halves_of_a_joint_membership_count() {
        let membership = Membership {
            outgoing: stores(&[1, 2, 3]),
            ..Membership::of_voters([3, 4, 5].map(StoreId))
        };
        let agrees = |ids: &[u64]| {
            let agree = stores(ids);
            is_quorum(&membership, Purpose::Commit, |store| agree.contains(&store))
        };
        assert!(agrees(&[2, 3, 4]) && agrees(&[1, 2, 4, 5]));
        assert!(!agrees(&[1, 2, 3]) && !agrees(&[3, 4, 5]));
    }

    #[test]
    fn sizes_of_quorums_say_how_many_may_be_gone() {
        let sizes = |elect, commit| Some(QuorumSizes { elect, commit });
        let mut membership = Membership::of_voters((1..=4).map(StoreId));
        assert!(can_do_without(&membership, &stores(&[1])));
        assert!(!can_do_without(&membership, &stores(&[1, 2])));
        membership.quorums = sizes(4, 1);
        assert!(!can_do_without(&membership, &stores(&[1])), "all must elect");
        membership.quorums = sizes(2, 3);
        assert!(can_do_without(&membership, &stores(&[1])));
    }

    #[test]
    fn a_group_survives_only_what_every_membership_under_way_survives() {
        let mut membership_tracker =
            MembershipTracker::bootstrapped(Membership::of_voters((1..=5).map(StoreId)));
        let gone = stores(&[1, 2]);
        assert!(membership_tracker.survives_without(&gone));
        let joint = Membership {
            outgoing: stores(&[1, 2, 3, 4, 5]),
            ..Membership::of_voters((1..=4).map(StoreId))
        };
        let entry = Entry {
            index: LogIndex(7),
            ballot: synod_consensus::Ballot::ZERO,
            origin: synod_consensus::Origin::default(),
            kind: EntryKind::Membership,
            payload: joint.encode(),
        };
        membership_tracker.written(&entry);
        assert!(!membership_tracker.survives_without(&gone), "two of four is no majority");
    }
}
