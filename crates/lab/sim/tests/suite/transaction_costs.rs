//! What transactions over several groups cost, and how long the death of a coordinator blocks
//! others: exact numbers of runs without faults.
#![allow(clippy::disallowed_macros, reason = "the numbers are worth reading")]
#![allow(clippy::unwrap_used, reason = "these helpers are a test")]

use std::ops::RangeInclusive;
use std::time::Duration;
use synod_consensus::{GroupId, PRIORITY_HIGHEST, Protocol};
use synod_sim::CommitKind::{self, ThreePhase, TwoPhase, WithId};
use synod_sim::{FaultAtStep, MILLISECOND, SECOND, Scenario, Sim, StepFault};
use synod_transaction::{
    ANSWER_TIMEOUT, DECISION_RETENTION, Outcome, SWEEP_INTERVAL, TRANSACTION_LEASE,
};

/// Number 1 is the default key space.
pub(crate) fn key_spaces(numbers: RangeInclusive<u64>) -> Vec<GroupId> {
    numbers.map(GroupId).collect()
}

/// Returns an idle cluster in which one store leads all groups, and that store.
pub(crate) fn at_rest(protocol: Protocol, election_timeout: Duration) -> (Sim, usize) {
    for seed in 0..20 {
        let mut sim = Sim::new(Scenario {
            transactors: 1,
            clients: 0,
            watchers: 0,
            election_timeout,
            flush_every: 3_600 * SECOND,
            append_bytes_max: 1 << 20,
            inflight_appends_max: 16,
            priorities: vec![PRIORITY_HIGHEST, 1, 1],
            record: false,
            ..Scenario::quiet(seed, protocol, 3)
        });
        if let Some(place) = sim.leader_of_all().unwrap() {
            return (sim, place);
        }
    }
    panic!("one store leads all groups in some of the runs");
}

/// Returns how long the client waits, in microseconds.
fn commit(sim: &mut Sim, place: usize, groups: &[GroupId], kind: CommitKind) -> u64 {
    match sim.commit_blindly(place, groups, kind, "k").unwrap() {
        Some((Outcome::Committed { .. }, took)) => took,
        other => panic!("{other:?}"),
    }
}

/// Returns the messages, syncs and entries of all stores until a commit is resolved, and the entries
/// that remove its records later.
fn cost(protocol: Protocol, groups: &[GroupId], kind: CommitKind) -> [u64; 4] {
    // Heartbeats are so rare that none is counted.
    let (mut sim, place) = at_rest(protocol, Duration::from_secs(8));
    let before = (sim.counters, sim.entries());
    commit(&mut sim, place, groups, kind);
    sim.wait(50 * MILLISECOND).unwrap();
    let after = (sim.counters, sim.entries());
    sim.wait((DECISION_RETENTION + 4 * SWEEP_INTERVAL).as_micros() as u64).unwrap();
    let (messages, syncs) = (after.0.sent - before.0.sent, after.0.syncs - before.0.syncs);
    [messages, syncs, after.1 - before.1, sim.entries() - after.1]
}

#[test]
fn a_commit_costs_so_many_messages_syncs_and_entries() {
    // An entry takes an append to each follower, two acknowledgements, and two commit messages.
    // Entries of the same round share a sync if they arrive in time, so syncs are an upper bound.
    let expected = [
        // As much as a put.
        (TwoPhase, 1..=1, [6, 3, 1, 0]),
        // A prepare, the decision with the default key space's part, and a resolution.
        (TwoPhase, 1..=2, [18, 9, 3, 1]),
        (TwoPhase, 2..=3, [30, 15, 5, 1]),
        (WithId, 2..=3, [30, 15, 5, 1]),
        (TwoPhase, 2..=4, [42, 21, 7, 1]),
        // Each voter later raises the floor of each participant, and removes its vote.
        (ThreePhase, 2..=3, [42, 21, 7, 9]),
        (ThreePhase, 2..=4, [54, 27, 9, 12]),
    ];
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        for (kind, groups, [messages, syncs, entries, later]) in expected.clone() {
            let cost = cost(protocol, &key_spaces(groups.clone()), kind);
            println!(
                "{protocol}, {kind:?}, {groups:?}: [messages, syncs, entries, later] {cost:?}"
            );
            assert_eq!(cost, [messages, cost[1].min(syncs), entries, later]);
        }
    }
}

#[test]
fn a_commit_over_two_key_spaces_takes_at_most_three_times_as_long_as_a_put() {
    let (mut sim, place) = at_rest(Protocol::Raft, Duration::from_secs(8));
    let mut mean = |groups, kind| {
        let groups = key_spaces(groups);
        (0..20).map(|_| commit(&mut sim, place, &groups, kind)).sum::<u64>() / 20
    };
    let (put, two, three) = (mean(1..=1, TwoPhase), mean(2..=3, TwoPhase), mean(2..=3, ThreePhase));
    println!("a put takes {put} us, two phases {two} us, three phases {three} us");
    assert!(two <= 3 * put && three <= 3 * put);
}

/// Returns how long puts to the key spaces of a commit take after its coordinator died.
fn blocked(protocol: Protocol, kind: CommitKind, at: FaultAtStep) -> Vec<u64> {
    let (mut sim, place) = at_rest(protocol, Duration::from_millis(200));
    sim.fault_at_step = Some(at);
    sim.commit_blindly(place, &key_spaces(2..=3), kind, "k").unwrap();
    assert_eq!(sim.fault_at_step, None, "the coordinator has died");
    sim.put_and_wait((place + 1) % 3, &key_spaces(1..=3), "k").unwrap()
}

/// How much longer than the lease a put may take: a few round trips, and the intervals at which the
/// intent is checked.
const SLACK: u64 = 500 * MILLISECOND;
/// The same if the store that led all groups has crashed: about three elections are added.
const SLACK_OF_ELECTIONS: u64 = 3 * SECOND;

#[test]
fn a_coordinator_that_dies_blocks_others_for_a_limited_time() {
    let lease = u64::try_from(TRANSACTION_LEASE.as_micros()).unwrap();
    // With three phases, a resolver without a majority waits for the response of every voter.
    let voting = lease + u64::try_from(ANSWER_TIMEOUT.as_micros()).unwrap();
    let faults = [(StepFault::Death, SLACK), (StepFault::PowerLoss, SLACK_OF_ELECTIONS)];
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        for (kind, steps, limit) in [(TwoPhase, 6, lease), (ThreePhase, 7, voting)] {
            for (after_steps, (fault, slack)) in
                (0..steps).flat_map(|it| faults.map(|fault| (it, fault)))
            {
                let at = FaultAtStep { after_steps, fault };
                let took = blocked(protocol, kind, at);
                println!("{protocol}, {kind:?}, {at:?}: puts took {took:?} us");
                assert!(took.iter().all(|took| *took <= limit + slack), "{took:?}");
                assert!(took[0] <= slack, "the default key space has no intents: {took:?}");
            }
        }
    }
}
