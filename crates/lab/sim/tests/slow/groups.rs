//! Property: whatever crashes while groups are created, moved and deleted, each is founded once, keeps what it has
//! acknowledged, and gets every request once. More runs: `synod sim --groups`.
#![allow(clippy::disallowed_macros, reason = "the seed that caught a bug is worth reading")]

use crate::{budget, seeds_from};
use synod_consensus::Protocol;
use synod_sim::{Scenario, SetupFault, run};

/// A run with fewer answers says little.
const ANSWERS_MIN: u64 = 20;

fn groups_keep_their_promises(protocol: Protocol) {
    let seeds = budget(12, 500);
    let (mut meaningful, mut deleted, mut moved_back) = (0, 0, 0);
    for seed in 0..seeds {
        let report = run(Scenario::with_groups(seed, protocol, Scenario::stores_of(seed)));
        if let Some(violation) = report.violation {
            panic!("{violation}\nagain: synod sim --groups --consensus {protocol} --seed {seed}");
        }
        deleted += report.counters.groups_deleted;
        moved_back += report.counters.moved_back;
        meaningful += u64::from(report.counters.answered_by_created >= ANSWERS_MIN);
    }
    assert!(meaningful * 2 >= seeds, "only {meaningful} of {seeds} runs did enough");
    assert!(deleted >= seeds / 2, "only {deleted} groups were deleted");
    assert!(moved_back >= seeds / 4, "only {moved_back} replicas returned to a store");
}

#[test]
fn raft() {
    groups_keep_their_promises(Protocol::Raft);
}

#[test]
fn paxos() {
    groups_keep_their_promises(Protocol::Paxos);
}

/// Checks that a fault is caught, perhaps by the seed that did so last.
fn is_caught(setup_fault: SetupFault, likely: u64) {
    for seed in seeds_from(likely, 1500) {
        let protocol = if seed % 2 == 0 { Protocol::Raft } else { Protocol::Paxos };
        let scenario = Scenario::with_groups(seed, protocol, 5);
        if let Some(violation) = run(Scenario { setup_fault, ..scenario }).violation {
            println!("{setup_fault:?} on {protocol} is caught by seed {seed}: {violation}");
            return;
        }
    }
    panic!("{setup_fault:?} was not caught");
}

#[test]
fn a_group_that_is_founded_twice_is_caught() {
    is_caught(SetupFault::CreateBlindly, 56);
}

#[test]
fn a_store_that_forgets_which_groups_it_left_is_caught() {
    is_caught(SetupFault::ForgetLeftGroups, 1);
}

#[test]
fn a_store_that_leaves_a_group_which_counts_on_it_again_is_caught() {
    is_caught(SetupFault::LeaveHastily, 1060);
}

#[test]
fn a_move_that_gives_up_a_copy_too_early_is_caught() {
    is_caught(SetupFault::RemoveFirst, 0);
}

#[test]
fn a_client_that_is_sent_to_a_store_without_data_is_caught() {
    is_caught(SetupFault::ServeAtOnce, 0);
}

#[test]
fn two_moves_of_one_group_at_once_are_caught() {
    is_caught(SetupFault::MoveTwice, 0);
}

#[test]
fn a_request_that_is_sent_to_a_second_host_after_an_unknown_outcome_is_caught() {
    is_caught(SetupFault::RepeatRequests, 3);
}
