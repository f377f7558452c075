//! Reads of several groups: they return one consistent state, however busy the keys are.

use crate::world::*;
use std::time::Duration;
use synod_consensus::GroupId;
use synod_mvcc::{Attempt, Fate, TransactionCommand, TransactionId};
use synod_transaction::{Reason, Rejection, Snapshots, TRANSACTION_LEASE, TransactionFault};

/// The value of the first key in each group.
fn values(found: Snapshots) -> Vec<Option<String>> {
    let first = found.unwrap().into_values().map(|mut snapshot| snapshot.keys.remove(0));
    first.map(|kv| Some(String::from_utf8(kv?.value.into()).unwrap())).collect()
}

/// Reads `k`, while `disturb` runs before every request to a group. The read must leave nothing behind.
fn read_while(
    world: &mut World,
    groups: &[GroupId],
    mut disturb: impl FnMut(&mut Groups, GroupId),
) -> Vec<Option<String>> {
    let read = world.read(groups, &["k"]);
    while world.is_running(read.actor) {
        if let Some((_, effect)) = world.asked.first().filter(|_| read.told().is_none()) {
            disturb(&mut world.groups, effect.group);
        }
        world.step();
    }
    values(read.outcome())
}

#[test]
fn a_read_needs_no_entry_and_reads_all_groups_but_one_twice() {
    let (mut world, all) = (World::new(), [DEFAULT, LEFT, RIGHT]);
    world.groups.put(DEFAULT, "k", "1").unwrap();
    for (count, log) in [(1, "read"), (2, "read, read, read"), (3, "read, read, read, read, read")]
    {
        let disturb = |groups: &mut Groups, group| _ = groups.put(group, "other", "");
        let found = read_while(&mut world, &all[..count], disturb);
        assert_eq!(found, [Some("1".to_owned()), None, None][..count]);
        assert_eq!(world.groups.take_log(), log);
    }
}

/// At any time at least one of the two keys is present, but each is absent whenever it is read, unless guards prevent that.
fn reads_both_as_absent(is_compacted: bool, fault: Option<TransactionFault>) -> bool {
    let mut world = World::new();
    world.config.injected_fault = fault;
    let found = read_while(&mut world, &[LEFT, RIGHT], |groups, group| {
        if group != DEFAULT && groups.put(if group == LEFT { RIGHT } else { LEFT }, "k", "").is_ok()
        {
            let _ = groups.delete(group, "k");
        }
        if is_compacted {
            groups.compact(group);
        }
    });
    checks::nothing_is_left(&world.groups).unwrap();
    found == [None, None]
}

#[test]
fn keys_that_take_turns_are_never_read_as_both_absent() {
    assert!(!reads_both_as_absent(false, None));
    assert!(reads_both_as_absent(false, Some(TransactionFault::ReadOnce)));
}

#[test]
fn a_compaction_hides_no_deletion_from_a_read() {
    assert!(!reads_both_as_absent(true, None));
}

#[test]
fn a_read_that_a_commit_comes_between_is_not_a_mix() {
    let mut world = World::new();
    let read = world.read(&[LEFT, RIGHT], &["k"]);
    world.exchange(0);
    let held = world.asked.split_off(0);
    world.commit(blind("v"));
    world.run_for(Duration::ZERO);
    world.asked.extend(held);
    world.run_until_done();
    assert_eq!(values(read.outcome()), [Some("v".to_owned()), Some("v".to_owned())]);
}

#[test]
fn a_read_ends_the_transaction_of_a_dead_coordinator() {
    for (before, value, wait) in
        [("commit", None, TRANSACTION_LEASE), ("resolve", Some("v".to_owned()), Duration::ZERO)]
    {
        let (mut world, all) = (World::new(), [DEFAULT, LEFT, RIGHT]);
        world.abandon(blind_in(&all, "v"), before);
        let read = world.read(&all, &["k"]);
        assert_eq!(world.run_until_done(), wait);
        assert_eq!(values(read.outcome()), vec![value; 3]);
    }
}

#[test]
fn guards_get_a_read_through_constant_writes() {
    let (mut world, all, mut count) = (World::new(), [DEFAULT, LEFT, RIGHT], 0);
    let found = read_while(&mut world, &all, |groups, _| {
        count += 1;
        all.into_iter().for_each(|group| _ = groups.put(group, "k", &count.to_string()));
    });
    assert!(found.iter().all(Option::is_some));
    let log = world.groups.take_log();
    assert!(log.contains("prepare") && !log.contains("pause"), "{log}");
    checks::nothing_is_left(&world.groups).unwrap();
}

/// Each commit is followed at once by the prepares of the next.
#[test]
fn a_pause_gets_a_read_through_constant_commits() {
    let (mut world, both, mut count) = (World::new(), [LEFT, RIGHT], 0_u128);
    let id = |count: u128| TransactionId(count.to_be_bytes());
    let resolve = |groups: &mut Groups, id, fate| {
        both.map(|group| groups.apply(group, TransactionCommand::Resolve(id, fate).into()).unwrap())
    };
    let found = read_while(&mut world, &both, |groups, _| {
        resolve(groups, id(count), Fate::Committed);
        count += 1;
        let attempt = Attempt { transaction: id(count), ..Attempt::default() };
        let prepare = TransactionCommand::Prepare(attempt, putting("k", &count.to_string()));
        if !both.iter().all(|group| groups.apply(*group, prepare.clone().into()).is_ok()) {
            resolve(groups, id(count), Fate::Aborted);
        }
    });
    assert!(found[0].is_some() && found[0] == found[1], "{found:?}");
    assert!(world.groups.take_log().contains("pause"));
    checks::nothing_is_left(&world.groups).unwrap();
}

#[test]
fn a_group_that_is_away_or_deleted_is_named_and_holds_up_no_other() {
    let mut world = World::new();
    world.down.insert(LEFT);
    let read = world.read(&[LEFT, RIGHT], &["k"]);
    world.run_until_done();
    assert_eq!(read.outcome(), Err((LEFT, Reason::Unreachable)));
    assert!(!world.groups.take_log().contains("prepare"));
    world.groups.deleted.insert(RIGHT);
    let read = world.read(&[DEFAULT, RIGHT], &["k"]);
    assert_eq!(world.run_until_done(), Duration::ZERO);
    assert_eq!(read.outcome(), Err((RIGHT, Reason::Rejected(Rejection::NoSuchGroup))));
}

#[test]
fn a_read_of_too_many_bytes_is_refused() {
    let mut world = World::new();
    world.groups.put(LEFT, "k", &"v".repeat(synod_transaction::READ_BYTES_MAX / 2)).unwrap();
    let (once, twice) = (world.read(&[LEFT], &["k"]), world.read(&[LEFT], &["k", "k"]));
    world.run_until_done();
    assert!(once.outcome().is_ok());
    assert_eq!(twice.outcome().err(), Some((LEFT, Reason::Rejected(Rejection::TooLarge))));
}
