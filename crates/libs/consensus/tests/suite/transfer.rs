//! Property: a leadership transfer takes effect at once and loses no entry; one that fails costs no
//! more than an election timeout.

use crate::common::Cluster;
use std::time::Duration;
use synod_consensus::{Body, Instant, Message, NotTaken, Protocol, Role, StoreId};

const BOTH: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

fn is_campaign(message: &Message) -> bool {
    matches!(message.body, Body::Campaign { .. })
}

fn led_by_one(protocol: Protocol) -> Cluster {
    let mut cluster = Cluster::new(protocol, 3, None);
    cluster.elect(1, &[2, 3]);
    cluster.deliver(|_, _, _| true);
    cluster
}

fn transfer(cluster: &mut Cluster, from: u64, to: u64) -> Result<(), NotTaken> {
    let mut result = Ok(());
    cluster.act(from, |replica, now| result = replica.transfer(now, StoreId(to)));
    result
}

fn proposes(cluster: &mut Cluster, store: u64) -> Result<(), NotTaken> {
    let mut result = Ok(());
    let nothing = [(synod_consensus::Origin::default(), bytes::Bytes::new())];
    cluster.act(store, |replica, now| result = replica.propose(now, nothing).map(|_| ()));
    result
}

#[test]
fn the_target_leads_without_any_time_passing() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol);
        cluster.propose(1, "before");
        assert_eq!(transfer(&mut cluster, 1, 2), Ok(()));
        cluster.deliver(|_, _, _| true);
        assert_eq!(cluster.leader(), Some(2), "{protocol}");
        assert_eq!(cluster.replica(1).soft_state().role, Role::Follower);
        assert_eq!(cluster.committed_payloads(2), ["before"], "{protocol}");
        assert_eq!(proposes(&mut cluster, 2), Ok(()));
    }
}

#[test]
fn the_target_is_brought_up_to_date_first() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol);
        for _ in 0..3 {
            cluster.propose(1, "entry");
        }
        cluster.deliver(|from, to, _| from != 2 && to != 2);
        assert_eq!(transfer(&mut cluster, 1, 2), Ok(()));
        assert!(!cluster.pool.iter().any(|(_, _, message)| is_campaign(message)), "{protocol}");
        cluster.deliver(|_, _, _| true);
        assert_eq!(cluster.leader(), Some(2), "{protocol}");
        assert_eq!(cluster.committed_payloads(2).len(), 3, "{protocol}");
    }
}

#[test]
fn nothing_is_taken_while_leadership_is_on_its_way_and_everything_after_it_stayed() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol);
        assert_eq!(transfer(&mut cluster, 1, 2), Ok(()));
        assert_eq!(transfer(&mut cluster, 1, 2), Ok(()), "asked again");
        assert_eq!(transfer(&mut cluster, 1, 3), Err(NotTaken::Transferring));
        assert_eq!(proposes(&mut cluster, 1), Err(NotTaken::Transferring));
        // Store 2 does not answer: the transfer is given up, and store 1 leads on.
        cluster.pass(Duration::from_millis(520), |from, to, _| from != 2 && to != 2);
        assert_eq!(cluster.leader(), Some(1), "{protocol}");
        assert_eq!(cluster.replica(1).transfer_target(), None);
        assert_eq!(proposes(&mut cluster, 1), Ok(()), "{protocol}");
    }
}

#[test]
fn stepping_down_ends_a_transfer() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol);
        assert_eq!(transfer(&mut cluster, 1, 2), Ok(()));
        // Nobody hears of it: store 1 loses its quorum, and is elected again.
        cluster.pass(Duration::from_secs(2), |_, _, _| false);
        assert_eq!(cluster.replica(1).soft_state().role, Role::Canvasser, "{protocol}");
        cluster.elect(1, &[2, 3]);
        assert_eq!(proposes(&mut cluster, 1), Ok(()), "{protocol}");
    }
}

#[test]
fn only_a_leader_hands_over_and_only_to_a_voter() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol);
        assert_eq!(transfer(&mut cluster, 2, 3), Err(NotTaken::NotLeader));
        assert_eq!(transfer(&mut cluster, 1, 9), Err(NotTaken::NotVoter));
        assert_eq!(transfer(&mut cluster, 1, 1), Ok(()), "it leads already");
        assert_eq!(cluster.replica(1).transfer_target(), None);
    }
}

/// Hands over from 1 to 2, gives up, and returns the message that told store 2 to campaign.
fn given_up(protocol: Protocol) -> (Cluster, Message) {
    let mut cluster = led_by_one(protocol);
    assert_eq!(transfer(&mut cluster, 1, 2), Ok(()));
    cluster.pass(Duration::from_millis(520), |from, to, _| from != 2 && to != 2);
    let told = cluster.pool.iter().find(|(_, to, message)| *to == 2 && is_campaign(message));
    let message = told.expect("store 2 had everything").2.clone();
    cluster.pool.clear();
    (cluster, message)
}

#[test]
fn a_call_to_campaign_that_was_given_up_comes_to_nothing_once_the_log_has_grown() {
    for protocol in BOTH {
        let (mut cluster, late) = given_up(protocol);
        cluster.propose(1, "after");
        cluster.pass(Duration::from_millis(300), |_, _, _| true);
        cluster.act(2, |replica, now: Instant| replica.step(now, StoreId(1), late));
        cluster.deliver(|_, _, _| true);
        assert_eq!(cluster.leader(), Some(1), "{protocol}");
    }
}

#[test]
fn a_call_to_campaign_of_an_earlier_leader_is_refused() {
    for protocol in BOTH {
        let (mut cluster, late) = given_up(protocol);
        cluster.elect(3, &[1, 2]);
        cluster.deliver(|_, _, _| true);
        cluster.act(2, |replica, now: Instant| replica.step(now, StoreId(1), late));
        cluster.deliver(|_, _, _| true);
        assert_eq!(cluster.leader(), Some(3), "{protocol}");
    }
}
