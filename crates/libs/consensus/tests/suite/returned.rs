//! Property: a store that left a group and gave up its log can return, and nothing is lost. Until it has a log again, it
//! must not help anyone to lead who lacks what it has helped to decide.

use crate::common::Cluster;
use std::time::Duration;
use synod_consensus::{
    Body, Change, ConsensusFault, Membership, Message, Origin, Protocol, Role, StoreId,
};

const BOTH: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

fn among<'a>(stores: &'a [u64]) -> impl Fn(u64, u64, &Message) -> bool + 'a {
    |from, to, _| stores.contains(&from) && stores.contains(&to)
}

/// Has store 1 change the membership. Store 2 hears nothing of it.
fn change(cluster: &mut Cluster, change: Change) {
    cluster.act(1, |replica, now| {
        replica.propose_membership(now, Origin::default(), change).expect("store 1 leads");
    });
    cluster.pass(Duration::from_millis(500), among(&[1, 3, 4]));
    assert!(!cluster.replica(1).membership().is_joint(), "{change:?}");
}

/// Stores 1 and 3 decide an entry that store 2 lacks. Store 4 takes the place of store 3, which gives up its log and
/// returns.
fn one_has_returned(protocol: Protocol, injected: Option<ConsensusFault>) -> Cluster {
    let founders = Membership::of_voters((1..=3).map(StoreId));
    let mut cluster = Cluster::with(protocol, 4, founders, injected, |_| {});
    cluster.elect(1, &[2, 3]);
    cluster.deliver(|_, _, _| true);
    cluster.propose(1, "decided by 1 and 3");
    cluster.pass(Duration::from_millis(200), among(&[1, 3]));
    change(&mut cluster, Change::AddVoter(StoreId(4)));
    change(&mut cluster, Change::Remove(StoreId(3)));
    let removed = cluster.replica(1).committed();
    cluster.leave_and_return(3, removed);
    cluster
}

/// Whether store 2 comes to lead with the help of store 3 alone: a quorum of the members that it knows.
fn an_outdated_store_leads(protocol: Protocol, injected: Option<ConsensusFault>) -> bool {
    let mut cluster = one_has_returned(protocol, injected);
    cluster.pool.clear();
    cluster.pass(Duration::from_secs(20), |from, to, message| {
        let asks =
            matches!(message.body, Body::Canvass { .. } | Body::Vote { .. } | Body::Prepare { .. });
        among(&[2, 3])(from, to, message) && (!asks || from == 2)
    });
    cluster.replica(2).soft_state().role == Role::Leader
}

#[test]
fn a_store_that_has_returned_supports_nobody_without_its_log() {
    for protocol in BOTH {
        assert!(!an_outdated_store_leads(protocol, None), "{protocol}");
        let injected = Some(ConsensusFault::SupportWithoutLog);
        assert!(an_outdated_store_leads(protocol, injected), "{protocol}");
    }
}

/// The leader remembers how much of the log store 3 had, and has to read all of it from its disk.
#[test]
fn a_store_that_returns_at_once_gets_its_log_again() {
    for protocol in BOTH {
        let founders = Membership::of_voters((1..=4).map(StoreId));
        let mut cluster =
            Cluster::with(protocol, 4, founders, None, |config| config.log_memory_bytes_max = 0);
        cluster.elect(1, &[2, 3, 4]);
        for payload in ["a", "b", "c", "d"] {
            cluster.propose(1, payload);
            cluster.pass(Duration::from_millis(100), |_, _, _| true);
        }
        cluster.act(1, |replica, now| {
            let change = Change::Remove(StoreId(3));
            replica.propose_membership(now, Origin::default(), change).expect("store 1 leads");
        });
        cluster.pass(Duration::from_millis(100), among(&[1, 2, 4]));
        let removed = cluster.replica(1).committed();
        cluster.leave_and_return(3, removed);
        cluster.act(1, |replica, now| {
            let change = Change::AddVoter(StoreId(3));
            replica.propose_membership(now, Origin::default(), change).expect("store 1 leads");
        });
        cluster.pass(Duration::from_secs(5), |_, _, _| true);
        assert!(cluster.replica(1).membership().voters.contains(&StoreId(3)), "{protocol}");
        assert_eq!(cluster.committed_payloads(3), ["a", "b", "c", "d"], "{protocol}");
    }
}

#[test]
fn a_store_that_has_returned_votes_and_leads_once_it_is_a_member_again() {
    for protocol in BOTH {
        let mut cluster = one_has_returned(protocol, None);
        change(&mut cluster, Change::AddVoter(StoreId(3)));
        assert!(cluster.replica(3).membership().voters.contains(&StoreId(3)), "{protocol}");
        cluster.crash(1);
        cluster.elect(3, &[2, 4]);
        cluster.pass(Duration::from_millis(500), |_, _, _| true);
        for store in 2..=4 {
            assert_eq!(cluster.committed_payloads(store), ["decided by 1 and 3"], "{protocol}");
        }
    }
}
