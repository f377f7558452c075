//! What the leaders of the groups remove without any request, and what they keep.

use crate::world::*;
use std::time::Duration;
use synod_transaction::{
    DECISION_RETENTION, FORGET_BATCH_MAX, SWEEP_INTERVAL, SWEEP_RETRY_DELAY, Spec,
    TRANSACTION_LEASE, TransactionFault,
};

const BOTH: (&[synod_consensus::GroupId], &str) = (&[LEFT, RIGHT], "v");

/// Both protocols, with the request that follows the decision.
fn decided() -> [(Spec, &'static str); 2] {
    [(blind("v"), "resolve"), (in_three_phases(blind("v")), "apply")]
}

#[test]
fn an_idle_group_is_not_asked_anything() {
    let mut world = World::new();
    world.sweep_for(2 * DECISION_RETENTION);
    assert_eq!((world.actors(), world.groups.take_log()), (0, String::new()));
}

#[test]
fn nothing_is_left_of_a_dead_coordinator() {
    let undecided = [(blind("v"), "commit"), (in_three_phases(blind("v")), "accept")];
    for (is_committed, commits) in [(false, undecided), (true, decided())] {
        for (spec, before) in commits {
            let mut world = World::new();
            world.abandon(spec, before);
            world.sweep_for(TRANSACTION_LEASE + 2 * SWEEP_INTERVAL);
            assert_eq!([LEFT, RIGHT].map(|group| world.groups.reader(group).intents()), [0, 0]);
            assert_eq!(checks::is_atomic(&world.groups, BOTH, &[]), Ok(is_committed));
            world.sweep_for(DECISION_RETENTION + SWEEP_INTERVAL);
            checks::nothing_is_left(&world.groups).unwrap();
        }
    }
}

#[test]
fn a_slow_coordinator_keeps_its_lease() {
    let mut world = World::new();
    world.config.answer_timeout = 2 * TRANSACTION_LEASE;
    world.commit(blind("v"));
    world.run_to("commit");
    let held = world.asked.split_off(0);
    world.sweep_for(TRANSACTION_LEASE);
    world.asked.extend(held);
    world.run_until_done();
    assert_eq!(world.groups.take_log().matches("commit").count(), 1);
    assert_eq!(checks::is_atomic(&world.groups, BOTH, &[]), Ok(true));
}

#[test]
fn decisions_are_kept_for_their_coordinators_and_then_removed_in_batches() {
    let mut world = World::new();
    for _ in 0..=FORGET_BATCH_MAX {
        world.commit(blind_in(&[DEFAULT, LEFT], "v"));
        world.run_to("resolve");
        world.exchange(0);
    }
    world.groups.take_log();
    world.sweep(DEFAULT);
    world.pass(DECISION_RETENTION - Duration::from_millis(1));
    world.sweep(DEFAULT);
    assert_eq!(world.asked, []);
    world.pass(Duration::from_millis(1));
    world.sweep(DEFAULT);
    world.run_until_done();
    assert_eq!(world.groups.take_log(), "list, forget, forget");
    checks::nothing_is_left(&world.groups).unwrap();
}

/// Whether a commit is whole after one participant has missed its decision for a day.
fn survives_a_day(spec: Spec, before: &str, fault: Option<TransactionFault>) -> bool {
    let mut world = World::new();
    world.config.injected_fault = fault;
    let commit = world.abandon(spec, before);
    world.down.insert(RIGHT);
    for _ in 0..3 {
        world.sweep_for(2 * DECISION_RETENTION);
        world.pass(Duration::from_secs(8 * 3600));
    }
    assert_eq!(world.groups.peek(LEFT, "k").unwrap(), "v", "the others go on");
    world.down.clear();
    world.sweep_for(4 * DECISION_RETENTION);
    checks::nothing_is_left(&world.groups).unwrap();
    checks::is_atomic(&world.groups, BOTH, &[commit.told()]).is_ok()
}

#[test]
fn a_decision_waits_for_a_participant_that_is_down_for_a_day() {
    for (spec, before) in decided() {
        assert!(survives_a_day(spec.clone(), before, None));
        assert!(!survives_a_day(spec, before, Some(TransactionFault::ForgetByAge)));
    }
}

#[test]
fn a_decision_waits_for_a_participant_that_answers_but_has_not_resolved() {
    for (spec, before) in decided() {
        let mut world = World::new();
        world.abandon(spec, before);
        world.sweep_hastily(DEFAULT);
        world.run_until_done();
        assert_eq!(world.groups.decisions(DEFAULT), 1);
    }
}

#[test]
fn a_deleted_participant_keeps_only_its_own_decisions_and_only_until_it_is_known_as_deleted() {
    for (spec, before) in decided() {
        let mut world = World::new();
        world.abandon(spec, before);
        world.down.insert(RIGHT);
        world.commit(Spec::of([DEFAULT, LEFT].map(|group| (group, putting("other", "")))));
        world.sweep_for(3 * DECISION_RETENTION);
        assert_eq!(world.groups.decisions(DEFAULT), 1);
        world.down.clear();
        world.groups.deleted.insert(RIGHT);
        world.sweep_for(SWEEP_RETRY_DELAY + SWEEP_INTERVAL);
        checks::nothing_is_left(&world.groups).unwrap();
        assert_eq!(checks::is_atomic(&world.groups, BOTH, &[]), Ok(true));
    }
}
