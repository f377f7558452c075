//! Property: clusters under faults keep all guarantees to clients that run the workload of a
//! benchmark, with every kind of operation, and the checks examine what these clients receive.

use synod_consensus::Protocol;
use synod_sim::{Property, Scenario, SetupFault, run};
use synod_workload::{Workload, presets};

/// Returns a preset with so few keys that clients conflict.
fn preset(name: &str) -> Workload {
    let preset = presets::find(name).expect("it exists");
    let workload = Workload::parse(preset.text).expect("it is tested there");
    Workload { keys: 8, value_bytes: synod_workload::Sizes::Fixed(16), ..workload }
}

fn scenario(name: &str, seed: u64, protocol: Protocol) -> Scenario {
    Scenario { workload: Some(preset(name)), ..Scenario::draw_any(seed, protocol) }
}

#[test]
fn workloads_of_benchmarks_are_simulated_under_faults() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        for name in ["everything", "transactions", "ycsb-a", "ycsb-d", "ycsb-e", "ycsb-f"] {
            for seed in 0..5 {
                let report = run(scenario(name, seed, protocol));
                assert_eq!(report.violation, None, "seed {seed} of {protocol}, {name}");
                assert!(report.committed > 0, "seed {seed} of {protocol}, {name}");
            }
        }
    }
}

#[test]
fn a_lie_to_a_client_of_a_workload_is_noticed() {
    for seed in 0..5 {
        let scenario = scenario("ycsb-a", seed, Protocol::Raft);
        let report = run(Scenario { setup_fault: SetupFault::Canary, ..scenario });
        let property = report.violation.map(|violation| violation.property);
        assert_eq!(property, Some(Property::Linearizability), "seed {seed}");
    }
}
