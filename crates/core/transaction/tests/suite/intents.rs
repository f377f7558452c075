//! Resolution of intents whose two-phase transactions are live, dead, decided or already forgotten.

use crate::world::*;
use std::time::Duration;
use synod_mvcc::{Refusal, TransactionId};
use synod_transaction::IntentResolution::{GaveUp, Resolved};
use synod_transaction::{Outcome, Reason, TRANSACTION_LEASE, TransactionFault};

#[test]
fn who_meets_a_live_transaction_waits_for_it_and_then_commits() {
    let mut world = World::new();
    let first = world.commit(blind("first"));
    world.run_to("commit");
    let held = world.asked.split_off(0);
    let second = world.commit(blind("second"));
    world.run_for(TRANSACTION_LEASE / 2);
    assert_eq!(second.told(), None);
    world.asked.extend(held);
    world.run_until_done();
    assert!(matches!(first.outcome(), Outcome::Committed { .. }));
    assert!(matches!(second.outcome(), Outcome::Committed { .. }));
    assert_eq!(world.groups.peek(LEFT, "k").unwrap(), "second");
    assert_eq!(world.groups.peek(RIGHT, "k").unwrap(), "second");
    assert!(!world.groups.take_log().contains("settle"));
}

#[test]
fn who_meets_a_dead_transaction_waits_for_its_lease_and_no_longer() {
    for next in [blind("second"), blind_in(&[RIGHT], "second"), in_three_phases(blind("second"))] {
        let mut world = World::new();
        world.abandon(blind("first"), "commit");
        let second = world.commit(next);
        let took = world.run_until_done();
        assert!(matches!(second.outcome(), Outcome::Committed { .. }));
        assert!(took >= TRANSACTION_LEASE, "ended after {took:?}");
        assert!(took < TRANSACTION_LEASE + Duration::from_millis(100), "ended after {took:?}");
        world.clean_up().unwrap();
        assert_eq!(checks::is_atomic(&world.groups, (&[LEFT, RIGHT], "first"), &[]), Ok(false));
    }
}

#[test]
fn an_intent_of_a_decided_transaction_ends_at_once() {
    let mut world = World::new();
    world.abandon(blind("v"), "resolve");
    let resolver = world.resolve(RIGHT, world.groups.prepared(RIGHT)[0]);
    assert_eq!((world.run_until_done(), resolver.outcome()), (Duration::ZERO, Resolved));
    assert_eq!(world.groups.peek(RIGHT, "k").unwrap(), "v");
}

#[test]
fn an_intent_that_was_resolved_and_forgotten_meanwhile_ends_without_an_entry() {
    let mut world = World::new();
    world.commit(blind("v"));
    world.run_to("resolve");
    let owner = world.groups.prepared(RIGHT)[0];
    world.clean_up().unwrap();
    world.groups.take_log();
    let resolver = world.resolve(RIGHT, owner);
    assert_eq!((world.run_until_done(), resolver.outcome()), (Duration::ZERO, Resolved));
    assert_eq!(world.groups.take_log(), "look up");
}

#[test]
fn a_late_prepare_cannot_join_what_a_resolver_has_ended() {
    let mut world = World::new();
    world.config.attempts_max = 1;
    let commit = world.commit(blind("v"));
    world.run_to("prepare");
    let left = world.asked.remove(0);
    world.exchange(0);
    world.config.injected_fault = Some(TransactionFault::ExpireAtOnce);
    world.drain(RIGHT);
    world.run_for(Duration::ZERO);
    world.asked.push(left);
    world.run_until_done();
    let closed = Reason::Refused(Refusal::Closed { start: 1 });
    assert_eq!(commit.outcome(), Outcome::Aborted(DEFAULT, closed));
    checks::is_atomic(&world.groups, (&[LEFT, RIGHT], "v"), &[commit.told()]).unwrap();
    checks::nothing_is_left(&world.groups).unwrap();
}

#[test]
fn a_prepare_that_arrives_after_the_abort_is_dropped() {
    let mut world = World::new();
    world.config.attempts_max = 1;
    let commit = world.commit(blind("v"));
    world.run_to("prepare");
    world.lose(1);
    world.run_until_done();
    assert_eq!(commit.outcome(), Outcome::Aborted(RIGHT, Reason::Unreachable));
    world.carry_out_late(0);
    assert_eq!(world.groups.prepared(RIGHT).len(), 1);
    world.clean_up().unwrap();
    checks::is_atomic(&world.groups, (&[LEFT, RIGHT], "v"), &[commit.told()]).unwrap();
}

#[test]
fn a_drain_ends_all_transactions_of_a_group_within_one_lease() {
    let mut world = World::new();
    for (key, before) in [("a", "commit"), ("b", "resolve"), ("c", "commit")] {
        let parts = [LEFT, RIGHT].map(|group| (group, putting(key, key)));
        world.abandon(synod_transaction::Spec::of(parts), before);
    }
    let drain = world.drain(LEFT);
    assert_eq!((world.run_until_done(), drain.outcome()), (TRANSACTION_LEASE, Resolved));
    assert_eq!(
        ["a", "b", "c"].map(|key| world.groups.peek(LEFT, key).is_some()),
        [false, true, false]
    );
    assert_eq!(world.groups.prepared(LEFT), []);
}

#[test]
fn nobody_waits_for_ever() {
    let mut world = World::new();
    world.abandon(blind("held"), "commit");
    world.down.insert(DEFAULT);
    let owner = world.groups.prepared(RIGHT)[0];
    let (resolver, drain) = (world.resolve(RIGHT, owner), world.drain(RIGHT));
    let (single, double) = (world.commit(blind_in(&[RIGHT], "1")), world.commit(blind("2")));
    let read = world.read(&[LEFT, RIGHT], &["k"]);
    let took = world.run_until_done();
    assert_eq!((resolver.outcome(), drain.outcome()), (GaveUp, GaveUp));
    let blocked = Reason::Refused(Refusal::BlockedByIntent(owner));
    assert_eq!(single.outcome(), Outcome::Aborted(RIGHT, blocked));
    assert_eq!(double.outcome(), Outcome::Aborted(LEFT, blocked));
    assert_eq!(read.outcome(), Err((RIGHT, blocked)));
    assert!(took < Duration::from_secs(15), "{took:?}");
}

#[test]
fn groups_that_are_away_are_given_up_in_bounded_time() {
    let mut world = World::new();
    world.down.extend([DEFAULT, LEFT, RIGHT]);
    let (resolver, drain) = (world.resolve(RIGHT, TransactionId([9; 16])), world.drain(RIGHT));
    let (commit, settled) = (world.commit(blind("v")), world.settle_id("id"));
    let read = world.read(&[LEFT], &["k"]);
    let took = world.run_until_done();
    assert_eq!((resolver.outcome(), drain.outcome()), (GaveUp, GaveUp));
    assert_eq!(commit.outcome(), Outcome::Aborted(LEFT, Reason::Unreachable));
    assert_eq!(settled.outcome(), Outcome::Unknown);
    assert_eq!(read.outcome(), Err((LEFT, Reason::Unreachable)));
    assert!(took < Duration::from_secs(25), "{took:?}");
}
