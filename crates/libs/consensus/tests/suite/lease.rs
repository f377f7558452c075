//! Property: while a leader may answer reads by its lease no other store leads, whatever is lost,
//! late or transferred; and a lease ends when it must.

use crate::common::Cluster;
use std::time::Duration;
use synod_consensus::{
    Body, Config, ConsensusFault, Effects, LeaseOptions, Membership, Message, Protocol, ReadId,
    ReadOutcome, Role, StoreId,
};

const BOTH: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

fn with_leases(config: &mut Config) {
    config.lease = Some(LeaseOptions { drift_ppm: 200 });
}

fn led_by_one(protocol: Protocol, injected: Option<ConsensusFault>) -> Cluster {
    let initial_membership = Membership::of_voters((1..=3).map(StoreId));
    let mut cluster = Cluster::with(protocol, 3, initial_membership, injected, with_leases);
    cluster.elect(1, &[2, 3]);
    cluster.pass(Duration::from_millis(300), |_, _, _| true);
    cluster
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn is_heartbeat_reply(message: &Message) -> bool {
    matches!(message.body, Body::HeartbeatReply { .. })
}

fn leads(cluster: &Cluster, store: u64) -> bool {
    cluster.replica(store).soft_state().role == Role::Leader
}

/// Whether the leader's read is answered without anything being sent.
fn reads_at_once(cluster: &mut Cluster, store: u64) -> bool {
    let mut replica = cluster.replica(store).clone();
    replica.take_effects(&mut Effects::default());
    replica.read_by_lease(cluster.now(), ReadId(1)).expect("it leads");
    let mut effects = Effects::default();
    replica.take_effects(&mut effects);
    assert_eq!(effects.reads.is_empty(), !effects.messages.is_empty(), "a round, or an answer");
    matches!(effects.reads[..], [ReadOutcome::Ready { id: ReadId(1), .. }])
}

#[test]
fn a_leader_that_is_heard_reads_at_once_and_one_that_is_not_asks() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, None);
        assert!(reads_at_once(&mut cluster, 1), "{protocol}");
        cluster.pass(millis(380), |_, _, _| false);
        assert!(reads_at_once(&mut cluster, 1), "{protocol}: the last heartbeat is that young");
        cluster.pass(millis(130), |_, _, _| false);
        if leads(&cluster, 1) {
            assert!(!reads_at_once(&mut cluster, 1), "{protocol}: followers are free again");
        }
    }
}

#[test]
fn nobody_reads_at_once_without_leases() {
    for protocol in BOTH {
        let mut cluster = Cluster::new(protocol, 3, None);
        cluster.elect(1, &[2, 3]);
        cluster.pass(millis(300), |_, _, _| true);
        assert!(!reads_at_once(&mut cluster, 1), "{protocol}");
    }
}

#[test]
fn a_leader_has_no_lease_before_its_own_first_entry_is_committed() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, None);
        cluster.elect(2, &[1, 3]);
        cluster.pass(millis(200), |_, _, message| {
            matches!(message.body, Body::Heartbeat { .. }) || is_heartbeat_reply(message)
        });
        assert!(leads(&cluster, 2));
        assert!(!cluster.replica(2).has_lease(cluster.now()), "{protocol}");
        cluster.pass(millis(200), |_, _, _| true);
        assert!(cluster.replica(2).has_lease(cluster.now()), "{protocol}");
    }
}

#[test]
fn a_lease_is_off_while_leadership_is_handed_over_and_does_not_come_back() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, None);
        cluster.act(1, |replica, now| replica.transfer(now, StoreId(2)).expect("it leads"));
        assert!(!cluster.replica(1).has_lease(cluster.now()), "{protocol}");
        cluster.pass(millis(600), |from, to, _| from != 2 && to != 2);
        assert!(leads(&cluster, 1), "{protocol}: given up");
        assert!(!cluster.replica(1).has_lease(cluster.now()), "{protocol}: 2 may campaign yet");
        cluster.elect(3, &[1, 2]);
        cluster.pass(millis(300), |_, _, _| true);
        assert!(cluster.replica(3).has_lease(cluster.now()), "{protocol}: another leadership");
    }
}

/// Runs until store 2 or 3 leads or `time` has passed; whether anybody led beside a lease.
fn somebody_leads_beside_the_lease(
    cluster: &mut Cluster,
    time: Duration,
    wanted: impl Fn(u64, u64, &Message) -> bool,
) -> bool {
    let mut seen = false;
    for _ in 0..time.as_millis() / 10 {
        cluster.pass(millis(10), &wanted);
        let other = leads(cluster, 2) || leads(cluster, 3);
        seen |= other && cluster.replica(1).has_lease(cluster.now());
    }
    assert!(leads(cluster, 2) || leads(cluster, 3), "another was elected in the end");
    seen
}

/// Followers answer the last heartbeat that they get; the answer is on its way for so long that
/// they have begun to look for another leader when it comes.
///
/// When election timers run out depends on how many were drawn before: on `warm_up`.
fn answers_come_late(protocol: Protocol, injected: Option<ConsensusFault>, warm_up: u64) -> bool {
    let mut cluster = led_by_one(protocol, injected);
    cluster.pass(millis(warm_up * 100), |_, _, _| true);
    cluster.pass(millis(100), |from, _, _| from == 1);
    // From here on nothing reaches the followers from store 1; 250 ms later it has their answers.
    let apart = |from: u64, to: u64, _: &Message| from != 1 && to != 1;
    cluster.pool.retain(|(from, _, _)| *from != 1);
    cluster.pass(millis(250), apart);
    cluster.deliver(|_, to, message| to == 1 && is_heartbeat_reply(message));
    somebody_leads_beside_the_lease(&mut cluster, millis(1500), apart)
}

#[test]
fn a_lease_counts_from_when_the_heartbeat_was_sent() {
    for protocol in BOTH {
        assert!((0..20).all(|warm_up| !answers_come_late(protocol, None, warm_up)), "{protocol}");
        let bug = Some(ConsensusFault::LeaseFromReceipt);
        let shows = (0..20).any(|warm_up| answers_come_late(protocol, bug, warm_up));
        assert!(shows, "{protocol}: the bug must show");
    }
}

/// A request for support is asked for while store 3 is free, and comes when it is bound again.
///
/// `None` if the request came when store 1 had given up already.
fn asked_before_bound(
    protocol: Protocol,
    injected: Option<ConsensusFault>,
    warm_up: u64,
) -> Option<bool> {
    let mut cluster = led_by_one(protocol, injected);
    cluster.pass(millis(warm_up * 100), |_, _, _| true);
    let campaign =
        |message: &Message| matches!(message.body, Body::Vote { .. } | Body::Prepare { .. });
    // The followers hear nothing; their last answers come to store 1 slowly, so it leads on.
    cluster.pass(millis(100), |from, _, _| from == 1);
    let mut waited = 0;
    while !cluster.pool.iter().any(|(_, _, message)| campaign(message)) {
        assert!(waited < 1200, "somebody campaigns");
        waited += 10;
        cluster.pass(millis(10), |from, to, message| {
            from != 1 && to != 1 && !campaign(message) || {
                waited == 300 && to == 1 && is_heartbeat_reply(message)
            }
        });
    }
    if !leads(&cluster, 1) {
        return None;
    }
    let at = cluster.pool.iter().find(|(_, _, message)| campaign(message)).expect("it is there");
    let (candidate, voter) = (at.0, at.1);
    let voter = if voter == 1 { 5 - candidate } else { voter };
    // A fresh heartbeat reaches the voter, and its answer store 1: a lease.
    cluster.pass(millis(110), |_, _, _| false);
    let newest = cluster.pool.iter().rposition(|(from, to, message)| {
        (*from, *to) == (1, voter) && matches!(message.body, Body::Heartbeat { .. })
    });
    let (_, _, heartbeat) = cluster.pool.remove(newest.expect("store 1 is alive"));
    cluster.act(voter, |replica, now| replica.step(now, StoreId(1), heartbeat));
    cluster.deliver(|from, to, message| (from, to) == (voter, 1) && is_heartbeat_reply(message));
    if !cluster.replica(1).has_lease(cluster.now()) {
        return None;
    }
    // And now the request.
    cluster.deliver(|from, to, _| from != 1 && to != 1);
    Some(leads(&cluster, candidate) && cluster.replica(1).has_lease(cluster.now()))
}

#[test]
fn a_store_that_is_bound_supports_nobody_else() {
    for protocol in BOTH {
        let runs = |injected| {
            let run = move |warm_up| asked_before_bound(protocol, injected, warm_up);
            (0..20).filter_map(run).collect::<Vec<bool>>()
        };
        let sound = runs(None);
        assert!(sound.len() > 3 && sound.iter().all(|beside| !beside), "{protocol}: {sound:?}");
        let broken = runs(Some(ConsensusFault::VoteDespiteLease));
        assert!(broken.iter().any(|beside| *beside), "{protocol}: the bug must show");
    }
}

/// A handover to store 2 is given up; the call to campaign reaches it much later.
fn called_late(protocol: Protocol, injected: Option<ConsensusFault>) -> bool {
    let mut cluster = led_by_one(protocol, injected);
    cluster.act(1, |replica, now| replica.transfer(now, StoreId(2)).expect("it leads"));
    cluster.pass(millis(600), |from, to, _| from != 2 && to != 2);
    let called = |message: &Message| matches!(message.body, Body::Campaign { .. });
    cluster.deliver(|from, to, message| from != 1 && to != 1 || (to == 2 && called(message)));
    assert!(leads(&cluster, 2), "{protocol}: store 3 lets it pass");
    cluster.replica(1).has_lease(cluster.now())
}

#[test]
fn a_call_to_campaign_that_comes_late_finds_no_lease() {
    for protocol in BOTH {
        assert!(!called_late(protocol, None), "{protocol}");
        let bug = Some(ConsensusFault::LeaseAfterHandover);
        assert!(called_late(protocol, bug), "{protocol}: the bug must show");
    }
}

/// Store 1 hands over to store 3, whose requests are late. Meanwhile store 2 is elected by store 1,
/// under a ballot of the same round, and has a lease.
fn handed_over_by_an_earlier_leader(injected: Option<ConsensusFault>) -> bool {
    let mut cluster = led_by_one(Protocol::Paxos, injected);
    cluster.act(1, |replica, now| replica.transfer(now, StoreId(3)).expect("it leads"));
    cluster.deliver(|from, to, _| (from, to) == (1, 3));
    let asks = |it: &&(u64, u64, Message)| {
        (it.0, it.1) == (3, 1) && matches!(it.2.body, Body::Prepare { .. })
    };
    let late = cluster.pool.iter().find(asks).expect("store 3 campaigns").2.clone();
    cluster.crash(1);
    cluster.start(1);
    cluster.elect(2, &[1]);
    let between = |from: u64, to: u64, _: &Message| from != 3 && to != 3;
    for _ in 0..2 {
        cluster.deliver(between);
        cluster.act(2, synod_consensus::Replica::tick);
    }
    cluster.deliver(between);
    assert!(cluster.replica(2).has_lease(cluster.now()));
    assert!(cluster.replica(2).soft_state().ballot < late.ballot);
    cluster.act(1, |replica, now| replica.step(now, StoreId(3), late));
    cluster.deliver(|from, to, _| from != 2 && to != 2);
    leads(&cluster, 3) && cluster.replica(2).has_lease(cluster.now())
}

#[test]
fn an_order_to_hand_over_passes_only_whoever_gave_it_and_earlier_leaders() {
    assert!(!handed_over_by_an_earlier_leader(None));
    let bug = Some(ConsensusFault::HandoverPassesAnyone);
    assert!(handed_over_by_an_earlier_leader(bug), "the bug must show");
}

#[test]
fn a_store_that_restarts_is_bound_as_if_it_had_just_answered() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, None);
        let led = cluster.replica(1).soft_state().ballot;
        cluster.crash(3);
        cluster.start(3);
        let last = synod_consensus::Position { ballot: led, index: synod_consensus::LogIndex(99) };
        let ballot = synod_consensus::Ballot::new(led.round + 1, StoreId(2));
        let from = cluster.replica(3).first_index();
        let body = match protocol {
            Protocol::Raft => Body::Vote { last, handover: None },
            Protocol::Paxos => Body::Prepare { from, handover: None },
        };
        let ask = Message { ballot, body };
        cluster.act(3, |replica, now| replica.step(now, StoreId(2), ask.clone()));
        assert!(cluster.replica(3).promised() < ballot, "{protocol}: bound");
        cluster.pass(millis(510), |_, _, _| false);
        cluster.act(3, |replica, now| replica.step(now, StoreId(2), ask));
        assert_eq!(cluster.replica(3).promised().round, ballot.round, "{protocol}: free");
    }
}

#[test]
fn a_stalled_disk_ends_a_lease() {
    use synod_consensus::{Ballot, HardState, Instant, LogIndex, Replica, Restored, SnapshotMeta};
    for protocol in BOTH {
        let mut config = Config::local_network(StoreId(1), protocol, 1);
        with_leases(&mut config);
        let membership = Membership::of_voters([StoreId(1)]);
        let index = LogIndex::ZERO;
        let restored = Restored {
            hard_state: HardState::default(),
            snapshot: SnapshotMeta { index, ballot: Ballot::ZERO, membership },
            entries: Vec::new(),
            applied: index,
        };
        let mut replica = Replica::new(config, restored, Instant(0));
        let second = |count: u64| Instant(count * 1_000_000);
        replica.tick(second(2));
        for _ in 0..3 {
            let mut effects = Effects::default();
            replica.take_effects(&mut effects);
            effects.writes.iter().for_each(|write| replica.on_persisted(second(2), write.id));
        }
        assert!(replica.has_lease(second(2)), "{protocol}: nobody else could lead");
        replica.propose(second(2), [(Default::default(), bytes::Bytes::new())]).expect("it leads");
        replica.take_effects(&mut Effects::default());
        replica.tick(second(3));
        assert!(!replica.has_lease(second(3)), "{protocol}: the write has taken a second");
    }
}
