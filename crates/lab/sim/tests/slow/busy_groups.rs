//! Property: all guarantees hold while the groups of a store apply their entries independently, some
//! of them for seconds. More runs: `synod sim --busy-groups`.
#![allow(clippy::disallowed_macros, reason = "the seed that caught a bug is worth reading")]

use crate::budget;
use synod_consensus::Protocol;
use synod_mvcc::KeySpaceFault;
use synod_sim::{InjectedFault, Property, Scenario, SetupFault, run};

fn protocol_of(seed: u64) -> Protocol {
    if seed.is_multiple_of(2) { Protocol::Raft } else { Protocol::Paxos }
}

fn busy(seed: u64) -> Scenario {
    Scenario::busy_groups(seed, protocol_of(seed), Scenario::stores_of(seed))
}

#[test]
fn many_busy_groups_keep_their_promises() {
    let seeds = budget(12, 500);
    let (mut beside_long, mut early) = (0, 0);
    for seed in 0..seeds {
        let report = run(busy(seed));
        if let Some(violation) = report.violation {
            let protocol = protocol_of(seed);
            panic!(
                "{violation}\nagain: synod sim --busy-groups --consensus {protocol} --seed {seed}"
            );
        }
        beside_long += report.counters.applied_beside_long;
        early += report.counters.answered_early;
    }
    assert!(beside_long >= 100 * seeds, "only {beside_long} entries passed a long one");
    assert!(early >= 2 * seeds, "only {early} renewals passed an entry");
}

/// Dozens of resolvers meet the intents of one three-phase commit, and must not outbid each other without end.
#[test]
fn competing_resolvers_reach_a_decision() {
    for (seed, protocol) in [(1011, Protocol::Paxos), (1057, Protocol::Raft)] {
        let scenario = Scenario::busy_groups(seed, protocol, Scenario::stores_of(seed));
        assert_eq!(run(scenario).violation, None, "seed {seed}");
    }
}

#[test]
fn locks_and_sessions_keep_their_promises_beside_long_entries() {
    let seeds = budget(12, 500);
    for draw in [Scenario::locking, Scenario::with_tree] {
        let mut early = 0;
        for seed in 0..seeds {
            let report = run(draw(seed, protocol_of(seed), 3).with_long_applies());
            assert_eq!(report.violation, None, "seed {seed}");
            early += report.counters.answered_early;
        }
        assert!(early >= 2 * seeds, "only {early} renewals passed an entry");
    }
}

/// Runs seeds until a property is violated, and returns that property.
fn violated_by(change: impl Fn(Scenario) -> Scenario) -> Property {
    let found = (0..60).find_map(|seed| Some((seed, run(change(busy(seed))).violation?)));
    let (seed, violation) = found.expect("the fault is caught");
    println!("caught by seed {seed}: {violation}");
    violation.property
}

#[test]
fn a_reader_that_is_published_before_its_write_is_applied_is_caught() {
    let setup_fault = SetupFault::PublishBeforeApply;
    assert_eq!(violated_by(|it| Scenario { setup_fault, ..it }), Property::Linearizability);
}

#[test]
fn a_renewal_that_ignores_unapplied_entries_is_caught() {
    let injected_fault = InjectedFault::KeySpace(KeySpaceFault::IgnoreUnapplied);
    assert_eq!(violated_by(|it| Scenario { injected_fault, ..it }), Property::SessionGrace);
}
