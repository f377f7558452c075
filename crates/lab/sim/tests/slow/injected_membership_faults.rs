//! Property: faults in memberships, in reads by lease, in leaders that should step down, and of
//! operators are detected within their budget of seeds, in whole clusters of three to seven stores
//! with an operator.
//!
//! The core's own random runs search for many more of these
//! (`consensus/tests/suite/random_faults.rs`); the ones here show that the simulator's own checks
//! work.
#![allow(clippy::disallowed_macros, reason = "the seed that caught a bug is worth reading")]

use crate::seeds_from;
use synod_consensus::{ConsensusFault, Protocol};
use synod_sim::{InjectedFault, Property, Scenario, SetupFault, run};

const PROTOCOLS: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

/// Runs seeds until a property is violated, and returns that property.
fn hunt(name: &str, scenario: impl Fn(u64) -> Scenario, likely: u64, budget: u64) -> Property {
    for seed in seeds_from(likely, budget) {
        if let Some(violation) = run(scenario(seed)).violation {
            println!("{name} caught by seed {seed}: {violation}");
            return violation.property;
        }
    }
    panic!("{name} was not caught within {budget} seeds");
}

fn caught(bug: ConsensusFault, protocol: Protocol, likely: u64, budget: u64) -> Property {
    let injected_fault = InjectedFault::Consensus(bug);
    let scenario = |seed| Scenario { injected_fault, ..Scenario::draw_any(seed, protocol) };
    hunt(&format!("{bug:?} on {protocol}"), scenario, likely, budget)
}

fn caught_on_both(bug: ConsensusFault, likely: [u64; 2], budget: u64) {
    for (protocol, likely) in PROTOCOLS.into_iter().zip(likely) {
        caught(bug, protocol, likely, budget);
    }
}

#[test]
fn deciding_by_the_new_half_alone_is_caught() {
    caught_on_both(ConsensusFault::IgnoreOutgoing, [11, 11], 200);
}

#[test]
fn counting_learners_is_caught() {
    caught_on_both(ConsensusFault::CountLearners, [14, 3], 60);
}

#[test]
fn taking_half_of_the_stores_for_a_quorum_is_caught() {
    caught_on_both(ConsensusFault::HalfIsQuorum, [0, 0], 60);
}

#[test]
fn putting_a_membership_in_force_when_it_is_committed_is_caught() {
    caught_on_both(ConsensusFault::MembershipInForceOnCommit, [11, 2], 200);
}

#[test]
fn a_removed_leader_that_counts_itself_is_caught() {
    caught_on_both(ConsensusFault::RemovedLeaderCountsItself, [18, 18], 200);
}

#[test]
fn forgetting_the_membership_of_a_snapshot_is_caught() {
    caught_on_both(ConsensusFault::KeepMembershipOverSnapshot, [81, 1204], 2000);
}

#[test]
fn a_joint_membership_that_only_who_began_it_leaves_is_caught() {
    caught_on_both(ConsensusFault::OnlyBeginnerLeavesJoint, [20, 40], 200);
}

#[test]
fn leading_on_with_a_stalled_disk_is_caught() {
    for protocol in PROTOCOLS {
        let property = caught(ConsensusFault::LeadDespiteStalledDisk, protocol, 0, 100);
        assert_eq!(property, Property::StalledLeader);
    }
}

#[test]
fn confirming_a_read_by_an_earlier_round_is_caught() {
    for (protocol, likely) in PROTOCOLS.into_iter().zip([37, 192]) {
        let property = caught(ConsensusFault::EarlierRoundConfirms, protocol, likely, 300);
        assert_eq!(property, Property::Linearizability);
    }
}

/// All runs read by lease, with exact clocks.
#[test]
fn reading_by_a_lease_before_the_own_first_entry_is_caught() {
    let scenario = |seed| Scenario {
        injected_fault: InjectedFault::Consensus(ConsensusFault::LeaseBeforeOwnEntry),
        lease_drift_ppm: Some(0),
        drift_per_million: 0,
        drift_assumed_per_million: 0,
        ..Scenario::draw_any(seed, Protocol::Raft)
    };
    let property = hunt("a lease before the own first entry", scenario, 48, 200);
    assert_eq!(property, Property::Linearizability);
}

/// Clocks are wrong by up to 70%, but leases assume that they are exact.
#[test]
fn a_lease_that_clocks_do_not_warrant_is_noticed() {
    for (protocol, likely) in PROTOCOLS.into_iter().zip([152, 362]) {
        let scenario = |seed| Scenario {
            lease_drift_ppm: Some(0),
            drift_per_million: 700_000,
            drift_assumed_per_million: 700_000,
            ..Scenario::draw_any(seed, protocol)
        };
        let property = hunt(&format!("wrong clocks on {protocol}"), scenario, likely, 1000);
        assert_eq!(property, Property::LeaderLease);
    }
}

/// Checks that a fault of the test setup violates `property` on both protocols, if violations of
/// `muted` are ignored. Some runs violate another property first.
fn violates(property: Property, muted: &[Property], setup_fault: SetupFault, likely: [u64; 2]) {
    for (protocol, likely) in PROTOCOLS.into_iter().zip(likely) {
        let violation = |seed| {
            let muted = muted.to_vec();
            let scenario = Scenario { setup_fault, muted, ..Scenario::draw_any(seed, protocol) };
            run(scenario).violation.filter(|it| it.property == property)
        };
        let found = seeds_from(likely, 60).find_map(|seed| Some((seed, violation(seed)?)));
        let (seed, violation) = found.expect("one of 60 seeds violates the property");
        println!("{setup_fault:?} on {protocol} caught by seed {seed}: {violation}");
    }
}

#[test]
fn a_store_that_returns_without_its_promises_is_noticed() {
    violates(Property::Monotonic, &[], SetupFault::WipeFirstDisk, [3, 0]);
}

/// The store votes for a leader that lacks entries which it had acknowledged.
#[test]
fn entries_that_are_lost_with_one_disk_are_noticed() {
    let muted = [Property::Monotonic];
    violates(Property::LeaderCompleteness, &muted, SetupFault::WipeFirstDisk, [27, 27]);
}

#[test]
fn a_command_that_only_a_newer_release_knows_is_noticed() {
    violates(Property::Integrity, &[], SetupFault::NewerCommands, [0, 0]);
}

/// An operator starts the store again and again, but it never gets past the command.
#[test]
fn a_store_that_an_unknown_command_stops_is_noticed() {
    let muted = [Property::Integrity];
    violates(Property::Liveness, &muted, SetupFault::NewerCommands, [0, 0]);
}
