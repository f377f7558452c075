//! Tables, with moves and backfills under all faults.

#![allow(clippy::disallowed_macros, reason = "how much the runs did is worth reading")]

use crate::{budget, seeds_from};
use synod_consensus::Protocol;
use synod_sim::{Property, TableCounters, Violation, run_tables};
use synod_table_rules::TableFault;

fn run(seed: u64, fault: Option<TableFault>) -> Result<TableCounters, Violation> {
    let protocol = if seed.is_multiple_of(2) { Protocol::Raft } else { Protocol::Paxos };
    run_tables(seed, protocol, if seed % 3 == 2 { 5 } else { 3 }, fault)
}

#[test]
fn items_are_strictly_serializable_while_shards_move() {
    let runs: Vec<_> = (0..budget(4, 300))
        .map(|seed| run(seed, None).unwrap_or_else(|it| panic!("seed {seed}: {it:?}")))
        .collect();
    let sum = |count: fn(&TableCounters) -> u64| runs.iter().map(count).sum::<u64>();
    let (moves, backfills) = (sum(|it| it.moves), sum(|it| it.backfills));
    println!(
        "{} runs: {} writes, {} reads, {moves} moves, {backfills} backfills",
        runs.len(),
        sum(|it| it.writes),
        sum(|it| it.reads)
    );
    assert!(moves >= runs.len() as u64 && backfills > 0);
    assert_eq!(run(0, None), Ok(runs[0]), "a seed determines its run");
}

fn is_caught(fault: TableFault, likely: u64) {
    let caught = |seed| {
        run(seed, Some(fault))
            .err()
            .filter(|it| it.property != Property::Liveness)
            .map(|it| (seed, it))
    };
    let (seed, violation) =
        seeds_from(likely, 300).find_map(caught).expect("some seed shows the fault");
    println!("{fault:?}: seed {seed}: {:.200}", violation.detail);
    assert!(run(seed, None).is_ok());
}

#[test]
fn a_write_without_the_ownership_precondition_is_caught() {
    is_caught(TableFault::NoOwnershipPrecondition, 2);
}

#[test]
fn a_freeze_without_a_drain_is_caught() {
    is_caught(TableFault::NoDrainAfterFreeze, 10);
}

#[test]
fn an_unfenced_copy_is_caught() {
    // Without the fault, this seed also moves the table back to a group that is still deleting it.
    is_caught(TableFault::UnfencedCopy, 7);
}

#[test]
fn a_token_that_is_left_behind_is_caught() {
    is_caught(TableFault::TokenLeftBehind, 0);
}

#[test]
fn an_unchecked_backfill_is_caught() {
    is_caught(TableFault::UncheckedBackfill, 1);
}

#[test]
fn an_unconfirmed_cancellation_is_caught() {
    is_caught(TableFault::UnconfirmedCancellation, 0);
}
