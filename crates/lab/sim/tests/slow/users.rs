//! Property: once the withdrawal of a right has returned, nothing that it forbids happens, wherever requests were on
//! their way. More runs: `synod sim --users`.
#![allow(clippy::disallowed_macros, reason = "the seed that caught a bug is worth reading")]

use crate::budget;
use synod_consensus::Protocol;
use synod_mvcc::KeySpaceFault;
use synod_sim::{InjectedFault, Property, Scenario, SetupFault, run};

/// A run with fewer changes or uses of rights says little.
const MIN: u64 = 5;

fn nothing_slips_through(protocol: Protocol) {
    let seeds = budget(12, 500);
    let mut meaningful = 0;
    for seed in 0..seeds {
        let report = run(Scenario::with_users(seed, protocol, Scenario::stores_of(seed)));
        if let Some(violation) = report.violation {
            panic!("{violation}\nagain: synod sim --users --consensus {protocol} --seed {seed}");
        }
        let counters = report.counters;
        meaningful +=
            u64::from(counters.changes_of_rights >= 10 + MIN && counters.uses_of_rights >= MIN);
    }
    assert!(meaningful * 2 >= seeds, "only {meaningful} of {seeds} runs did enough");
}

#[test]
fn raft() {
    nothing_slips_through(Protocol::Raft);
}

#[test]
fn paxos() {
    nothing_slips_through(Protocol::Paxos);
}

fn is_caught(name: &str, change: impl Fn(&mut Scenario)) {
    for seed in 0..200 {
        let protocol = if seed % 2 == 0 { Protocol::Raft } else { Protocol::Paxos };
        let mut scenario = Scenario::with_users(seed, protocol, 3);
        change(&mut scenario);
        // The reference model may notice the same fault first, in a later phase of the run.
        if let Some(violation) = run(scenario).violation
            && violation.property == Property::Rights
        {
            println!("{name} on {protocol} is caught by seed {seed}: {violation}");
            return;
        }
    }
    panic!("{name} was not caught");
}

#[test]
fn a_store_that_trusts_old_rights_is_caught() {
    is_caught("trust in old rights", |it| it.setup_fault = SetupFault::TrustOldRights);
}

#[test]
fn a_group_that_missed_the_new_version_is_caught() {
    is_caught("a missed version", |it| it.setup_fault = SetupFault::ForgetToRequire);
}

#[test]
fn a_group_that_accepts_old_rights_is_caught() {
    let fault = InjectedFault::KeySpace(KeySpaceFault::AcceptOldRights);
    is_caught("accepting old rights", |it| it.injected_fault = fault);
}
