//! Property: if the holder of a lock pauses for longer than its session lasts and then writes, a
//! store that compares its sequencer refuses the write. A whole search covers 1,000 such writes on
//! each protocol, under all faults. Without the comparison, the same runs lose updates.
#![allow(clippy::disallowed_macros, reason = "what many runs came to is worth reading")]

use crate::budget;
use synod_consensus::Protocol;
use synod_sim::{Property, Scenario, SetupFault, run};

/// Each run has about twenty late writes.
const SEEDS_MAX: u64 = 150;

fn late_writes_are_refused(protocol: Protocol) {
    let wanted = budget(150, 1_000);
    let (mut late, mut refused, mut seeds) = (0, 0, 0);
    while late < wanted && seeds < SEEDS_MAX {
        let report = run(Scenario::fencing(seeds, protocol));
        assert_eq!(report.violation, None, "seed {seeds} of {protocol}");
        assert_eq!(report.counters.lost_updates, 0);
        late += report.counters.late_writes;
        refused += report.counters.late_refused;
        seeds += 1;
    }
    println!("{protocol}: {refused} of {late} late writes were refused, in {seeds} runs");
    assert!(late >= wanted, "only {late} writes came late");
    assert_eq!(late, refused);
}

#[test]
fn on_raft_every_late_write_is_refused() {
    late_writes_are_refused(Protocol::Raft);
}

#[test]
fn on_paxos_every_late_write_is_refused() {
    late_writes_are_refused(Protocol::Paxos);
}

#[test]
fn without_the_comparison_the_same_runs_lose_updates() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        let (mut lost, mut late) = (0, 0);
        for seed in 0..5 {
            let setup_fault = SetupFault::Unguarded;
            let report = run(Scenario { setup_fault, ..Scenario::fencing(seed, protocol) });
            let broken = report.violation.map_or(Property::Fencing, |it| it.property);
            assert_eq!(broken, Property::Fencing, "seed {seed} of {protocol}");
            lost += report.counters.lost_updates;
            late += report.counters.late_writes - report.counters.late_refused;
        }
        println!("{protocol}: {late} late writes were carried out, {lost} updates were lost");
        assert!(lost > 0 && late > 0);
    }
}
