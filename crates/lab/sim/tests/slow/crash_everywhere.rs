//! Property: a store may lose power at any operation of its disk. A run in which logs are appended
//! to, truncated or overwritten, snapshots installed, and segments reclaimed is repeated with a
//! power loss at every operation of a store's disk (every ninth, except in a whole search).
#![allow(clippy::disallowed_macros, reason = "how much a run held is worth reading")]

use crate::budget;
use synod_consensus::Protocol;
use synod_sim::{Counters, Scenario, run};

/// Finds a run of this protocol that has everything a crash could affect.
fn eventful(protocol: Protocol) -> (u64, Counters, Vec<u64>) {
    let rewrites = |counters: &Counters| match protocol {
        Protocol::Raft => counters.cuts,
        Protocol::Paxos => counters.overwrites,
    };
    let found = (0..500).find_map(|seed| {
        let report = run(Scenario::eventful(seed, protocol));
        assert_eq!(report.violation, None, "seed {seed}");
        let counters = report.counters;
        let rich =
            rewrites(&counters) > 0 && counters.snapshots > 0 && counters.segments_reclaimed > 0;
        rich.then_some((seed, counters, report.disk_operations))
    });
    found.expect("one of the seeds is rich enough")
}

fn survives_a_crash_everywhere(protocol: Protocol) {
    let (seed, counters, operations) = eventful(protocol);
    println!("{protocol}: seed {seed}, {counters:?}, disk operations {operations:?}");
    let place = 0;
    let step = budget(9, 1);
    for operation in (1..=operations[place]).step_by(step) {
        let crash_at = Some((place, operation));
        let report = run(Scenario { crash_at, ..Scenario::eventful(seed, protocol) });
        assert_eq!(report.violation, None, "{protocol}, seed {seed}, power lost at {operation}");
    }
}

#[test]
fn raft_survives_a_crash_at_every_disk_operation() {
    survives_a_crash_everywhere(Protocol::Raft);
}

#[test]
fn paxos_survives_a_crash_at_every_disk_operation() {
    survives_a_crash_everywhere(Protocol::Paxos);
}
