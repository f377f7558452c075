//! Decides which members Metadata lists as brokers.

use crate::limits::FORMER_COORDINATOR_LISTED;
use std::collections::HashMap;
use synod_access::GroupRoute;
use synod_consensus::StoreId;
use tokio::time::Instant;

/// The term of the service group, and the coordinator in it.
type Coordination = (u64, Option<StoreId>);

/// What a node remembers between two looks at the service group.
#[derive(Default)]
pub(crate) struct Listing {
    /// When each member was last reached, or else first known.
    reached: HashMap<StoreId, Instant>,
    /// The last one, and when it was last seen to change or to lack its coordinator.
    coordination: Option<(Coordination, Instant)>,
}

impl Listing {
    /// The members that can be reached, and those that may have coordinated a moment ago: a node that has just started, or
    /// has missed a term, cannot tell which. A node that reaches no majority returns all, because clients forget brokers that are
    /// not listed, and would not find the others.
    pub(crate) fn members(
        &mut self,
        route: &GroupRoute,
        current: Coordination,
        now: Instant,
    ) -> Vec<StoreId> {
        let is_reached = |store: &StoreId| route.reachable.contains(store);
        let reached = |it: &StoreId| {
            (*it, self.reached.get(it).copied().filter(|_| !is_reached(it)).unwrap_or(now))
        };
        self.reached = route.hosts.iter().map(reached).collect();
        let is_unchanged =
            |known: &Coordination| *known == current && current.1.as_ref().is_some_and(is_reached);
        let changed =
            self.coordination.filter(|(known, _)| is_unchanged(known)).map_or(now, |(_, at)| at);
        self.coordination = Some((current, changed));
        let is_cut_off = 2 * route.reachable.len() <= route.hosts.len();
        let is_listed = |it: &StoreId| {
            is_cut_off
                || is_reached(it)
                || now - changed.min(self.reached[it]) < FORMER_COORDINATOR_LISTED
        };
        route.hosts.iter().copied().filter(is_listed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// For each look at a second, with a term and its coordinator: whether member 3 is reached, and whether it is listed.
    fn check(looks: &[(u64, u64, u64, bool, bool)]) {
        let (mut listing, began, hosts) =
            (Listing::default(), Instant::now(), [1, 2, 3].map(StoreId));
        for &(second, term, coordinator, is_reached, is_listed) in looks {
            let reachable = hosts[..2 + usize::from(is_reached)].to_vec();
            let route = GroupRoute { hosts: hosts.to_vec(), reachable, ..GroupRoute::default() };
            let listed = listing.members(
                &route,
                (term, Some(StoreId(coordinator))),
                began + Duration::from_secs(second),
            );
            assert_eq!(listed.contains(&hosts[2]), is_listed, "at {second} s");
        }
    }

    #[test]
    fn a_failed_member_stays_for_a_while_if_it_may_have_coordinated() {
        check(&[
            (0, 1, 3, true, true),
            (20, 1, 3, true, true),
            (21, 1, 3, false, true),
            (22, 2, 1, false, true),
            (31, 2, 1, false, false),
        ]);
        // It may have led term 2.
        check(&[(0, 1, 1, true, true), (20, 1, 1, true, true), (22, 3, 1, false, true)]);
        // This node has just started.
        check(&[(0, 2, 1, false, true), (11, 2, 1, false, false)]);
    }

    #[test]
    fn any_other_leaves_at_once_and_for_good() {
        check(&[
            (0, 1, 1, true, true),
            (20, 1, 1, true, true),
            (21, 1, 1, false, false),
            (40, 2, 2, false, false),
        ]);
    }
}
