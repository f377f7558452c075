//! Property: requests of ZooKeeper's clients take effect in order, each once, and events come before the answers that
//! show their changes, and sessions live for their whole timeout, whatever happens to stores and leaders.
//! More runs: `synod sim --zookeeper`.
#![allow(clippy::disallowed_macros, reason = "the seed that caught a bug is worth reading")]

use crate::budget;
use synod_consensus::Protocol;
use synod_mvcc::KeySpaceFault;
use synod_sim::{InjectedFault, Property, Scenario, run};
use synod_zookeeper_rules::SessionFault;

/// A run with fewer batches says little.
const MIN: u64 = 20;

fn clients_are_served(protocol: Protocol) {
    let seeds = budget(12, 500);
    let mut meaningful = 0;
    for seed in 0..seeds {
        let report = run(Scenario::with_tree(seed, protocol, Scenario::stores_of(seed)));
        if let Some(violation) = report.violation {
            panic!(
                "{violation}\nagain: synod sim --zookeeper --consensus {protocol} --seed {seed}"
            );
        }
        meaningful += u64::from(report.counters.tree_batches >= MIN);
    }
    assert!(meaningful * 2 >= seeds, "only {meaningful} of {seeds} runs did enough");
}

#[test]
fn raft() {
    clients_are_served(Protocol::Raft);
}

#[test]
fn paxos() {
    clients_are_served(Protocol::Paxos);
}

fn is_caught(fault: KeySpaceFault) {
    let expected = (InjectedFault::KeySpace(fault), Property::Tree);
    is_caught_in(0, expected, |seed, protocol| Scenario::with_tree(seed, protocol, 3));
}

/// `first` is a seed shortly before one that is known to catch it.
fn is_caught_in(
    first: u64,
    (fault, property): (InjectedFault, Property),
    scenario: fn(u64, Protocol) -> Scenario,
) {
    let mut snapshots = 0;
    for seed in first..first + 200 {
        let protocol = if seed % 2 == 0 { Protocol::Raft } else { Protocol::Paxos };
        let report = run(Scenario { injected_fault: fault, ..scenario(seed, protocol) });
        snapshots += report.counters.snapshots;
        if let Some(violation) = report.violation
            && violation.property == property
        {
            println!("{fault:?} on {protocol} is caught by seed {seed}: {violation}");
            return;
        }
    }
    panic!("{fault:?} was not caught, with {snapshots} snapshots");
}

#[test]
fn a_number_that_is_used_again_is_caught() {
    is_caught(KeySpaceFault::ReuseNumbers);
}

#[test]
fn a_batch_in_the_wrong_order_is_caught() {
    is_caught(KeySpaceFault::ReverseBatch);
}

#[test]
fn a_batch_that_is_carried_out_twice_is_caught() {
    is_caught(KeySpaceFault::RepeatBatch);
}

#[test]
fn a_connection_that_writes_without_its_session_is_caught() {
    is_caught(KeySpaceFault::IgnoreAttachment);
}

#[test]
fn a_watch_that_misses_a_change_is_caught() {
    is_caught(KeySpaceFault::MissTreeChange);
}

#[test]
fn a_gap_in_the_changes_is_caught() {
    // Stores that were cut off for a moment get snapshots, which have no events.
    let expected = (InjectedFault::KeySpace(KeySpaceFault::HideLostChanges), Property::Tree);
    is_caught_in(80, expected, |seed, protocol| Scenario {
        tree_clients: 6,
        clients: 0,
        watchers: 0,
        ..Scenario::eventful(seed, protocol)
    });
}

fn ends_sessions_early(first: u64, fault: SessionFault) {
    let expected = (InjectedFault::Session(fault), Property::SessionTimeout);
    is_caught_in(first, expected, |seed, protocol| Scenario::with_tree(seed, protocol, 3));
}

#[test]
fn a_lease_without_a_margin_is_caught() {
    ends_sessions_early(0, SessionFault::NoMargin);
}

#[test]
fn a_response_before_the_renewal_is_caught() {
    ends_sessions_early(80, SessionFault::RespondBeforeRenewal);
}
