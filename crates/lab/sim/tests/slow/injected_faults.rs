//! Property: every injected fault is detected within its budget of seeds.
//!
//! These tests check the checks. Each fault disables one rule that keeps data safe, in the
//! production code, by a switch at run time. If a test fails, the simulator no longer detects that
//! kind of bug.
#![allow(clippy::disallowed_macros, reason = "the seed that caught a bug is worth reading")]

use crate::seeds_from;
use synod_consensus::{ConsensusFault, Protocol};
use synod_group::GroupFault;
use synod_mvcc::KeySpaceFault;
use synod_sim::{
    FaultKinds, InjectedFault, LinkFaults, Property, SECOND, Scenario, SetupFault, run,
};
use synod_storage::LogFault;

/// Runs seeds with an injected fault until a property is violated, and returns that property.
fn hunt(injected_fault: InjectedFault, protocol: Protocol, stores: usize, budget: u64) -> Property {
    hunt_in(|seed| Scenario { injected_fault, ..Scenario::draw(seed, protocol, stores) }, 0, budget)
}

/// Like [`hunt`], with scenarios of the caller.
fn hunt_in(scenario: impl Fn(u64) -> Scenario, likely: u64, budget: u64) -> Property {
    let Scenario { injected_fault, protocol, .. } = scenario(0);
    for seed in seeds_from(likely, budget) {
        if let Some(violation) = run(scenario(seed)).violation {
            println!("{injected_fault:?} on {protocol} caught by seed {seed}: {violation}");
            return violation.property;
        }
    }
    panic!("{injected_fault:?} on {protocol} was not caught within {budget} seeds");
}

fn caught(injected_fault: InjectedFault, protocol: Protocol, budget: u64) {
    hunt(injected_fault, protocol, 3, budget);
}

#[test]
fn acknowledging_before_the_sync_is_caught_on_raft() {
    caught(InjectedFault::Consensus(ConsensusFault::AcknowledgeBeforeSync), Protocol::Raft, 30);
}

#[test]
fn acknowledging_before_the_sync_is_caught_on_paxos() {
    caught(InjectedFault::Consensus(ConsensusFault::AcknowledgeBeforeSync), Protocol::Paxos, 30);
}

/// Leaders that fail one after the other, each with part of its log on part of the stores, are what
/// figure 8 of the Raft paper consists of. The bug that it warns of is too rare in random runs, so
/// a directed test injects it: `synod-consensus`, `tests/suite/figure_eight.rs`.
#[test]
fn leaders_that_fall_one_after_the_other_lose_nothing() {
    for seed in 0..60 {
        let report = run(figure_eight(seed));
        assert_eq!(report.violation, None, "seed {seed}");
    }
}

fn figure_eight(seed: u64) -> Scenario {
    Scenario {
        faults: FaultKinds { leader_crash: true, ..FaultKinds::default() },
        links: LinkFaults { delay_max: 20_000, loss_per_million: 50_000, ..LinkFaults::QUIET },
        append_bytes_max: 1,
        inflight_appends_max: 1,
        sync_max: 2_000,
        fault_phase: 10 * SECOND,
        ..Scenario::draw(seed, Protocol::Raft, 5)
    }
}

#[test]
fn forgetting_the_vote_is_caught_on_raft() {
    caught(InjectedFault::Consensus(ConsensusFault::ForgetVote), Protocol::Raft, 30);
}

#[test]
fn forgetting_the_promise_is_caught_on_paxos() {
    caught(InjectedFault::Consensus(ConsensusFault::ForgetVote), Protocol::Paxos, 30);
}

#[test]
fn adopting_the_first_chunk_of_a_promise_as_the_whole_log_is_caught() {
    caught(InjectedFault::Consensus(ConsensusFault::AdoptFirstChunk), Protocol::Paxos, 300);
}

#[test]
fn reading_without_a_quorum_is_caught_on_both_protocols() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        caught(InjectedFault::Consensus(ConsensusFault::ReadWithoutQuorum), protocol, 300);
    }
}

/// This needs a leader that does not know that it was deposed: links that work in one direction,
/// and paused processes.
#[test]
fn confirming_every_read_by_whoever_asks_for_one_is_caught_on_both_protocols() {
    let injected_fault = InjectedFault::Consensus(ConsensusFault::AskerConfirmsAll);
    let faults = FaultKinds { one_way: true, pause: true, ..FaultKinds::default() };
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        hunt_in(
            |seed| Scenario { injected_fault, faults, ..Scenario::draw(seed, protocol, 3) },
            0,
            400,
        );
    }
}

#[test]
fn applying_twice_what_came_twice_is_caught() {
    let property =
        hunt(InjectedFault::Group(GroupFault::TakeForwardedTwice), Protocol::Raft, 3, 60);
    assert_eq!(property, Property::ProposalFate);
}

#[test]
fn reading_before_what_is_confirmed_is_applied_is_caught_on_both_protocols() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        let property = hunt(InjectedFault::Group(GroupFault::ReadBeforeApplied), protocol, 3, 60);
        assert_eq!(property, Property::Linearizability);
    }
}

#[test]
fn applying_twice_after_a_restart_is_caught() {
    caught(InjectedFault::KeySpace(KeySpaceFault::ApplyTwiceAfterReplay), Protocol::Raft, 30);
}

#[test]
fn dropping_a_watch_event_at_the_compaction_is_caught() {
    caught(InjectedFault::KeySpace(KeySpaceFault::DropEventAtCompaction), Protocol::Raft, 300);
}

#[test]
fn garbage_collecting_the_newest_version_is_caught() {
    caught(
        InjectedFault::KeySpace(KeySpaceFault::GarbageCollectionDropsNewestVersion),
        Protocol::Raft,
        60,
    );
}

#[test]
fn expiring_a_lease_by_a_lessor_whose_epoch_is_over_is_caught() {
    let injected_fault = InjectedFault::KeySpace(KeySpaceFault::IgnoreLessorEpoch);
    hunt_in(
        |seed| Scenario { injected_fault, ..Scenario::draw(seed, Protocol::Raft, 3) },
        256,
        1000,
    );
}

#[test]
fn reclaiming_a_segment_too_early_is_caught() {
    caught(InjectedFault::Log(LogFault::ReclaimTooEarly), Protocol::Raft, 60);
}

#[test]
fn a_log_that_does_not_sync_is_caught() {
    caught(InjectedFault::Log(LogFault::SkipSync), Protocol::Paxos, 30);
}

/// Checks that a property is violated if others are ignored, which shows that its own check works.
fn breaks(property: Property, change: impl Fn(&mut Scenario), protocol: Protocol, budget: u64) {
    for seed in 0..budget {
        let mut scenario = Scenario::draw(seed, protocol, 3);
        change(&mut scenario);
        let report = run(scenario);
        if let Some(violation) = report.violation.filter(|it| it.property == property) {
            println!("{property:?} on {protocol} trips at seed {seed}: {violation}");
            return;
        }
    }
    panic!("{property:?} did not trip within {budget} seeds");
}

#[test]
fn two_values_at_one_position_are_noticed() {
    let hasty = |scenario: &mut Scenario| {
        scenario.injected_fault = InjectedFault::Consensus(ConsensusFault::AcknowledgeBeforeSync);
        scenario.muted = vec![
            Property::CommittedOnQuorum,
            Property::Monotonic,
            Property::ElectionSafety,
            Property::LeaderCompleteness,
        ];
    };
    breaks(Property::StateMachineSafety, hasty, Protocol::Paxos, 1_000);
}

#[test]
fn an_event_that_a_watcher_is_not_told_is_noticed() {
    let forgetful = |scenario: &mut Scenario| {
        scenario.injected_fault = InjectedFault::KeySpace(KeySpaceFault::DropEventAtCompaction);
        scenario.muted = vec![Property::ReplicaEquality];
    };
    breaks(Property::WatchCompleteness, forgetful, Protocol::Raft, 1_000);
}

#[test]
fn a_lease_that_ends_too_early_is_noticed() {
    // Clocks are wrong by up to 30%, and the checks assume that they are exact.
    let wrong = |scenario: &mut Scenario| {
        scenario.drift_per_million = 300_000;
        scenario.drift_assumed_per_million = 0;
    };
    breaks(Property::LeaseSafety, wrong, Protocol::Raft, 500);
}

#[test]
fn a_store_that_cannot_serve_is_noticed() {
    let cut_off = |scenario: &mut Scenario| scenario.setup_fault = SetupFault::CutOff;
    breaks(Property::Liveness, cut_off, Protocol::Raft, 10);
}

#[test]
fn disks_that_lose_everything_are_noticed() {
    let wiped = |scenario: &mut Scenario| scenario.setup_fault = SetupFault::WipeDisks;
    breaks(Property::Durability, wiped, Protocol::Paxos, 50);
}

#[test]
fn a_recording_that_is_cut_short_is_noticed() {
    let cut = |scenario: &mut Scenario| {
        scenario.record = true;
        scenario.setup_fault = SetupFault::CutRecordings;
    };
    breaks(Property::Replay, cut, Protocol::Raft, 10);
}
