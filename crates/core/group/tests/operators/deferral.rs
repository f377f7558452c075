//! Deferred work saves messages and batches entries, ends by itself, and delays nothing that a client waits on.

use super::{BOTH, World};
use std::time::Duration;
use synod_consensus::{Body, Protocol, StoreId};
use synod_group::limits::{DEFERRAL, DEFERRAL_CONSENT, DEFERRED_ENTRIES_MAX};
use synod_group::{GroupMessage, Input, Outcome, RequestId};

/// A world in which all members defer, with the places of the leader and of a follower.
fn deferring(protocol: Protocol) -> (World, usize, usize) {
    let mut world = World::new(protocol, None);
    (0..3).for_each(|place| world.handle(place, Input::Defer(true)));
    world.deliver(|_, _, _| true);
    let leader = world.leader();
    // The first entry after a consent may be the follower's own, so it is announced at once.
    put(&mut world, leader, 1);
    world.pass(DEFERRAL * 5, |_, _, _| true);
    world.committed.iter_mut().for_each(Vec::clear);
    (world, leader, (leader + 1) % 3)
}

/// Proposes and delivers while no time passes. Returns the receivers of commit messages.
fn put(world: &mut World, place: usize, request: u64) -> Vec<usize> {
    world.propose(place, request, "value");
    let mut receivers = Vec::new();
    while !world.pool.is_empty() {
        let (from, to, message) = world.pool.remove(0);
        if let GroupMessage::Consensus(message) = &message
            && matches!(message.body, Body::Commit { .. })
        {
            receivers.push(to);
        }
        world.handle(to, Input::Receive { from: StoreId(from as u64 + 1), message });
    }
    receivers
}

/// Lets time pass without heartbeats. Members tick only when they have asked for it.
fn wait_without_heartbeats(world: &mut World, time: Duration) {
    let is_heartbeat = |message: &GroupMessage| {
        let GroupMessage::Consensus(message) = message else { return false };
        matches!(message.body, Body::Heartbeat { .. })
    };
    let end = world.now.after(time);
    while world.now < end {
        world.now = world.now.after(Duration::from_millis(1));
        for place in 0..3 {
            if world.members[place].group().next_timeout() <= world.now {
                world.handle(place, Input::Tick);
            }
        }
        world.deliver(|_, _, message| !is_heartbeat(message));
    }
}

#[test]
fn only_the_member_that_proposed_an_entry_learns_of_its_commit_at_once() {
    for protocol in BOTH {
        let (mut world, leader, follower) = deferring(protocol);
        assert_eq!(put(&mut world, leader, 2), [0; 0]);
        assert_eq!(put(&mut world, follower, 3), [follower]);
        assert_eq!(world.applied, [1, 2, 3].map(RequestId));
        let third = 3 - leader - follower;
        let counts = [leader, follower, third].map(|place| world.committed[place].len());
        assert_eq!(counts, [1, 2, 0], "{protocol}");
        world.replays();
    }
}

#[test]
fn the_last_entry_is_applied_everywhere_without_another_write_or_heartbeat() {
    for protocol in BOTH {
        let (mut world, leader, _) = deferring(protocol);
        put(&mut world, leader, 2);
        wait_without_heartbeats(&mut world, DEFERRAL * 3);
        assert!(world.committed.iter().all(|applied| applied.len() == 1), "{protocol}");
    }
}

#[test]
fn a_linearizable_read_waits_for_no_timer() {
    for protocol in BOTH {
        let (mut world, leader, follower) = deferring(protocol);
        put(&mut world, leader, 2);
        world.handle(follower, Input::Read { request: RequestId(3), deadline: world.soon() });
        world.deliver(|_, _, _| true);
        assert_eq!(world.outcome(3), Some(Outcome::ReadReady), "{protocol}");
        assert_eq!(world.committed[follower].len(), 1);
    }
}

#[test]
fn a_member_that_stops_deferring_gets_everything_at_once() {
    for protocol in BOTH {
        let (mut world, leader, follower) = deferring(protocol);
        put(&mut world, leader, 2);
        put(&mut world, leader, 3);
        world.handle(follower, Input::Defer(false));
        world.deliver(|_, _, _| true);
        assert_eq!(world.committed[follower].len(), 2, "{protocol}");
        assert_eq!(put(&mut world, leader, 4), [follower]);
    }
}

#[test]
fn a_consent_expires_if_its_withdrawal_is_lost() {
    let (mut world, leader, follower) = deferring(Protocol::Raft);
    world.handle(follower, Input::Defer(false));
    world.pool.clear();
    assert!(!put(&mut world, leader, 2).contains(&follower));
    world.pass(DEFERRAL_CONSENT, |_, _, _| true);
    assert!(put(&mut world, leader, 3).contains(&follower));
}

#[test]
fn entries_are_applied_in_batches_of_a_bounded_size() {
    let (mut world, leader, follower) = deferring(Protocol::Raft);
    for sent in 1..=5 * DEFERRED_ENTRIES_MAX {
        put(&mut world, leader, 1 + sent);
        // The commit of the last one is not announced yet.
        let deferred = sent - 1 - world.committed[follower].len() as u64;
        assert_eq!(deferred, (sent - 1) % (DEFERRED_ENTRIES_MAX + 1));
    }
}
