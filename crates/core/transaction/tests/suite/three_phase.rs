//! The steps of a three-phase commit, and what it survives.

use crate::world::*;
use std::time::Duration;
use synod_consensus::GroupId;
use synod_mvcc::{Revision, TransactionCommand};
use synod_transaction::IntentResolution::{GaveUp, Resolved};
use synod_transaction::{Outcome, TRANSACTION_LEASE};

const COMMITTED: Outcome = Outcome::Committed { revision: Revision(0), is_repeated: false };
const THREE: [GroupId; 3] = [LEFT, RIGHT, THIRD];

/// A world whose coordinator has died after these voters accepted its pre-commit.
fn pre_committed_in(groups: &[GroupId], accepting: &[GroupId]) -> World {
    let mut world = World::of(groups);
    let commit = world.commit(in_three_phases(blind_in(groups, "v")));
    world.run_to("accept");
    world.stop(commit.actor);
    world.late.retain(|effect| accepting.contains(&effect.group));
    (0..accepting.len()).for_each(|_| world.carry_out_late(0));
    world
}

#[test]
fn a_commit_takes_three_rounds_and_its_client_waits_for_a_majority_of_the_second() {
    for (groups, log) in [
        (&THREE[..2], "prepare, prepare, accept, accept, accept, apply, apply"),
        (&THREE[..], "prepare, prepare, prepare, accept, accept, accept, apply, apply, apply"),
    ] {
        let mut world = World::of(groups);
        let commit = world.commit(in_three_phases(blind_in(groups, "v")));
        world.run_to("accept");
        for told in [None, Some(COMMITTED)] {
            world.exchange(0);
            assert_eq!(commit.told(), told);
        }
        assert_eq!(world.run_until_done(), Duration::ZERO);
        assert_eq!(world.groups.take_log(), log);
        assert_eq!(world.groups.decisions(DEFAULT), usize::from(groups.len() == 2));
        checks::is_atomic(&world.groups, (groups, "v"), &[commit.told()]).unwrap();
    }
}

#[test]
fn a_commit_with_a_default_part_takes_two_phases() {
    let mut world = World::new();
    world.commit(in_three_phases(blind_in(&[DEFAULT, LEFT], "v")));
    world.run_until_done();
    assert_eq!(world.groups.take_log(), "start, prepare, commit, resolve");
}

#[test]
fn a_failed_condition_needs_no_vote() {
    let mut world = World::new();
    world.groups.put(RIGHT, "k", "").unwrap();
    let commit = world.commit(in_three_phases(unless(blind("v"), RIGHT, "k")));
    world.run_until_done();
    assert_eq!(commit.outcome(), Outcome::Failed { condition: 1, is_repeated: false });
    checks::nothing_is_left(&world.groups).unwrap();
}

#[test]
fn only_three_phases_commit_and_unlock_without_the_default_key_space() {
    for (spec, before, resolution) in
        [(blind("v"), "commit", GaveUp), (in_three_phases(blind("v")), "accept", Resolved)]
    {
        let mut world = World::new();
        world.abandon(spec.clone(), before);
        world.down.insert(DEFAULT);
        let drains = [LEFT, RIGHT].map(|group| world.drain(group));
        assert!(world.run_until_done() >= TRANSACTION_LEASE);
        assert_eq!(drains.map(|drain| drain.outcome()), [resolution; 2]);
        let commit = world.commit(spec);
        world.run_until_done();
        assert_eq!(commit.outcome() == COMMITTED, resolution == Resolved);
    }
}

#[test]
fn a_majority_follows_what_a_majority_has_accepted_and_a_minority_waits() {
    let mut world = pre_committed_in(&THREE, &[LEFT, RIGHT]);
    world.down.extend([LEFT, RIGHT]);
    let alone = world.drain(THIRD);
    world.run_until_done();
    assert_eq!(alone.outcome(), GaveUp);
    world.down.remove(&RIGHT);
    world.drain(THIRD);
    world.run_until_done();
    assert_eq!(world.groups.peek(THIRD, "k").unwrap(), "v");
}

#[test]
fn a_pre_commit_of_a_minority_yields_to_the_abort_of_a_majority() {
    let mut world = pre_committed_in(&THREE, &[LEFT]);
    world.down.insert(LEFT);
    world.drain(THIRD);
    world.run_until_done();
    world.down = [THIRD].into();
    let drain = world.drain(LEFT);
    world.run_until_done();
    assert_eq!((drain.outcome(), world.groups.peek(LEFT, "k")), (Resolved, None));
}

#[test]
fn the_voters_that_are_left_agree_when_a_majority_was_deleted() {
    let five = [16, 17, 18, 19, 20].map(GroupId);
    for (accepting, is_committed) in [(&five[..3], false), (&five[4..], true)] {
        let mut world = pre_committed_in(&five, accepting);
        world.groups.deleted.extend(&five[..3]);
        world.down.insert(five[4]);
        let alone = world.drain(five[3]);
        world.run_until_done();
        assert_eq!(alone.outcome(), GaveUp, "a group that is down is not deleted");
        world.down.clear();
        world.clean_up().unwrap();
        assert_eq!(checks::is_atomic(&world.groups, (&five, "v"), &[]), Ok(is_committed));
    }
}

#[test]
fn a_coordinator_that_wakes_after_the_votes_were_removed_does_not_guess() {
    for accepting in [0, 2] {
        let mut world = World::new();
        world.config.lease = Duration::ZERO;
        let commit = world.commit(in_three_phases(blind("v")));
        world.run_to("accept");
        (0..accepting).for_each(|_| world.carry_out(0));
        let (answers, held) = (world.answers.split_off(0), world.asked.split_off(0));
        for group in [LEFT, RIGHT, LEFT, RIGHT, DEFAULT] {
            world.sweep_hastily(group);
            world.run_for(Duration::from_millis(200));
        }
        checks::nothing_is_left(&world.groups).unwrap();
        (world.answers, world.asked) = (answers, held);
        (0..accepting).for_each(|_| world.lose_answer(0));
        world.clean_up().unwrap();
        assert_eq!(commit.outcome(), Outcome::Unknown);
        let is_written = checks::is_atomic(&world.groups, (&[LEFT, RIGHT], "v"), &[]);
        assert_eq!(is_written, Ok(accepting > 0));
    }
}

#[test]
fn a_coordinator_whose_clock_is_behind_starts_again_above_the_floor() {
    let mut world = World::new();
    world.groups.apply(RIGHT, TransactionCommand::RaiseFloor(1 << 50).into()).unwrap();
    let commit = world.commit(in_three_phases(blind("v")));
    assert!(world.run_until_done() < Duration::from_millis(10));
    assert_eq!(commit.outcome(), COMMITTED);
}
