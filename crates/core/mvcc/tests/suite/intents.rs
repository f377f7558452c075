//! Which requests an intent blocks, and with what refusal.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common::store::put;
use crate::common::transactions::*;
use bytes::Bytes;
use synod_mvcc::{
    Command, Compare, CompareOperator, CompareTarget, Delete, Fate, IntentWrite, KeyRange,
    LeaseEnd, LeaseId, Put, Range, Reply, Revision, Txn, TxnOperation,
};

#[test]
fn an_intent_stops_whoever_would_read_or_write_its_key() {
    let mut store = store();
    store.put("b", "old");
    store.apply(&prepare(vec![write("b", "new")])).result.unwrap();
    for range in [KeyRange::single(key("b")), within("a", "c"), KeyRange::all()] {
        assert_eq!(values(&store.reader(), range.clone()), blocked());
        assert_eq!(store.apply(&delete(range)).result, blocked());
    }
    assert_eq!(store.apply(&Command::Put(put("b", "x"))).result, blocked());
    for txn in txns_on("b") {
        assert_eq!(store.apply(&Command::Txn(txn)).result, blocked());
    }
    // Around it everything goes on.
    assert_eq!(values(&store.reader(), within("c", "z")), Ok(vec![]));
    store.put("a", "1").result.unwrap();
    store.apply(&delete(within("b\0", "z"))).result.unwrap();
    // And so does whatever is about the past.
    let past = Range { revision: Some(Revision(2)), ..Range::of(KeyRange::single(key("b"))) };
    assert_eq!(store.reader().range(&past).unwrap().keys[0].value, "old");
    let stale = store.reader().range_stale(&Range::of(KeyRange::single(key("b"))));
    assert_eq!(stale.unwrap().keys[0].value, "old");
    let before = store.reader();
    store.apply(&resolve(Fate::Committed)).result.unwrap();
    assert_eq!(values(&before, KeyRange::all()), blocked(), "as the reader's state was");
    let after = values(&store.reader(), KeyRange::single(key("b")));
    assert_eq!(after, Ok(vec![(key("b"), key("new"))]));
}

/// Transactions that touch a key in every way that there is.
fn txns_on(name: &'static str) -> Vec<Txn> {
    let compare = |range| Compare {
        range,
        operator: CompareOperator::Equal,
        target: CompareTarget::Version(77),
    };
    let fails = compare(KeyRange::single(key("none")));
    let failing = |operation| {
        let (compares, failure) = (vec![fails.clone()], vec![operation]);
        Txn { compares, success: Vec::new(), failure }
    };
    let written = failing(TxnOperation::Put(put(name, "x")));
    let mut txns = vec![written.clone(), failing(TxnOperation::Txn(written))];
    for range in [KeyRange::single(key(name)), KeyRange::all()] {
        let compares = vec![fails.clone(), compare(range.clone())];
        txns.push(Txn { compares, ..Txn::default() });
        txns.push(failing(TxnOperation::Range(Range::of(range.clone()))));
        txns.push(failing(TxnOperation::Delete(Delete { range, want_previous: false })));
    }
    txns
}

#[test]
fn a_branch_that_is_not_taken_meets_no_lock() {
    let mut store = store();
    store.apply(&prepare(vec![write("b", "new")])).result.unwrap();
    let txn = Txn { failure: vec![TxnOperation::Put(put("b", "x"))], ..Txn::default() };
    assert!(store.apply(&Command::Txn(txn)).result.is_ok());
}

#[test]
fn a_guard_lets_reads_pass_and_stops_writes() {
    let mut store = store();
    store.put("b", "old");
    store.apply(&prepare_of(ID, vec![read("b", 2)], vec![])).result.unwrap();
    assert_eq!(values(&store.reader(), KeyRange::all()), Ok(vec![(key("b"), key("old"))]));
    assert!(store.reader().read_only_txn(&read_only("b")).is_ok());
    assert!(store.apply(&Command::Txn(read_only("b"))).result.is_ok());
    assert_eq!(store.apply(&Command::Put(put("b", "x"))).result, blocked());
    assert_eq!(store.apply(&delete(KeyRange::all())).result, blocked());
    store.apply(&resolve(Fate::Committed)).result.unwrap();
    assert_eq!(store.reader().revision(), Revision(2));
    assert!(store.apply(&Command::Put(put("b", "x"))).result.is_ok());
}

fn read_only(name: &'static str) -> Txn {
    let compares = vec![Compare {
        range: KeyRange::single(key(name)),
        operator: CompareOperator::Greater,
        target: CompareTarget::Version(0),
    }];
    let success = vec![TxnOperation::Range(Range::of(KeyRange::all()))];
    Txn { compares, success, failure: Vec::new() }
}

#[test]
fn a_lease_is_not_ended_under_an_intent() {
    let lease = LeaseId(7);
    let attaches = IntentWrite::Put { value: Bytes::new(), lease };
    let prepares = [
        prepare(vec![(key("new"), attaches)]),
        prepare(vec![write("attached", "x")]),
        prepare(vec![(key("attached"), IntentWrite::Delete)]),
        prepare_of(ID, vec![read("attached", 2)], vec![]),
    ];
    for command in prepares {
        let mut store = store();
        for lease in [LeaseId(7), LeaseId(8)] {
            let grant = Command::LeaseGrant { lease, ttl_seconds: 9, linger_seconds: 0 };
            store.apply(&grant).result.unwrap();
        }
        store.apply(&Command::Put(Put { lease, ..put("attached", "") })).result.unwrap();
        store.apply(&Command::Put(Put { lease: LeaseId(8), ..put("spared", "") })).result.unwrap();
        store.apply(&command).result.unwrap();
        let before = everything(&store);
        assert_eq!(store.apply(&Command::LeaseRevoke { lease }).result, blocked());
        assert_eq!(everything(&store), before);
        let leases = vec![lease, LeaseId(8)];
        let expire =
            Command::LeaseExpire { epoch: 0, granted_through: 9, leases, lingered: Vec::new() };
        let (leases, blocked) = (vec![LeaseId(8)], vec![ID]);
        let ended = Ok(Reply::LeaseEnd(LeaseEnd { ended: leases, blocked, ..LeaseEnd::default() }));
        assert_eq!(store.apply(&expire).result, ended, "the others end");
        store.apply(&resolve(Fate::Committed)).result.unwrap();
        let ended = Ok(Reply::LeaseEnd(LeaseEnd { ended: vec![lease], ..LeaseEnd::default() }));
        assert_eq!(store.apply(&expire).result, ended, "the next time");
    }
}

#[test]
fn a_committed_key_is_attached_to_its_lease() {
    let mut store = store();
    let lease = LeaseId(7);
    store.apply(&Command::LeaseGrant { lease, ttl_seconds: 9, linger_seconds: 0 }).result.unwrap();
    store.apply(&Command::Put(Put { lease, ..put("b", "") })).result.unwrap();
    let attaches = IntentWrite::Put { value: Bytes::new(), lease };
    store.apply(&prepare(vec![(key("a"), attaches), write("b", "")])).result.unwrap();
    assert_eq!(store.reader().lease_keys(lease).unwrap(), [key("b")]);
    store.apply(&resolve(Fate::Committed)).result.unwrap();
    assert_eq!(store.reader().lease_keys(lease).unwrap(), [key("a")], "and b is detached");
}
