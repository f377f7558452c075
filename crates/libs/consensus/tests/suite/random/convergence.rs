//! Checks that a group converges once there are neither faults nor requests.

use super::World;
use synod_consensus::{Replica, StoreId};

impl World {
    /// How much is decided.
    pub(crate) fn decided(&self) -> u64 {
        self.checker.decided().0
    }

    /// What is still missing until the group is at rest: one leader, which votes in a membership
    /// that is not on its way to another, and all members with its log, committed.
    pub(crate) fn missing_convergence(&self) -> Option<String> {
        let Some(leader) = self.leader() else { return Some("nobody leads".to_string()) };
        let replica = |store: u64| self.stores[store as usize - 1].replica.as_ref();
        let leader = replica(leader).expect("a leader runs");
        let membership = leader.membership();
        if membership.is_joint() || !membership.promoting.is_empty() {
            return Some("a change of membership does not end".to_string());
        }
        if !membership.is_voter(leader.config().store) {
            return Some("the leader does not belong".to_string());
        }
        let ends = |it: &Replica| {
            let state = it.soft_state();
            (it.last_index(), it.committed(), state.leader, state.ballot)
        };
        let alike = |store: &StoreId| replica(store.0).is_some_and(|it| ends(it) == ends(leader));
        let behind = membership.stores().find(|store| !alike(store));
        let open = leader.committed() != leader.last_index();
        let open = open.then(|| "the leader's log is not committed".to_string());
        behind.map(|store| format!("{store} has not caught up")).or(open)
    }
}
