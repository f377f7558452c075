//! Property: every replica of a partition has exactly the committed batches, each once and in order, and a consumer group has one
//! history, whatever happens to stores, leaders and groups. More runs: `synod sim --streams`.
#![allow(clippy::disallowed_macros, reason = "the seed that caught a bug is worth reading")]

use crate::budget;
use synod_consensus::Protocol;
use synod_mvcc::KeySpaceFault;
use synod_sim::{InjectedFault, Property, Scenario, SetupFault, run};

fn clients_are_served(protocol: Protocol) {
    let mut seen = [0; 12];
    for seed in 0..budget(4, 200) {
        let report = run(Scenario::with_streams(seed, protocol, Scenario::stores_of(seed)));
        if let Some(violation) = report.violation {
            panic!("{violation}\nagain: synod sim --streams --consensus {protocol} --seed {seed}");
        }
        let streams = report.counters.streams;
        let counts = [
            streams.duplicates,
            streams.resumed,
            streams.dropped_topics,
            streams.partial_snapshots,
            streams.coordinators - 1,
            streams.assignments,
            streams.commits,
            streams.transactions,
            streams.fenced,
            streams.late_requests,
            streams.compactions,
            report.counters.moved_out,
        ];
        seen = std::array::from_fn(|at| seen[at] + counts[at]);
    }
    assert!(!seen.contains(&0), "the runs lack something: {seen:?}");
}

#[test]
fn raft() {
    clients_are_served(Protocol::Raft);
}

#[test]
fn paxos() {
    clients_are_served(Protocol::Paxos);
}

#[test]
fn a_seed_repeats_its_run() {
    let scenario =
        Scenario { fault_phase: 2_000_000, ..Scenario::with_streams(1, Protocol::Raft, 3) };
    assert_eq!(run(scenario.clone()), run(scenario));
}

/// `first` is a seed that is known to catch the fault.
fn is_caught(
    first: u64,
    property: Property,
    injected_fault: InjectedFault,
    setup_fault: SetupFault,
) {
    for seed in first..first + 200 {
        let protocol = if seed % 2 == 0 { Protocol::Raft } else { Protocol::Paxos };
        let scenario = Scenario::with_streams(seed, protocol, 3);
        // Without producers, consumers take more steps in less time.
        let producers = if property == Property::Partitions { scenario.producers } else { 0 };
        let transactional_producers = if property == Property::CommittedMessages { 3 } else { 0 };
        let report = run(Scenario {
            injected_fault,
            setup_fault,
            producers,
            transactional_producers,
            // The known seeds lead to their cases only so.
            defers: false,
            ..scenario
        });
        if let Some(violation) = report.violation.filter(|it| it.property == property) {
            return println!(
                "{injected_fault:?} {setup_fault:?} is caught by seed {seed}: {violation}"
            );
        }
    }
    panic!("{injected_fault:?} {setup_fault:?} was not caught");
}

fn breaks_partitions(first: u64, fault: KeySpaceFault) {
    is_caught(first, Property::Partitions, InjectedFault::KeySpace(fault), SetupFault::Nothing);
}

fn breaks_consumer_groups(first: u64, fault: SetupFault) {
    is_caught(first, Property::ConsumerGroups, InjectedFault::Nothing, fault);
}

fn breaks_messages(first: u64, fault: SetupFault) {
    is_caught(first, Property::CommittedMessages, InjectedFault::Nothing, fault);
}

#[test]
fn a_tombstone_that_is_dropped_early_is_caught() {
    breaks_messages(0, SetupFault::DropTombstonesEarly);
}

#[test]
fn an_open_transaction_that_is_compacted_is_caught() {
    breaks_messages(0, SetupFault::CompactOpenTransactions);
}

#[test]
fn a_marker_that_is_lost_is_caught() {
    breaks_messages(1, SetupFault::FinishBeforeMarkers);
}

#[test]
fn an_offset_that_an_abort_publishes_is_caught() {
    breaks_messages(0, SetupFault::PublishOffsetsOnAbort);
}

#[test]
fn a_late_request_that_acts_on_a_later_transaction_is_caught() {
    breaks_messages(0, SetupFault::ServeLateRequests);
}

#[test]
fn a_stale_compaction_and_a_fenced_producer_are_caught() {
    for fault in [KeySpaceFault::ApplyStaleCompaction, KeySpaceFault::AcceptFencedProducer] {
        is_caught(
            0,
            Property::CommittedMessages,
            InjectedFault::KeySpace(fault),
            SetupFault::Nothing,
        );
    }
}

#[test]
fn a_sequence_that_is_forgotten_at_a_restart_is_caught() {
    breaks_partitions(0, KeySpaceFault::ForgetProducersOnRestart);
}

#[test]
fn a_batch_that_is_missing_after_a_snapshot_is_caught() {
    breaks_partitions(0, KeySpaceFault::SkipBatchInSnapshot);
}

#[test]
fn a_batch_that_overtakes_a_lost_first_one_is_caught() {
    is_caught(0, Property::Partitions, InjectedFault::Nothing, SetupFault::ResumeAtOnce);
}

#[test]
fn a_wrong_fetch_is_caught() {
    is_caught(0, Property::Partitions, InjectedFault::Nothing, SetupFault::Canary);
}

#[test]
fn a_generation_from_an_old_state_is_caught() {
    breaks_consumer_groups(6, SetupFault::DecideFromOldState);
}

#[test]
fn a_deposed_coordinator_that_expels_a_member_is_caught() {
    breaks_consumer_groups(121, SetupFault::ExpelUnconfirmed);
}

#[test]
fn a_commit_of_an_expelled_member_is_caught() {
    breaks_consumer_groups(4, SetupFault::CommitUnfenced);
}
