//! A member with a damaged state gives up the leadership, stays a full voter, and never goes back to an older state.

use super::{BOTH, World};
use bytes::Bytes;
use std::time::Duration;
use synod_consensus::{LogIndex, StoreId};
use synod_group::{
    ControlRefused, Damage, GroupMessage, Input, Outcome, RefusedReason, Repair, RequestId,
    SnapshotEffect,
};

const ALL: fn(usize, usize, &GroupMessage) -> bool = |_, _, _| true;

impl World {
    fn damage(&mut self, place: usize, damage: Damage) {
        self.handle(place, Input::Damaged { damage, repair: Repair::Rebuild });
    }

    fn applied(&self, place: usize) -> LogIndex {
        self.members[place].group().status().applied
    }

    /// Waits until a member is asked for a snapshot. Returns its place and the session.
    fn await_source(&mut self) -> (usize, u64) {
        for _ in 0..100 {
            let opened = self.snapshots.drain(..).find_map(|(place, effect)| match effect {
                SnapshotEffect::Open { session } => Some((place, session)),
                _ => None,
            });
            match opened {
                Some(opened) => return opened,
                None => self.pass(Duration::from_millis(100), ALL),
            }
        }
        panic!("no member is asked for a snapshot");
    }

    fn offer(&mut self, (source, session): (usize, u64), index: LogIndex) {
        self.handle(source, Input::SnapshotOpened { session, index });
        self.deliver(ALL);
    }

    fn has_asked(&self, place: usize, is_it: impl Fn(&SnapshotEffect) -> bool) -> bool {
        self.snapshots.iter().any(|(asker, effect)| *asker == place && is_it(effect))
    }
}

#[test]
fn the_leadership_goes_to_the_best_state_and_does_not_return() {
    for protocol in BOTH {
        let mut world = World::new(protocol, None);
        let first = world.leader();
        let (second, third) = ((first + 1) % 3, (first + 2) % 3);
        world.damage(second, Damage::Degraded);
        world.pass(Duration::from_millis(100), ALL);
        world.damage(first, Damage::Degraded);
        world.pass(Duration::from_millis(100), ALL);
        assert_eq!(world.leader(), third);
        world.transfer(third, 1, first);
        let refused = RefusedReason::Control(ControlRefused::NotCaughtUp);
        assert_eq!(world.outcome(1), Some(Outcome::Refused(refused)));

        world.damage(third, Damage::Halted);
        world.pass(Duration::from_secs(1), ALL);
        let last = world.members[world.leader()].group().status().soft_state;
        world.pass(Duration::from_secs(10), ALL);
        assert_ne!(world.leader(), third);
        assert_eq!(world.members[world.leader()].group().status().soft_state, last);
        world.replays();
    }
}

#[test]
fn a_member_keeps_its_log_while_it_is_rebuilt_and_refuses_an_older_state() {
    for protocol in BOTH {
        let mut world = World::new(protocol, None);
        let leader = world.leader();
        let (damaged, other) = ((leader + 1) % 3, (leader + 2) % 3);
        let begins = |it: &SnapshotEffect| matches!(it, SnapshotEffect::BeginRebuild { .. });
        world.damage(damaged, Damage::Degraded);
        let (source, old) = (world.await_source(), world.applied(damaged));
        world.propose(leader, 1, "applied before");
        world.pass(Duration::from_millis(200), ALL);
        world.offer(source, old);
        assert!(!world.has_asked(damaged, begins));

        let (source, session) = world.await_source();
        let index = world.applied(source);
        world.offer((source, session), index);
        assert!(world.has_asked(damaged, begins));
        world.propose(leader, 2, "needs the damaged member");
        world.propose(damaged, 3, "refused");
        world.pass(Duration::from_millis(200), |from, to, _| from != other && to != other);
        assert!(world.applied.contains(&RequestId(2)));
        assert_eq!(world.outcome(3), Some(Outcome::Refused(RefusedReason::NoLeader)));
        assert_eq!(world.committed[damaged], ["applied before"]);

        let log = |world: &World| {
            let replica = world.members[damaged].group().replica();
            (replica.promised(), replica.first_index(), replica.last_index())
        };
        let (before, from) = (log(&world), StoreId(source as u64 + 1));
        let (chunk, resume) = (Bytes::new(), Bytes::new());
        world.handle(source, Input::ChunkRead { session, number: 0, chunk, resume, last: true });
        world.deliver(ALL);
        world.handle(
            damaged,
            Input::ChunkWritten { from, session, number: 0, accepted: true, request: None },
        );
        world.handle(damaged, Input::InstallReady { from, session, generation: Some(0) });
        assert!(world.has_asked(damaged, |it| *it
            == SnapshotEffect::SwitchToRebuilt { generation: 0, index }));
        assert_eq!(log(&world), before);
        assert_eq!(world.committed[damaged], ["applied before", "needs the damaged member"]);
        world.replays();
    }
}
