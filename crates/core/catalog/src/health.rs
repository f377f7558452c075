//! Judges whether a key space serves clients, from what the members report of their replicas.

use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::StoreId;

/// What is known of one member's replica of a key space.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplicaState {
    /// The member did not answer, or has no replica with data yet.
    Down,
    /// The member is connected, but its release cannot report.
    Connected,
    /// It runs, and reaches no leader or no majority of the voters.
    WithoutMajority,
    /// It reaches a leader and a majority of the voters.
    Working,
}

/// Whether a key space takes writes. `states` has every member, because a key space that moves still runs on its old
/// hosts; `hosts` are those that should have it.
#[must_use]
pub fn is_available(hosts: &BTreeSet<StoreId>, states: &BTreeMap<StoreId, ReplicaState>) -> bool {
    let any = |wanted| states.values().any(|state| *state == wanted);
    if any(ReplicaState::Working) || any(ReplicaState::WithoutMajority) {
        return any(ReplicaState::Working);
    }
    let connected = hosts.iter().filter(|host| states.get(host) == Some(&ReplicaState::Connected));
    connected.count() > hosts.len() / 2
}

#[cfg(test)]
mod tests {
    use super::ReplicaState::{Connected, Down, WithoutMajority, Working};
    use super::*;

    fn available(states: &[ReplicaState]) -> bool {
        let hosts = [1, 2, 3].map(StoreId).into();
        is_available(&hosts, &(1..).map(StoreId).zip(states.iter().copied()).collect())
    }

    #[test]
    fn reports_of_replicas_count_before_connections() {
        assert!(available(&[Working, WithoutMajority, Down]));
        assert!(available(&[Down, Down, Down, Working]), "it is still on its old hosts");
        assert!(!available(&[WithoutMajority, Connected, Connected]));
        assert!(available(&[Connected, Connected, Down]));
        assert!(!available(&[Connected, Down, Down, Connected]));
    }
}
