//! Property: a store that declines leadership can stop without costing its group an election timeout.

use crate::common::Cluster;
use std::cell::Cell;
use std::time::Duration;
use synod_consensus::{
    Body, ELECTION_TIMEOUT_DEFAULT, HEARTBEAT_INTERVAL_DEFAULT, Message, NotTaken, Protocol,
    Replica, StoreId,
};

const BOTH: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

fn all(_: u64, _: u64, _: &Message) -> bool {
    true
}

fn led_by_one(protocol: Protocol) -> Cluster {
    let mut cluster = Cluster::new(protocol, 3, None);
    cluster.elect(1, &[2, 3]);
    cluster.pass(HEARTBEAT_INTERVAL_DEFAULT, all);
    cluster
}

fn decline(cluster: &mut Cluster, store: u64) {
    cluster.act(store, Replica::decline_leadership);
}

#[test]
fn the_voter_with_most_of_the_log_leads_without_any_time_passing() {
    for protocol in BOTH {
        for (ahead, behind) in [(2, 3), (3, 2)] {
            let mut cluster = led_by_one(protocol);
            cluster.propose(1, "entry");
            cluster.deliver(|_, to, _| to != behind);
            cluster.crash(behind);
            decline(&mut cluster, 1);
            // The successor needs store 1, which stops as soon as it may.
            while cluster.replica(1).is_handing_over() {
                assert!(cluster.deliver_one(all), "{protocol}");
            }
            assert_eq!(cluster.leader(), Some(ahead), "{protocol}");
            assert_eq!(cluster.committed_payloads(ahead), ["entry"], "{protocol}");
        }
    }
}

#[test]
fn a_successor_that_has_just_declined_costs_one_heartbeat_interval() {
    for protocol in BOTH {
        for (stops, stays) in [(2, 3), (3, 2)] {
            let mut cluster = led_by_one(protocol);
            decline(&mut cluster, stops);
            decline(&mut cluster, 1);
            cluster.pass(2 * HEARTBEAT_INTERVAL_DEFAULT, all);
            assert_eq!(cluster.leader(), Some(stays), "{protocol}");
        }
    }
}

#[test]
fn stores_that_all_decline_keep_their_leader() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol);
        let ballot = cluster.replica(1).promised();
        (1..=3).for_each(|store| decline(&mut cluster, store));
        cluster.pass(2 * HEARTBEAT_INTERVAL_DEFAULT, all);
        assert!((1..=3).all(|store| !cluster.replica(store).is_handing_over()), "{protocol}");
        assert_eq!(cluster.replica(1).promised(), ballot, "{protocol}");
        cluster.propose(1, "an open request");
    }
}

#[test]
fn each_voter_is_asked_once_for_each_call() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol);
        let is_campaign = |it: &Message| matches!(it.body, Body::Campaign { .. });
        decline(&mut cluster, 1);
        cluster.pass(3 * ELECTION_TIMEOUT_DEFAULT, |_, _, it| !is_campaign(it));
        assert!([2, 3].iter().all(|store| cluster.pool.iter().any(|(_, to, _)| to == store)));
        assert!(!cluster.replica(1).is_handing_over(), "{protocol}");
        cluster.pool.clear();
        cluster.propose(1, "an open request");
        decline(&mut cluster, 1);
        cluster.deliver(all);
        assert_ne!(cluster.leader(), Some(1), "{protocol}");
    }
}

#[test]
fn a_leader_refuses_a_transfer_to_a_store_that_declines_until_that_has_restarted() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol);
        let transfer = |cluster: &mut Cluster| {
            let result = Cell::new(Ok(()));
            cluster.pass(HEARTBEAT_INTERVAL_DEFAULT, all);
            cluster.act(1, |replica, now| result.set(replica.transfer(now, StoreId(2))));
            result.get()
        };
        decline(&mut cluster, 2);
        assert_eq!(transfer(&mut cluster), Err(NotTaken::NotVoter), "{protocol}");
        cluster.start(2);
        assert_eq!(transfer(&mut cluster), Ok(()), "{protocol}");
    }
}

#[test]
fn a_store_that_declines_leads_if_no_other_can_and_then_hands_over() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol);
        cluster.propose(1, "entry");
        cluster.deliver(|_, to, _| to != 3);
        cluster.crash(1);
        decline(&mut cluster, 2);
        cluster.pass(Duration::from_secs(5), all);
        assert_eq!(cluster.leader(), Some(3), "{protocol}");
        assert_eq!(cluster.committed_payloads(3), ["entry"], "{protocol}");
    }
}
