//! The leaders of groups that were created on one host send their heartbeats together.

use synod_consensus::{
    Ballot, Config, GroupId, HardState, Instant, LogIndex, Membership, Protocol, Role,
    SnapshotMeta, StoreId,
};
use synod_group::recording::{InitialState, RecordedGroup};
use synod_group::{GroupConfig, GroupEffects, Input};
use synod_storage::GroupLog;

/// When a group that began to lead at `since` sends its next heartbeats, and their interval, in microseconds.
fn next_heartbeats(group: GroupId, since: Instant) -> (u64, u64) {
    let store = StoreId(1);
    let consensus = Config::local_network(store, Protocol::Raft, 1);
    let interval = consensus.heartbeat_interval.as_micros() as u64;
    let config = GroupConfig {
        group,
        consensus,
        incarnation: 1,
        returns: 0,
        trailing_bytes: 0,
        injected_fault: None,
    };
    let membership = Membership::of_voters([store]);
    let snapshot = SnapshotMeta { index: LogIndex::ZERO, ballot: Ballot::ZERO, membership };
    let log = GroupLog {
        hard_state: HardState::default(),
        snapshot,
        generation: 0,
        entries: Vec::new(),
        removed_before: LogIndex::ZERO,
    };
    let initial = InitialState { config, log, applied: LogIndex::ZERO, started: Instant(0) };
    let mut recorded = RecordedGroup::begin(&initial, false);
    let mut effects = GroupEffects::default();
    recorded.handle(since, Input::Tick);
    recorded.take_effects(&mut effects);
    recorded.handle(since, Input::Persisted(effects.writes[0].id));
    assert_eq!(recorded.group().replica().soft_state().role, Role::Leader);
    // The first ones leave at once.
    recorded.handle(since, Input::Tick);
    (recorded.group().next_timeout().0, interval)
}

#[test]
fn those_of_created_groups_leave_at_the_same_time() {
    let times = [10_000_001, 10_012_345].map(|since| {
        let (at, interval) = next_heartbeats(GroupId::FIRST_CREATED, Instant(since));
        assert_eq!(at % interval, 0);
        at
    });
    assert_eq!(times[0], times[1]);
    let (at, interval) = next_heartbeats(GroupId::DEFAULT, Instant(10_000_001));
    assert_ne!(at % interval, 0, "a group that every node has does not wait for others");
}
