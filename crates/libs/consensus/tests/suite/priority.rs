//! Property: the store with the highest priority leads when it can, and priorities never keep a
//! group from having a leader.

use crate::common::Cluster;
use std::time::Duration;
use synod_consensus::{Config, Membership, Protocol, StoreId};

const BOTH: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

/// Store 3 should lead, store 1 rather not.
fn ranked(protocol: Protocol) -> Cluster {
    let rank = |config: &mut Config| config.priority = [0, 4, 8][config.store.0 as usize - 1];
    Cluster::with(protocol, 3, Membership::of_voters((1..=3).map(StoreId)), None, rank)
}

#[test]
fn the_best_store_is_elected_first() {
    for protocol in BOTH {
        let mut cluster = ranked(protocol);
        cluster.pass(Duration::from_secs(2), |_, _, _| true);
        assert_eq!(cluster.leader(), Some(3), "{protocol}");
    }
}

#[test]
fn the_worst_store_is_elected_when_a_better_one_cannot_be() {
    for protocol in BOTH {
        let mut cluster = ranked(protocol);
        cluster.crash(3);
        // Store 2 hears of nobody's support, and store 1 does.
        cluster.pass(Duration::from_secs(6), |_, to, message| {
            to != 2 || !matches!(message.body, synod_consensus::Body::CanvassReply { .. })
        });
        assert_eq!(cluster.leader(), Some(1), "{protocol}");
    }
}

#[test]
fn a_leader_hands_over_to_a_better_store_after_a_while_and_not_before() {
    for protocol in BOTH {
        let mut cluster = ranked(protocol);
        cluster.elect(1, &[2, 3]);
        cluster.pass(Duration::from_secs(4), |_, _, _| true);
        assert_eq!(cluster.leader(), Some(1), "{protocol}");
        cluster.pass(Duration::from_secs(2), |_, _, _| true);
        assert_eq!(cluster.leader(), Some(3), "{protocol}");
        cluster.pass(Duration::from_secs(20), |_, _, _| true);
        assert_eq!(cluster.leader(), Some(3), "{protocol}: and that is all");
    }
}

#[test]
fn a_leader_does_not_hand_over_to_a_better_store_that_does_not_answer() {
    for protocol in BOTH {
        let mut cluster = ranked(protocol);
        cluster.elect(2, &[1, 3]);
        cluster.pass(Duration::from_millis(500), |_, _, _| true);
        cluster.crash(3);
        for _ in 0..200 {
            cluster.pass(Duration::from_millis(50), |_, _, _| true);
            assert_eq!(cluster.leader(), Some(2), "{protocol}");
            assert_eq!(cluster.replica(2).transfer_target(), None, "{protocol}");
        }
    }
}

#[test]
fn a_better_store_that_always_fails_costs_little() {
    for protocol in BOTH {
        let mut cluster = ranked(protocol);
        cluster.elect(2, &[1, 3]);
        let mut transferring = 0;
        for _ in 0..2000 {
            // Store 3 is heard, and hears everything but the call.
            cluster.pass(Duration::from_millis(10), |_, _, message| {
                !matches!(message.body, synod_consensus::Body::Campaign { .. })
            });
            transferring += u32::from(cluster.replica(2).transfer_target().is_some());
            assert_eq!(cluster.leader(), Some(2), "{protocol}");
        }
        assert!((1..=200).contains(&transferring), "{protocol}: {transferring} of 2000");
    }
}
