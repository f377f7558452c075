//! Property: the checks work. Every run detects a wrong response that none may miss, and a run in
//! which hardly anything happened does not count.

use synod_consensus::Protocol;
use synod_sim::{Property, Scenario, SetupFault, run};

#[test]
fn every_run_notices_the_canary() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        for seed in 0..20 {
            let setup_fault = SetupFault::Canary;
            let report = run(Scenario { setup_fault, ..Scenario::draw_any(seed, protocol) });
            let property = report.violation.map(|violation| violation.property);
            assert_eq!(property, Some(Property::Linearizability), "seed {seed} of {protocol}");
        }
    }
}

#[test]
fn a_run_without_clients_does_not_count() {
    let report = run(Scenario { clients: 0, ..Scenario::quiet(1, Protocol::Raft, 3) });
    assert_eq!(report.violation, None);
    assert!(!report.is_valid());
}
