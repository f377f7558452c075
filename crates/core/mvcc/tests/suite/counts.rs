//! The number of keys in a range is exact, and reads do not step over long runs of deleted keys.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common;
use crate::common::recorder::{Recorder, kind_of};
use crate::common::rig::{Rig, Step, same};
use crate::common::store::Store;
use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use std::ops::Bound;
use std::sync::Arc;
use synod_mvcc::{
    Command, Delete, GarbageCollection, KeyCounting, KeyRange, KeySpaceOptions, KeyValue, Put,
    Range, RangeEnd, RangeReply, Reader, Revision,
};
use synod_storage::{Engine, WriteBatch};

fn key(number: u32) -> Bytes {
    Bytes::from(format!("{number:05}"))
}

fn put(number: u32) -> Command {
    Command::Put(Put { key: key(number), ..Put::default() })
}

fn within(first: u32, keys: u32) -> KeyRange {
    KeyRange::from(key(first)..key(first + keys))
}

fn delete(first: u32, keys: u32) -> Command {
    Command::Delete(Delete { range: within(first, keys), want_previous: false })
}

/// A step of a run with more keys than blocks hold.
#[derive(Clone, Debug)]
enum Change {
    Take(Step),
    /// Compact everything older than so many revisions.
    Compact(i64),
    /// Read what was there so many revisions ago.
    Read(Range, i64),
}

fn change() -> impl Strategy<Value = Change> {
    const KEYS: u32 = 60;
    let range = (0..KEYS, 0..KEYS, 0u64..8, prop::bool::weighted(0.2)).prop_map(
        |(first, keys, limit, count_only)| Range {
            limit,
            count_only,
            ..Range::of(within(first, keys))
        },
    );
    prop_oneof![
        12 => (0..KEYS).prop_map(|number| Change::Take(Step::Apply(put(number)))),
        3 => (0..KEYS, 1u32..30).prop_map(|(first, keys)| Change::Take(Step::Apply(delete(first, keys)))),
        4 => (0..KEYS).prop_map(|number| Change::Take(Step::Apply(delete(number, 1)))),
        3 => (1usize..20).prop_map(|budget| Change::Take(Step::CollectGarbage(budget))),
        1 => Just(Change::Take(Step::Flush)),
        // Counts are saved only once the history has a digest.
        1 => Just(Change::Take(Step::Apply(Command::Checkpoint { id: 0 }))),
        1 => Just(Change::Take(Step::Crash)),
        1 => (0i64..20).prop_map(Change::Compact),
        8 => (range, 0i64..20).prop_map(|(range, ago)| Change::Read(range, ago)),
    ]
}

fn take(rig: &mut Rig, change: &Change) -> Result<(), String> {
    let newest = rig.model.revision().0;
    match change {
        Change::Take(step) => rig.take(step),
        Change::Compact(ago) => {
            rig.apply(&Command::Compact { revision: Revision((newest - ago).max(1)) })
        }
        Change::Read(range, ago) => {
            let revision = Some(Revision((newest - ago).max(1)));
            compare_walks(rig, &Range { revision, ..Range::of(range.range.clone()) })?;
            rig.take(&Step::Read(Range { revision, ..range.clone() }))
        }
    }
}

/// The first keys of a walk.
fn walk(
    reader: &Reader,
    range: &Range,
    is_descending: bool,
    limit: usize,
) -> Option<Vec<KeyValue>> {
    let (RangeEnd::Before(end), mut keys) = (range.range.end.clone(), Vec::new()) else {
        panic!("these ranges have an end")
    };
    let walked = reader.walk(
        range.range.start.clone()..end,
        range.revision.unwrap_or(reader.revision()),
        is_descending,
        &mut |it| {
            keys.push(it.clone());
            keys.len() < limit
        },
    );
    walked.ok().map(|()| keys)
}

fn compare_walks(rig: &Rig, range: &Range) -> Result<(), String> {
    for (descending, limit) in [(false, 100), (true, 100), (true, 2)] {
        let expected =
            rig.model.range(&Range { descending, limit, ..range.clone() }).ok().map(|it| it.keys);
        same("a walk", &walk(&rig.reader(), range, descending, limit as usize), &expected)?;
    }
    Ok(())
}

#[test]
fn a_descending_walk_steps_over_few_versions_and_deleted_keys() {
    let (engine, mut store) = with_deleted(1000);
    for number in (0..5000).chain([4998; 1000]) {
        store.apply(&put(number));
    }
    count(&mut store);
    engine.take_items();
    let found = walk(&store.reader(), &Range::of(within(0, DELETED)), true, 3).unwrap();
    let found: Vec<_> = found.into_iter().map(|it| (it.key, it.version)).collect();
    assert_eq!(found, [(key(4999), 1), (key(4998), 1001), (key(4997), 1)]);
    assert!((1..4 * BLOCK_KEYS).contains(&engine.take_items()));
}

proptest! {
    #![proptest_config(common::config(400))]

    #[test]
    fn counts_are_exact_whatever_was_deleted_and_created_again(changes in vec(change(), 1..200)) {
        let mut rig = Rig::new(KeySpaceOptions::default());
        for change in &changes {
            take(&mut rig, change).map_err(TestCaseError::fail)?;
        }
        rig.collect_all_garbage();
        rig.compare().map_err(TestCaseError::fail)?;
    }
}

const DELETED: u32 = 20_000;
const BLOCK_KEYS: usize = 50;

/// A store with many deleted keys.
fn with_deleted(spare_blocks: usize) -> (Recorder, Store) {
    let engine = Recorder::default();
    let options = KeySpaceOptions {
        block_keys: BLOCK_KEYS as u64,
        spare_blocks,
        ..KeySpaceOptions::default()
    };
    let mut store = Store::with(Arc::new(engine.clone()), options);
    for number in 0..DELETED {
        store.apply(&put(number));
    }
    store.apply(&delete(0, DELETED));
    (engine, store)
}

fn count(store: &mut Store) {
    while store.space.count_keys(100).unwrap() == KeyCounting::More {}
}

/// Reads a page of 10 keys. Returns the answer, and the number of keys that were stepped over.
fn page(engine: &Recorder, store: &Store, first: u32, ago: i64) -> (RangeReply, usize) {
    let reader = store.reader();
    let revision = Some(Revision(reader.revision().0 - ago));
    let range = Range { limit: 10, revision, ..Range::of(within(first, DELETED)) };
    engine.take_items();
    let reply = reader.range(&range).unwrap();
    (reply, engine.take_items())
}

#[test]
fn a_page_among_many_deleted_keys_steps_over_few_of_them() {
    let (engine, mut store) = with_deleted(1000);
    assert_eq!(page(&engine, &store, 0, 0), (RangeReply::default(), 0));
    // Scattered keys, and some that are neighbours.
    let created = || (0..DELETED).step_by(400).chain(7000..7100);
    created().for_each(|number| _ = store.apply(&put(number)));
    let expected = created().collect::<std::collections::BTreeSet<_>>().len() as u64;
    for first in [0, 1] {
        let (reply, steps) = page(&engine, &store, first, 0);
        assert_eq!((reply.keys.len(), reply.count), (10, expected - u64::from(first)));
        assert!(steps < 300, "{steps}");
    }
    // The same a little later, at a revision of before.
    store.apply(&delete(400, 1));
    store.apply(&put(401));
    let (reply, steps) = page(&engine, &store, 0, 2);
    assert_eq!((reply.keys[1].key.clone(), reply.count), (key(400), expected));
    assert!(steps < 300, "{steps}");
}

#[test]
fn sorted_reads_and_deletions_pass_over_deleted_keys_too() {
    let (engine, mut store) = with_deleted(1000);
    (7000..7100).for_each(|number| _ = store.apply(&put(number)));
    engine.take_items();
    let sorted = Range { descending: true, ..Range::of(within(0, DELETED)) };
    assert_eq!(store.reader().range(&sorted).unwrap().count, 100);
    store.apply(&delete(0, DELETED));
    let steps = engine.take_items();
    // Each of the 100 keys has three versions, and is read twice.
    assert!(steps < 700, "{steps}");
}

#[test]
fn without_spare_blocks_a_page_steps_over_two_blocks_once_they_are_counted() {
    let (engine, mut store) = with_deleted(0);
    for number in (5000..6000).rev() {
        store.apply(&put(number));
        if number % 7 == 0 {
            count(&mut store);
        }
    }
    count(&mut store);
    let (reply, steps) = page(&engine, &store, 5500, 0);
    assert_eq!((reply.keys.len(), reply.count), (10, 500));
    assert!(steps < 5 * BLOCK_KEYS, "{steps}");
}

#[test]
fn scattered_keys_begin_a_block_once_they_are_counted() {
    let (engine, mut store) = with_deleted(0);
    (30..DELETED).step_by(70).for_each(|number| _ = store.apply(&put(number)));
    count(&mut store);
    let (reply, steps) = page(&engine, &store, 7000, 0);
    assert_eq!((reply.keys.len(), reply.count), (10, 186));
    // Those of the blocks at the edges, and some before each key is sought.
    assert!(steps < 10 * 20 + 4 * BLOCK_KEYS, "{steps}");
}

#[test]
fn after_a_restart_deleted_keys_are_found_by_counting() {
    let (engine, mut store) = with_deleted(1000);
    (9000..9100).for_each(|number| _ = store.apply(&put(number)));
    let mut store = store.restart();
    let (reply, steps) = page(&engine, &store, 0, 0);
    assert_eq!(reply.count, 100);
    assert!(steps > DELETED as usize, "nothing is counted yet");
    count(&mut store);
    let (counted, steps) = page(&engine, &store, 0, 0);
    assert_eq!(counted, reply);
    assert!(steps < 1000, "{steps}");
}

/// Compacts all history, and removes it. The engine still has to step over what was removed.
fn remove_history(store: &mut Store) {
    let revision = store.apply(&put(99_999)).revision;
    store.apply(&Command::Compact { revision });
    while store.space.collect_garbage(1000).unwrap() == GarbageCollection::More {}
}

#[test]
fn reads_seek_past_the_removed_history_of_a_key() {
    let engine = Recorder::default();
    let mut store = Store::on(Arc::new(engine.clone()));
    for number in (0..10).chain([5; 5000]) {
        store.apply(&put(number));
    }
    remove_history(&mut store);
    let (reply, steps) = page(&engine, &store, 0, 0);
    assert_eq!((reply.count, reply.keys[5].version), (10, 5001));
    assert!(steps < 50, "{steps}");
    let found = walk(&store.reader(), &Range::of(within(0, 10)), true, 10).unwrap();
    assert!(found.iter().rev().eq(&reply.keys));
    let steps = engine.take_items();
    assert!(steps < 50, "{steps}");
}

#[test]
fn a_page_among_many_removed_keys_steps_over_few_of_them() {
    for spare_blocks in [0, 1000] {
        let (engine, mut store) = with_deleted(spare_blocks);
        remove_history(&mut store);
        (100..105).for_each(|number| _ = store.apply(&put(number)));
        count(&mut store);
        let (reply, steps) = page(&engine, &store, 101, 0);
        assert_eq!((reply.keys.len(), reply.count), (4, 4));
        assert!(steps < 5 * BLOCK_KEYS, "{steps} with {spare_blocks} spare blocks");
    }
}

#[test]
fn new_keys_are_separated_from_many_deleted_ones_without_other_counting() {
    let (engine, mut store) = with_deleted(0);
    let mut created = 0;
    for batch_keys in [1, 1, 300, 1, 70, 1] {
        (created..created + batch_keys).for_each(|number| _ = store.apply(&put(number)));
        created += batch_keys;
        engine.take_items();
        store.space.count_keys_among_deleted(10, 100).unwrap();
        let steps = engine.take_items();
        assert!(steps < 4 * batch_keys as usize + 200, "{steps} for {batch_keys} new keys");
        let (reply, steps) = page(&engine, &store, created - 1, 0);
        assert_eq!(reply.count, 1);
        assert!(steps < 5 * BLOCK_KEYS, "{steps} after {created} keys");
    }
}

#[test]
fn separating_new_keys_keeps_its_budget_and_leaves_the_rest_to_counting() {
    let (engine, mut store) = with_deleted(0);
    for _ in 0..5000 {
        store.apply(&put(20));
    }
    store.apply(&delete(20, 1));
    remove_history(&mut store);
    for number in [10, DELETED - 10] {
        store.apply(&put(number));
    }
    for steps_max in [1100, 0] {
        engine.take_items();
        store.space.count_keys_among_deleted(10, 100).unwrap();
        let steps = engine.take_items();
        assert!(steps <= steps_max, "{steps}");
    }
    count(&mut store);
    let (reply, steps) = page(&engine, &store, 1000, 0);
    assert_eq!(reply.count, 1);
    assert!(steps < 5 * BLOCK_KEYS, "{steps}");
}

/// Garbage collection removes older versions first, but reads do not rely on that.
#[test]
fn a_removed_version_hides_no_older_one() {
    let engine = Recorder::default();
    let mut store = Store::on(Arc::new(engine.clone()));
    for _ in 0..3 {
        store.apply(&put(1));
    }
    let view = engine.view();
    let mut stored = view.scan_keys((Bound::Unbounded, Bound::Unbounded)).map(Result::unwrap);
    let newest = stored.find(|it| kind_of(it) == "version").unwrap();
    let mut batch = WriteBatch::default();
    batch.remove(newest);
    engine.write(batch).unwrap();
    let mut store = store.restart();
    while store.space.count_keys(1).unwrap() == KeyCounting::More {}
    assert_eq!(store.reader().key_count(), Some(1));
    let (reply, _) = page(&engine, &store, 0, 0);
    assert_eq!((reply.count, reply.keys[0].version), (1, 2));
    assert_eq!(walk(&store.reader(), &Range::of(within(0, 10)), true, 10), Some(reply.keys));
}

/// A key space whose history has a digest, with so many keys.
fn store_with_digest(keys: u32) -> Store {
    let mut store = Store::on(Arc::new(synod_storage::MemoryEngine::new()));
    store.apply(&Command::Checkpoint { id: 0 });
    for number in 0..keys {
        store.apply(&put(number));
    }
    store
}

#[test]
fn saved_counts_spare_a_start_the_scan_but_only_in_their_own_state() {
    let saved = Bytes::from(store_with_digest(500).space.save_counts(0).unwrap());
    let count_after = |store: Store, saved: Bytes, later: &[Command]| {
        let mut store = store.restart();
        store.space.load_counts(saved);
        for command in later {
            store.apply(command);
        }
        store.reader().key_count()
    };
    assert_eq!(count_after(store_with_digest(500), saved.clone(), &[put(900)]), Some(501));
    assert_eq!(
        count_after(store_with_digest(499), saved.clone(), &[put(499)]),
        Some(500),
        "replayed"
    );
    assert_eq!(
        count_after(store_with_digest(499), saved.clone(), &[put(0)]),
        None,
        "another history"
    );
    assert_eq!(count_after(store_with_digest(501), saved.clone(), &[]), None, "too old");
    assert_eq!(
        count_after(store_with_digest(500), saved.slice(..saved.len() - 1), &[]),
        None,
        "torn"
    );
}

#[test]
fn overdue_steps_alone_collect_the_history_and_count_the_keys() {
    const STEP_EVENTS: usize = 16;
    const KEYS: u32 = 100;
    let mut store = store_with_digest(KEYS).restart();
    for number in 0..50 * KEYS {
        let revision = store.apply(&put(number % KEYS)).revision;
        if number.is_multiple_of(KEYS) {
            store.apply(&Command::Compact { revision });
        }
        while store.space.take_overdue_step(STEP_EVENTS) {
            if store.space.collect_garbage(STEP_EVENTS).unwrap() == GarbageCollection::Done {
                store.space.count_keys(STEP_EVENTS).unwrap();
            }
        }
    }
    assert_eq!(store.space.collect_garbage(1).unwrap(), GarbageCollection::Done);
    assert_eq!(store.reader().key_count(), Some(KEYS.into()));
}
