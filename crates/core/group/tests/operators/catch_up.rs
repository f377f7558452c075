//! A follower catches up with one snapshot while clients write, and one that stalls holds the log back only within a limit.

use super::{BOTH, World};
use bytes::Bytes;
use std::time::Duration;
use synod_consensus::{LogIndex, Protocol};
use synod_group::{Backlog, Input, SnapshotEffect};

/// The time between two writes, in which a host also takes one step of a snapshot.
const STEP: Duration = Duration::from_millis(100);
const CHUNKS: u64 = 20;
/// More than a session may be idle.
const FINISH_STEPS: u32 = 150;

/// Plays the hosts of a leader and of a follower that was away.
struct Hosts {
    world: World,
    leader: usize,
    follower: usize,
    requests: u64,
    snapshots_begun: u32,
    /// The input that ends a snapshot, and in how many steps it comes.
    finishing: Option<(u32, Input)>,
}

impl Hosts {
    fn new(protocol: Protocol, allowed_bytes: usize) -> Self {
        let mut world = World::new(protocol, None);
        let leader = world.leader();
        let follower = (leader + 1) % 3;
        world.handle(leader, Input::AllowCatchUp(allowed_bytes));
        let mut hosts =
            Self { world, leader, follower, requests: 0, snapshots_begun: 0, finishing: None };
        for _ in 0..50 {
            hosts.write_and_flush(false);
        }
        hosts.world.pool.clear();
        assert_eq!(hosts.kept_entries(), 0, "the log keeps nothing for an absent follower");
        hosts
    }

    fn applied(&self, place: usize) -> LogIndex {
        self.world.members[place].group().status().applied
    }

    fn kept_entries(&self) -> u64 {
        let first = self.world.members[self.leader].group().replica().first_index();
        self.applied(self.leader).next().0 - first.0
    }

    fn write_and_flush(&mut self, is_follower_connected: bool) {
        self.requests += 1;
        self.world.propose(self.leader, self.requests, "a command");
        let away = self.follower;
        self.world.pass(STEP, |from, to, _| is_follower_connected || (from != away && to != away));
        self.world.handle(self.leader, Input::Flushed(self.applied(self.leader)));
    }

    fn step(&mut self) {
        self.write_and_flush(true);
        self.carry_out_all();
        match self.finishing.take() {
            Some((0, input)) => self.world.handle(self.follower, input),
            Some((steps, input)) => self.finishing = Some((steps - 1, input)),
            None => {}
        }
    }

    fn carry_out_all(&mut self) {
        for (place, effect) in std::mem::take(&mut self.world.snapshots) {
            if let Some(input) = self.carry_out(effect) {
                self.world.handle(place, input);
            }
        }
    }

    fn carry_out(&mut self, effect: SnapshotEffect) -> Option<Input> {
        match effect {
            SnapshotEffect::Open { session } => {
                Some(Input::SnapshotOpened { session, index: self.applied(self.leader) })
            }
            SnapshotEffect::ReadChunk { session, number, .. } => {
                let chunk = Bytes::from_static(b"chunk");
                let last = number + 1 == CHUNKS;
                Some(Input::ChunkRead { session, number, resume: chunk.clone(), chunk, last })
            }
            SnapshotEffect::Begin { .. } => {
                self.snapshots_begun += 1;
                None
            }
            SnapshotEffect::WriteChunk { from, session, number, .. } => {
                Some(Input::ChunkWritten { from, session, number, accepted: true, request: None })
            }
            SnapshotEffect::Finish { from, session } => {
                let generation = Some(self.snapshots_begun.into());
                let ready = Input::InstallReady { from, session, generation };
                self.finishing = Some((FINISH_STEPS, ready));
                None
            }
            SnapshotEffect::Switch { index, .. } => Some(Input::Applied(index)),
            _ => None,
        }
    }

    fn backlog(&self) -> Option<Backlog> {
        self.world.members[self.leader].group().backlogs().first().map(|(_, backlog)| *backlog)
    }
}

#[test]
fn one_snapshot_suffices_however_much_is_written_meanwhile() {
    for protocol in BOTH {
        let mut hosts = Hosts::new(protocol, 1 << 20);
        (0..400).for_each(|_| hosts.step());
        assert_eq!(hosts.snapshots_begun, 1);
        assert!(hosts.applied(hosts.follower).next() >= hosts.applied(hosts.leader));
        assert_eq!((hosts.kept_entries(), hosts.backlog()), (0, None));
        hosts.world.replays();
    }
}

#[test]
fn one_snapshot_suffices_if_a_host_needs_long_for_a_chunk() {
    for is_sender_slow in [true, false] {
        let mut hosts = Hosts::new(Protocol::Raft, 1 << 20);
        (0..15).for_each(|_| hosts.step());
        assert_eq!(hosts.snapshots_begun, 1);
        let slow = if is_sender_slow { hosts.leader } else { hosts.follower };
        let mut held = Vec::new();
        for _ in 0..FINISH_STEPS {
            hosts.write_and_flush(true);
            held.extend(hosts.world.snapshots.extract_if(.., |(place, _)| *place == slow));
            hosts.carry_out_all();
        }
        hosts.world.snapshots.splice(..0, held);
        (0..400).for_each(|_| hosts.step());
        assert_eq!(hosts.snapshots_begun, 1);
        assert!(hosts.applied(hosts.follower).next() >= hosts.applied(hosts.leader));
        hosts.world.replays();
    }
}

#[test]
fn a_session_whose_chunk_the_host_has_dropped_ends_soon() {
    for is_sender in [true, false] {
        let mut hosts = Hosts::new(Protocol::Raft, 1 << 20);
        (0..15).for_each(|_| hosts.step());
        for _ in 0..FINISH_STEPS {
            hosts.write_and_flush(true);
            for (place, effect) in std::mem::take(&mut hosts.world.snapshots) {
                let input = match effect {
                    SnapshotEffect::ReadChunk { session, .. } if is_sender => {
                        Some(Input::ChunkDropped { from: None, session })
                    }
                    SnapshotEffect::WriteChunk { from, session, .. } if !is_sender => {
                        Some(Input::ChunkDropped { from: Some(from), session })
                    }
                    other => hosts.carry_out(other),
                };
                input.into_iter().for_each(|input| hosts.world.handle(place, input));
            }
        }
        assert!((2..=4).contains(&hosts.snapshots_begun), "{}", hosts.snapshots_begun);
        hosts.world.replays();
    }
}

#[test]
fn without_room_for_the_log_one_snapshot_follows_the_other() {
    let mut hosts = Hosts::new(Protocol::Raft, 0);
    (0..400).for_each(|_| hosts.step());
    assert!(hosts.snapshots_begun > 1);
}

#[test]
fn the_log_gives_a_follower_up_once_it_needs_more_than_is_allowed() {
    let mut hosts = Hosts::new(Protocol::Raft, 1 << 20);
    (0..100).for_each(|_| hosts.step());
    assert!(hosts.kept_entries() > 50);
    assert!(matches!(hosts.backlog(), Some(Backlog::Snapshot { is_outdated: false, .. })));

    hosts.world.handle(hosts.leader, Input::AllowCatchUp(100));
    assert_eq!(hosts.kept_entries(), 0);
    assert!(matches!(hosts.backlog(), Some(Backlog::Snapshot { is_outdated: true, .. })));
}

#[test]
fn a_follower_whose_disk_hangs_does_not_keep_its_snapshot_open_for_ever() {
    let mut hosts = Hosts::new(Protocol::Raft, 1 << 20);
    (0..100).for_each(|_| hosts.step());
    let Some(Backlog::Snapshot { session, .. }) = hosts.backlog() else { panic!("no snapshot") };
    hosts.world.pass(Duration::from_mins(15), |_, _, _| true);
    let closed = (hosts.leader, SnapshotEffect::Close { session });
    assert!(hosts.world.snapshots.contains(&closed));
}
