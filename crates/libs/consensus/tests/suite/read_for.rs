//! Property: a store that forwards a read of its own to the leader thereby confirms this read, if
//! the two stores are a quorum, and confirms nothing else.

use crate::common::Cluster;
use std::time::Duration;
use synod_consensus::{
    Ballot, Body, ConsensusFault, Effects, Membership, Protocol, ReadId, ReadOutcome, StoreId,
};

const BOTH: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];
const LOCAL: ReadId = ReadId(1);
const FORWARDED: ReadId = ReadId(2);

fn voters(count: u64) -> Membership {
    Membership::of_voters((1..=count).map(StoreId))
}

/// Store 1 leads; everything that it has to say has been heard.
fn led(
    protocol: Protocol,
    initial_membership: Membership,
    injected: Option<ConsensusFault>,
) -> Cluster {
    let stores = initial_membership.stores().count() as u64;
    let mut cluster = Cluster::with(protocol, stores, initial_membership, injected, |_| {});
    cluster.elect(1, &[2, 3]);
    cluster.deliver(|_, _, _| true);
    cluster
}

/// A read of store 1's own comes, and then one that `asker` asked for before: which are confirmed at
/// once, when nobody has answered yet.
fn confirmed(cluster: &Cluster, asker: u64, ballot: Ballot) -> Vec<ReadId> {
    let mut leader = cluster.replica(1).clone();
    let mut effects = Effects::default();
    leader.read(cluster.now(), LOCAL).expect("it leads");
    leader.take_effects(&mut effects);
    leader.read_for(cluster.now(), FORWARDED, StoreId(asker), ballot).expect("it leads");
    leader.take_effects(&mut effects);
    let ready = effects.reads.iter().map(|outcome| match outcome {
        ReadOutcome::Ready { id, index } => {
            assert_eq!(*index, cluster.replica(1).committed());
            *id
        }
        ReadOutcome::Failed { id } => panic!("{id:?} failed"),
    });
    ready.collect()
}

#[test]
fn of_three_the_asker_confirms_its_own_read_and_no_other() {
    for protocol in BOTH {
        let cluster = led(protocol, voters(3), None);
        let ballot = cluster.replica(1).soft_state().ballot;
        assert_eq!(cluster.replica(2).soft_state().ballot, ballot, "that is what it would name");
        assert_eq!(confirmed(&cluster, 2, ballot), [FORWARDED], "{protocol}");
        let injected = led(protocol, voters(3), Some(ConsensusFault::AskerConfirmsAll));
        let ballot = injected.replica(1).soft_state().ballot;
        assert_eq!(confirmed(&injected, 2, ballot), [LOCAL, FORWARDED], "{protocol}");
    }
}

#[test]
fn others_are_asked_where_the_two_are_no_quorum() {
    for protocol in BOTH {
        let five = led(protocol, voters(5), None);
        let ballot = five.replica(1).soft_state().ballot;
        assert_eq!(confirmed(&five, 2, ballot), [], "{protocol}, of five");
        let with_learner = Membership { learners: [StoreId(4)].into(), ..voters(3) };
        let four = led(protocol, with_learner, None);
        let ballot = four.replica(1).soft_state().ballot;
        assert_eq!(confirmed(&four, 4, ballot), [], "{protocol}, a learner");
        assert_eq!(confirmed(&four, 3, ballot), [FORWARDED], "{protocol}, a voter beside it");
    }
}

#[test]
fn who_follows_another_leadership_confirms_nothing() {
    for protocol in BOTH {
        let cluster = led(protocol, voters(3), None);
        let ballot = cluster.replica(1).soft_state().ballot;
        let later = Ballot::new(ballot.round + 1, ballot.store);
        assert_eq!(confirmed(&cluster, 2, later), [], "{protocol}");
    }
}

#[test]
fn nothing_is_confirmed_before_the_leaders_own_first_entry_is_committed() {
    for protocol in BOTH {
        let mut cluster = Cluster::new(protocol, 3, None);
        cluster.elect(1, &[2]);
        let ballot = cluster.replica(1).soft_state().ballot;
        assert_eq!(confirmed(&cluster, 2, ballot), [], "{protocol}");
        cluster.pass(Duration::from_millis(300), |_, _, message| {
            !matches!(message.body, Body::HeartbeatReply { .. })
        });
        assert_eq!(confirmed(&cluster, 2, ballot), [FORWARDED], "{protocol}");
    }
}
