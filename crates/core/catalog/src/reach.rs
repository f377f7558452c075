//! Judges whether a member can be reached, by what all members say.
//!
//! One member alone cannot tell a failed member from a failed link. A member that only the leader of group 0 still reaches cannot
//! serve groups that others lead. One that only this leader does not reach still works, and needs no replacement.

use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::StoreId;

/// Which members do not reach which others, as each of them says of itself.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Reach(BTreeMap<StoreId, BTreeSet<StoreId>>);

impl Reach {
    /// Takes note of what a member says. Members that say nothing do not count.
    pub fn report(&mut self, member: StoreId, unreached: BTreeSet<StoreId>) {
        self.0.insert(member, unreached);
    }

    /// Whether most members reach `store`. `reaches` says whether this one does, which counts like any other, and decides between
    /// equal numbers.
    #[must_use]
    pub fn is_reached(&self, own: StoreId, store: StoreId, reaches: bool) -> bool {
        let others = self.0.iter().filter(|(member, _)| **member != own && **member != store);
        let votes = others.map(|(_, unreached)| if unreached.contains(&store) { -1 } else { 1 });
        let sum = votes.sum::<i32>() + if reaches { 1 } else { -1 };
        if sum == 0 { reaches } else { sum > 0 }
    }

    fn misses(&self, member: StoreId, other: StoreId) -> bool {
        self.0.get(&member).is_some_and(|unreached| unreached.contains(&other))
    }

    /// How many of `members` have lost their link to `store`, according to the reports of both ends. A member that has
    /// crashed does not count, because it never reported the loss.
    #[must_use]
    pub fn cut_links(&self, store: StoreId, members: &BTreeSet<StoreId>) -> usize {
        let is_cut = |other: &&StoreId| self.misses(store, **other) && self.misses(**other, store);
        members.iter().filter(is_cut).count()
    }

    /// Like [`Reach::cut_links`], but the word of one end suffices; `None` if `store` says nothing.
    #[must_use]
    pub fn doubtful_links(&self, store: StoreId, members: &BTreeSet<StoreId>) -> Option<usize> {
        let living = members.iter().filter(|member| self.0.contains_key(member));
        let is_doubtful =
            |other: &&StoreId| self.misses(store, **other) || self.misses(**other, store);
        self.0.contains_key(&store).then(|| living.filter(is_doubtful).count())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reach(reports: &[(u64, &[u64])]) -> Reach {
        let mut reach = Reach::default();
        for (member, unreached) in reports {
            reach.report(StoreId(*member), unreached.iter().copied().map(StoreId).collect());
        }
        reach
    }

    fn is_reached(reports: &[(u64, &[u64])], reaches: bool) -> bool {
        reach(reports).is_reached(StoreId(1), StoreId(9), reaches)
    }

    #[test]
    fn most_members_decide() {
        assert!(is_reached(&[(2, &[]), (3, &[])], false), "only this one lacks the way");
        assert!(!is_reached(&[(2, &[9]), (3, &[9])], true), "only this one has a way");
        assert!(!is_reached(&[(2, &[9]), (3, &[]), (4, &[9])], false));
    }

    #[test]
    fn a_link_is_cut_only_if_both_ends_say_so() {
        let members = (1..=3).map(StoreId).collect();
        let links = |reach: &Reach, store| {
            let store = StoreId(store);
            (reach.cut_links(store, &members), reach.doubtful_links(store, &members))
        };
        let cut = reach(&[(1, &[2]), (2, &[1]), (3, &[])]);
        assert_eq!([links(&cut, 1), links(&cut, 3)], [(1, Some(1)), (0, Some(0))]);
        let just_died = reach(&[(1, &[2]), (2, &[]), (3, &[])]);
        assert_eq!(links(&just_died, 1), (0, Some(1)));
        let dead = reach(&[(1, &[2]), (3, &[2])]);
        assert_eq!([links(&dead, 1), links(&dead, 2)], [(0, Some(0)), (0, None)]);
    }

    #[test]
    fn without_others_this_one_decides() {
        for reaches in [true, false] {
            assert_eq!(is_reached(&[], reaches), reaches);
            assert_eq!(is_reached(&[(2, if reaches { &[9] } else { &[] })], reaches), reaches);
            // What the member says of others, or this one said before, does not count.
            assert_eq!(is_reached(&[(9, &[1, 2]), (1, &[9])], reaches), reaches);
        }
    }
}
