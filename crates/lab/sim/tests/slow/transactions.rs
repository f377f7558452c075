//! Property: all guarantees hold when clients commit over several key spaces, whatever the seed
//! draws: 50 seeds of each protocol in a whole search, on three and on five stores. More runs:
//! `synod sim --transactions`.
#![allow(clippy::disallowed_macros, reason = "how much the runs did is worth reading")]

use crate::budget;
use std::time::Duration;
use synod_consensus::Protocol;
use synod_sim::{Counters, InjectedFault, Scenario, run};
use synod_transaction::TransactionFault;

/// Factor by which the faults last longer when a run is repeated because it committed too little.
/// On three stores, about one run in ten does.
const LONGER: u64 = 4;

fn no_promise_breaks(protocol: Protocol, stores: usize) {
    let seeds = budget(12, 50);
    // Runs that commit too little are not meaningful. Among few seeds, their share varies more.
    let invalid_percent_max = budget(25, 10);
    let (mut invalid, mut counters) = (0, Vec::new());
    for seed in 0..seeds {
        let scenario = || Scenario::transactional(seed, protocol, stores);
        let mut report = run(scenario());
        if let Some(violation) = &report.violation {
            panic!(
                "{violation}\nagain: synod sim --transactions --consensus {protocol} --stores {stores} --seed {seed}"
            );
        }
        if !report.is_valid() {
            report = run(Scenario { fault_phase: LONGER * scenario().fault_phase, ..scenario() });
            if let Some(violation) = &report.violation {
                panic!(
                    "{violation}\nin the longer run of seed {seed}, which only this test repeats"
                );
            }
        }
        invalid += u64::from(!report.is_valid());
        counters.push(report.counters);
    }
    println!("{protocol} on {stores} stores: {invalid} of {seeds} runs committed too little");
    assert!(invalid * 100 <= seeds * invalid_percent_max, "{invalid} runs committed too little");
    everything_has_happened(&counters);
}

fn everything_has_happened(runs: &[Counters]) {
    let sum = |counter: fn(&Counters) -> u64| runs.iter().map(counter).sum::<u64>();
    let sums = [
        ("commits", sum(|it| it.transactions)),
        ("in three phases", sum(|it| it.three_phase_commits)),
        ("repeated", sum(|it| it.repeated_commits)),
        ("reads", sum(|it| it.snapshot_reads)),
        ("faults at steps", sum(|it| it.step_faults)),
        ("outages", sum(|it| it.outages)),
        ("deletions", sum(|it| it.groups_deleted)),
        ("changes of rights", sum(|it| it.changes_of_rights)),
        ("backups", sum(|it| it.backups)),
    ];
    println!("{sums:?}");
    assert!(sums.iter().all(|(_, sum)| *sum > 0), "{sums:?}");
}

#[test]
fn raft_on_three_stores() {
    no_promise_breaks(Protocol::Raft, 3);
}

#[test]
fn raft_on_five_stores() {
    no_promise_breaks(Protocol::Raft, 5);
}

#[test]
fn paxos_on_three_stores() {
    no_promise_breaks(Protocol::Paxos, 3);
}

#[test]
fn paxos_on_five_stores() {
    no_promise_breaks(Protocol::Paxos, 5);
}

#[test]
fn the_same_seed_twice_gives_the_same_trace() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        for seed in 2_000..2_003 {
            let first = run(Scenario::transactional(seed, protocol, 3));
            let second = run(Scenario::transactional(seed, protocol, 3));
            assert_eq!(first, second, "seed {seed} of {protocol}");
        }
    }
}

/// Time decides when a transaction ends, but never its outcome.
#[test]
fn taking_every_lock_for_expired_breaks_nothing() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        for seed in 0..budget(10, 30) {
            let injected_fault = InjectedFault::Transaction(TransactionFault::ExpireAtOnce);
            let scenario = Scenario::transactional(seed, protocol, 3);
            // Hasty resolvers compete for the ballots of three-phase commits, which costs time.
            let lease_assumed = Duration::from_secs(10);
            let report = run(Scenario { injected_fault, lease_assumed, ..scenario });
            assert_eq!(report.violation, None, "seed {seed} of {protocol}");
        }
    }
}
