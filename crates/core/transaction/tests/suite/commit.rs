//! The steps of a two-phase commit with few or no losses, and what they cost.

use crate::world::*;
use std::time::Duration;
use synod_mvcc::{Command, Part, Refusal, Revision, RightsCheck};
use synod_transaction::{Lost, Outcome, Reason, Rejection, Spec};

const fn committed_at(revision: i64) -> Outcome {
    Outcome::Committed { revision: Revision(revision), is_repeated: false }
}

const fn failed(condition: u32) -> Outcome {
    Outcome::Failed { condition, is_repeated: false }
}

#[test]
fn a_commit_takes_a_prepare_and_a_resolution_in_each_participant_and_one_decision() {
    for (groups, revision, log) in [
        (&[LEFT, RIGHT], 1, "start, prepare, prepare, commit, resolve, resolve"),
        (&[DEFAULT, RIGHT], 2, "start, prepare, commit, resolve"),
    ] {
        let mut world = World::new();
        let commit = world.commit(blind_in(groups, "v"));
        assert_eq!(world.run_until_done(), Duration::ZERO);
        assert_eq!(commit.outcome(), committed_at(revision));
        assert_eq!(world.groups.take_log(), log);
        checks::is_atomic(&world.groups, (groups, "v"), &[commit.told()]).unwrap();
    }
}

#[test]
fn a_commit_in_one_group_is_one_entry_and_nothing_else() {
    for (spec, revision) in [
        (unless(blind_in(&[RIGHT], "v"), RIGHT, "k"), 0),
        (blind_in(&[DEFAULT], "v"), 2),
        (Spec::default(), 1),
    ] {
        let mut world = World::new();
        let commit = world.commit(spec);
        world.run_until_done();
        assert_eq!(commit.outcome(), committed_at(revision));
        assert_eq!(world.groups.take_log(), "commit");
        checks::nothing_is_left(&world.groups).unwrap();
    }
}

#[test]
fn the_client_is_told_before_the_participants_resolve_and_at_a_revision_that_exists() {
    let mut world = World::new();
    world.groups.put(DEFAULT, "other", "1").unwrap();
    let commit = world.commit(blind_in(&[DEFAULT, RIGHT], "v"));
    world.run_to("commit");
    assert_eq!((commit.told(), world.groups.reader(DEFAULT).intents()), (None, 0));
    world.run_to("resolve");
    assert_eq!(commit.outcome(), committed_at(3));
    assert_eq!(world.groups.writes_of(DEFAULT, "v"), [Revision(3)]);
    assert_eq!(world.groups.peek(RIGHT, "k"), None);
    assert!(matches!(world.groups.put(RIGHT, "k", ""), Err(Refusal::BlockedByIntent(_))));
}

#[test]
fn a_failed_condition_aborts_in_every_group_and_leaves_nothing() {
    let all = [DEFAULT, LEFT, RIGHT];
    for (groups, failing, log) in [
        (&all[..], RIGHT, "start, prepare, prepare, resolve"),
        (&all[..], DEFAULT, "start, prepare, prepare, commit, resolve, resolve"),
        (&[LEFT][..], LEFT, "commit"),
    ] {
        let mut world = World::new();
        world.groups.put(failing, "taken", "").unwrap();
        let spec = unless(unless(blind_in(groups, "v"), failing, "free"), failing, "taken");
        let commit = world.commit(spec);
        world.run_until_done();
        assert_eq!(commit.outcome(), failed(2));
        assert_eq!(world.groups.take_log(), log);
        checks::is_atomic(&world.groups, (groups, "v"), &[commit.told()]).unwrap();
        checks::nothing_is_left(&world.groups).unwrap();
    }
}

#[test]
fn of_several_failed_conditions_the_client_is_told_the_first_of_its_own_order() {
    let mut world = World::new();
    let mut spec = blind("v");
    for (group, number) in [(LEFT, 7), (RIGHT, 3)] {
        world.groups.put(group, "k", "").unwrap();
        spec = unless(spec, group, "k");
        spec.parts.get_mut(&group).unwrap().condition_numbers = vec![number];
    }
    let commit = world.commit(spec);
    world.run_until_done();
    assert_eq!(commit.outcome(), failed(3));
}

#[test]
fn a_lasting_refusal_ends_the_commit_at_once_and_comes_before_a_condition() {
    let refused = |prepare: &dyn Fn(&mut World, &mut Part), reason| {
        let (mut world, mut spec) = (World::new(), unless(blind("v"), LEFT, "taken"));
        world.groups.put(LEFT, "taken", "").unwrap();
        let right = spec.parts.get_mut(&RIGHT).unwrap();
        right.check = RightsCheck::at(4);
        prepare(&mut world, &mut right.part);
        let commit = world.commit(spec);
        assert_eq!(world.run_until_done(), Duration::ZERO);
        assert_eq!(commit.outcome(), Outcome::Aborted(RIGHT, reason));
    };
    refused(
        &|world, _| _ = world.groups.apply(RIGHT, Command::RequireRights { version: 5 }),
        Reason::Refused(Refusal::OldRights { required: 5 }),
    );
    refused(
        &|_, part| part.preconditions.push(unchanged("k", Revision(9))),
        Reason::Refused(Refusal::PreconditionFailed),
    );
    refused(
        &|world, _| _ = world.groups.deleted.insert(RIGHT),
        Reason::Rejected(Rejection::NoSuchGroup),
    );
}

#[test]
fn a_full_default_key_space_aborts_the_participants() {
    let mut world = World::new();
    let commit = world.commit(blind("v"));
    world.run_to("commit");
    world.fail(0, Lost::Rejected(Rejection::DiskFull));
    world.run_until_done();
    assert_eq!(commit.outcome(), Outcome::Aborted(DEFAULT, Reason::Rejected(Rejection::DiskFull)));
    checks::nothing_is_left(&world.groups).unwrap();
}

#[test]
fn an_unknown_decision_is_settled_and_the_commit_happens_once() {
    for (is_carried_out, log) in [
        (true, "settle, resolve, resolve"),
        (false, "settle, resolve, resolve, start, prepare, prepare, commit, resolve, resolve"),
    ] {
        let (mut world, groups) = (World::new(), [DEFAULT, LEFT, RIGHT]);
        let commit = world.commit(blind_in(&groups, "v"));
        world.run_to("commit");
        if is_carried_out {
            world.carry_out(0);
            world.lose_answer(0);
        } else {
            world.lose(0);
        }
        assert_eq!(commit.told(), None);
        world.groups.take_log();
        world.run_until_done();
        assert_eq!((commit.outcome(), world.groups.take_log()), (committed_at(2), log.into()));
        world.clean_up().unwrap();
        checks::is_atomic(&world.groups, (&groups, "v"), &[commit.told()]).unwrap();
    }
}

#[test]
fn a_coordinator_that_wakes_after_its_record_was_removed_does_not_commit_again() {
    let mut world = World::new();
    let commit = world.commit(blind("v"));
    world.run_to("commit");
    world.carry_out(0);
    world.lose_answer(0);
    let settle = world.asked.split_off(0);
    for group in [LEFT, RIGHT, DEFAULT] {
        world.sweep_hastily(group);
        world.run_for(Duration::ZERO);
    }
    checks::nothing_is_left(&world.groups).unwrap();
    world.asked.extend(settle);
    world.run_until_done();
    assert_eq!(commit.outcome(), Outcome::Unknown);
    assert_eq!(checks::is_atomic(&world.groups, (&[LEFT, RIGHT], "v"), &[]), Ok(true));
}

#[test]
fn a_coordinator_whose_replica_lags_learns_its_start_from_the_refusal() {
    let mut world = World::new();
    world.groups.lagging = Some(world.groups.reader(DEFAULT));
    world.abandon(blind("dead"), "commit");
    world.clean_up().unwrap();
    world.groups.take_log();
    let commit = world.commit(blind("v"));
    world.run_until_done();
    assert_eq!(commit.outcome(), committed_at(1));
    assert_eq!(world.groups.take_log().matches("commit").count(), 2);
}

#[test]
fn a_default_key_space_that_stays_away_makes_the_outcome_unknown_in_bounded_time() {
    let mut world = World::new();
    let commit = world.commit(blind("v"));
    world.run_to("commit");
    world.down.insert(DEFAULT);
    world.asked.clear();
    assert!(world.run_until_done() < Duration::from_secs(10));
    assert_eq!(commit.outcome(), Outcome::Unknown);
    assert_eq!(world.groups.prepared(LEFT).len(), 1, "it does not guess");
}
