//! Increments, and puts that keep a lease.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common::store::{Store, put};
use crate::common::transactions::*;
use bytes::Bytes;
use synod_mvcc::{
    Command, Commit, Fate, Increment, IntentWrite, KeyRange, KeyUse, LeaseId, Part, Put, Refusal,
    TransactionCommand, Update, UpdateRefusal,
};

fn increment(name: &'static str, by: i64, min: i64, max: i64) -> (Bytes, IntentWrite) {
    (key(name), IntentWrite::Update(Update::Increment(Increment { by, min, max })))
}

fn set_value(name: &'static str, value: &'static str) -> (Bytes, IntentWrite) {
    (key(name), IntentWrite::Update(Update::Value(key(value))))
}

fn commit(writes: Vec<(Bytes, IntentWrite)>) -> Command {
    let part = Part { writes, ..Part::default() };
    TransactionCommand::Commit(Commit { part, ..Commit::default() }).into()
}

fn all_values(store: &Store) -> Vec<(Bytes, Bytes)> {
    values(&store.reader(), KeyRange::all()).unwrap()
}

#[test]
fn updates_keep_leases_and_an_absent_key_counts_as_zero() {
    let lease = LeaseId(7);
    let writes = vec![increment("a", -3, 0, 0), set_value("b", "new"), increment("c", -2, -2, 9)];
    for commands in [vec![commit(writes.clone())], vec![prepare(writes), resolve(Fate::Committed)]]
    {
        let mut store = store();
        let grant = Command::LeaseGrant { lease, ttl_seconds: 9, linger_seconds: 0 };
        store.apply(&grant).result.unwrap();
        store.apply(&Command::Put(Put { lease, ..put("a", "3") })).result.unwrap();
        store.apply(&Command::Put(Put { lease, ..put("b", "old") })).result.unwrap();

        for command in commands {
            store.apply(&command).result.unwrap();
        }
        let expected = [(key("a"), key("0")), (key("b"), key("new")), (key("c"), key("-2"))];
        assert_eq!(all_values(&store), expected);
        assert_eq!(store.reader().lease_keys(lease).unwrap(), [key("a"), key("b")]);
    }
}

#[test]
fn a_refused_update_changes_nothing() {
    let mut store = store();
    store.put("one", "1");
    store.put("text", "1 bolt");
    store.put("empty", "");
    let before = everything(&store);
    for (update, reason) in [
        (increment("one", -2, 0, 9), UpdateRefusal::OutOfBounds),
        (increment("one", 9, 0, 9), UpdateRefusal::OutOfBounds),
        (increment("one", i64::MAX, i64::MIN, i64::MAX), UpdateRefusal::OutOfBounds),
        (increment("text", 1, 0, 9), UpdateRefusal::NotAnInteger),
        (increment("empty", 1, 0, 9), UpdateRefusal::NotAnInteger),
        (set_value("absent", "1"), UpdateRefusal::KeyNotFound),
    ] {
        let writes = vec![write("a", "1"), update];
        for command in [commit(writes.clone()), prepare(writes)] {
            assert_eq!(store.apply(&command).result, Err(Refusal::Update { at: 1, reason }));
            assert_eq!(everything(&store), before);
        }
    }
}

#[test]
fn an_increment_waits_for_a_prepared_one() {
    let mut store = store();
    let add_one = || vec![increment("n", 1, 0, 9)];
    store.apply(&prepare(add_one())).result.unwrap();
    assert_eq!(store.apply(&commit(add_one())).result, blocked());
    assert_eq!(store.apply(&prepare_of(OTHER, Vec::new(), add_one())).result, blocked());

    store.apply(&resolve(Fate::Committed)).result.unwrap();
    store.apply(&commit(add_one())).result.unwrap();
    assert_eq!(all_values(&store), [(key("n"), key("2"))]);
}

#[test]
fn only_an_increment_needs_the_right_to_read() {
    let mut read = Vec::new();
    let mut note = |used: KeyUse<'_>| {
        if let KeyUse::Read(range) = used {
            read.push(range.start.clone());
        }
        Ok::<(), ()>(())
    };
    commit(vec![set_value("a", "1"), increment("b", 1, 0, 9)]).each_use(&mut note).unwrap();
    assert_eq!(read, [key("b")]);
}

#[test]
fn updates_are_written_as_documented() {
    let command = commit(vec![set_value("a", "v"), increment("b", -1, 0, 3)]);
    let bytes = Bytes::from_static(b"\x01\x14\x02\0\0\x02\x01a\x05\x01v\x01b\x06\x01\0\x06\0\0");
    assert_eq!(command.encode(), bytes);
    assert_eq!(Command::decode(bytes), Ok(command));
}
