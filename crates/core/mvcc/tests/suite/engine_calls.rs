//! Cross-group transactions cost nothing while they are not used: without intents, every request
//! makes exactly the engine calls that it made before intents existed.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common::recorder::Recorder;
use crate::common::store::{Store, put};
use crate::common::transactions::{
    ID, OTHER, part, prepare_of, read, resolve, three_phase, two_phase, write,
};
use bytes::Bytes;
use std::sync::Arc;
use synod_consensus::{Origin, StoreId};
use synod_mvcc::{
    Command, Commit, Compare, CompareOperator, CompareTarget, Delete, Fate, KeyRange,
    KeySpaceOptions, LeaseId, Put, Range, RangeEnd, Reply, Revision, TransactionCommand, Txn,
    TxnOperation, VoteStep,
};

/// A store that remembers no current values, so that every lookup is seen.
fn store() -> (Recorder, Store) {
    let engine = Recorder::default();
    let options = KeySpaceOptions { value_cache_bytes_max: 0, ..KeySpaceOptions::default() };
    let store = Store::with(Arc::new(engine.clone()), options);
    (engine, store)
}

fn within(start: &'static str, end: &'static str) -> KeyRange {
    let end = RangeEnd::Before(Bytes::from_static(end.as_bytes()));
    KeyRange { start: Bytes::from_static(start.as_bytes()), end }
}

fn single(key: &'static str) -> KeyRange {
    KeyRange::single(Bytes::from_static(key.as_bytes()))
}

fn compare(range: KeyRange) -> Compare {
    let target = CompareTarget::Version(0);
    Compare { range, operator: CompareOperator::Greater, target }
}

fn txn() -> Txn {
    Txn {
        compares: vec![compare(single("b")), compare(within("b", "d"))],
        success: vec![
            TxnOperation::Range(Range::of(single("b"))),
            TxnOperation::Range(Range::of(within("b", "d"))),
            TxnOperation::Put(put("e", "1")),
            TxnOperation::Delete(Delete { range: within("f", "g"), want_previous: false }),
        ],
        failure: Vec::new(),
    }
}

/// What each request asks of the engine, one after the other.
fn calls_of_requests(engine: &Recorder, store: &mut Store) -> Vec<(&'static str, String)> {
    let lease = LeaseId(7);
    let attached = Put { lease, ..put("l", "1") };
    let claimant = Origin { store: StoreId(1), incarnation: 1, sequence: 1 };
    let delete = |range| Command::Delete(Delete { range, want_previous: true });
    let commands = [
        ("put", Command::Put(put("a", "1"))),
        ("put again", Command::Put(put("a", "2"))),
        ("put b", Command::Put(put("b", "1"))),
        ("put c", Command::Put(put("c", "1"))),
        ("txn", Command::Txn(txn())),
        ("delete one", delete(single("c"))),
        ("delete range", delete(within("a", "b"))),
        ("grant", Command::LeaseGrant { lease, ttl_seconds: 9, linger_seconds: 0 }),
        ("attach", Command::Put(attached.clone())),
        ("revoke", Command::LeaseRevoke { lease }),
        ("claim", Command::LessorEpoch { claimant }),
        ("grant again", Command::LeaseGrant { lease, ttl_seconds: 9, linger_seconds: 0 }),
        ("attach again", Command::Put(attached)),
        (
            "expire",
            Command::LeaseExpire {
                epoch: 1,
                granted_through: 9,
                leases: vec![lease],
                lingered: vec![],
            },
        ),
        ("compact", Command::Compact { revision: Revision(3) }),
    ];
    engine.take();
    let mut calls = Vec::new();
    for (name, command) in commands {
        store.apply(&command).result.unwrap();
        calls.push((name, engine.take()));
    }
    let reader = store.reader();
    engine.take();
    reader.range(&Range::of(single("b"))).unwrap();
    calls.push(("read one", engine.take()));
    reader.range(&Range::of(within("b", "d"))).unwrap();
    calls.push(("read range", engine.take()));
    reader.range(&Range { revision: Some(Revision(4)), ..Range::of(within("b", "d")) }).unwrap();
    calls.push(("read the past", engine.take()));
    let read_only = Txn { success: txn().success.drain(..2).collect(), ..txn() };
    reader.read_only_txn(&read_only).unwrap();
    calls.push(("read-only txn", engine.take()));
    calls
}

#[track_caller]
fn assert_calls(found: &[(&'static str, String)], expected: &[(&str, &str)]) {
    let found: Vec<String> = found.iter().map(|(name, calls)| format!("{name}: {calls}")).collect();
    let expected: Vec<String> =
        expected.iter().map(|(name, calls)| format!("{name}: {calls}")).collect();
    assert_eq!(found, expected, "\n{}", found.join("\n"));
}

/// No request asks for an intent, and a put of a new key asks for nothing.
const WITHOUT_INTENTS: &[(&str, &str)] = &[
    ("put", "write +version +event +state"),
    ("put again", "view, scan version, write +version +event +state"),
    ("put b", "write +version +event +state"),
    ("put c", "write +version +event +state"),
    (
        "txn",
        "view, scan version, scan version, scan version, scan version, scan version, \
         write +version +event +state",
    ),
    ("delete one", "view, scan version, write +version +event +state"),
    ("delete range", "view, scan version, write +version +event +state"),
    ("grant", "write +lease +state"),
    ("attach", "write +attachment +version +event +state"),
    (
        "revoke",
        "view, scan attachment, scan version, \
         write -attachment +version +event -lease +state",
    ),
    ("claim", "write +state"),
    ("grant again", "write +lease +state"),
    ("attach again", "view, scan version, write +attachment +version +event +state"),
    (
        "expire",
        "view, scan attachment, scan version, \
         write -attachment +version +event -lease +state",
    ),
    ("compact", "write +state"),
    ("read one", "scan version"),
    ("read range", "scan version"),
    ("read the past", "scan version"),
    ("read-only txn", "scan version, scan version, scan version, scan version"),
];

/// One lookup a key, one scan a range; nothing for what is about the past.
const WITH_INTENTS_ELSEWHERE: &[(&str, &str)] = &[
    ("put", "view, get intent, write +version +event +state"),
    ("put again", "view, get intent, scan version, write +version +event +state"),
    ("put b", "view, get intent, write +version +event +state"),
    ("put c", "view, get intent, write +version +event +state"),
    (
        "txn",
        "view, get intent, scan intent, scan version, scan version, get intent, \
         scan intent, get intent, scan intent, scan version, scan version, \
         scan version, write +version +event +state",
    ),
    ("delete one", "view, get intent, scan version, write +version +event +state"),
    ("delete range", "view, scan intent, scan version, write +version +event +state"),
    ("grant", "write +lease +state"),
    ("attach", "view, get intent, write +attachment +version +event +state"),
    (
        "revoke",
        "view, scan intent, scan attachment, scan attachment, scan version, \
         write -attachment +version +event -lease +state",
    ),
    ("claim", "write +state"),
    ("grant again", "write +lease +state"),
    ("attach again", "view, get intent, scan version, write +attachment +version +event +state"),
    (
        "expire",
        "view, scan intent, scan attachment, scan attachment, scan version, \
         write -attachment +version +event -lease +state",
    ),
    ("compact", "write +state"),
    ("read one", "get intent, scan version"),
    ("read range", "scan intent, scan version"),
    ("read the past", "scan version"),
    (
        "read-only txn",
        "get intent, scan intent, scan version, scan version, get intent, scan intent, \
         scan version, scan version",
    ),
];

#[test]
fn without_intents_nobody_asks_for_any() {
    let (engine, mut store) = store();
    assert_calls(&calls_of_requests(&engine, &mut store), WITHOUT_INTENTS);
}

#[test]
fn with_intents_elsewhere_a_key_costs_a_lookup_and_a_range_a_scan() {
    let (engine, mut store) = store();
    store.apply(&prepare()).result.unwrap();
    assert_calls(&calls_of_requests(&engine, &mut store), WITH_INTENTS_ELSEWHERE);
}

#[test]
fn once_the_last_intent_is_gone_nobody_asks_any_more() {
    let (engine, mut store) = store();
    store.apply(&prepare()).result.unwrap();
    store.apply(&resolve(Fate::Aborted)).result.unwrap();
    assert_calls(&calls_of_requests(&engine, &mut store), WITHOUT_INTENTS);
}

fn prepare() -> Command {
    prepare_of(ID, vec![read("y", 0)], vec![write("z", "value")])
}

#[test]
fn what_a_transaction_itself_asks_is_bounded_by_its_keys() {
    let (engine, mut store) = store();
    let commit = |name, attempt| {
        let part = part(vec![read("y", 0)], vec![write(name, "value")]);
        TransactionCommand::Commit(Commit { part, author: None, attempt }).into()
    };
    let step = VoteStep::Accept(Fate::Committed);
    let vote = TransactionCommand::Vote { attempt: three_phase(OTHER, 0), ballot: 0, step };
    let commands: [(_, Command, _); 9] = [
        (
            "prepare",
            prepare(),
            "view, get ledger, get prepared, write +intent +intent +prepared +state",
        ),
        (
            "resolve",
            resolve(Fate::Committed),
            "view, get prepared, get intent, get intent, \
             write -intent -intent +version +event -prepared +state",
        ),
        ("resolve again", resolve(Fate::Committed), "view, get prepared, write +state"),
        ("commit alone", commit("a", None), "write +version +event +state"),
        (
            "decide",
            commit("b", Some(two_phase(ID, 0))),
            "view, get ledger, get decision, get ledger, \
             write +version +event +decision +ledger +state",
        ),
        (
            "settle",
            TransactionCommand::Settle { transaction: ID, start: 0 }.into(),
            "view, get decision, write +state",
        ),
        ("vote", vote.into(), "view, get ledger, get decision, write +decision +ledger +state"),
        (
            "forget",
            TransactionCommand::Forget(vec![ID, OTHER]).into(),
            "view, get ledger, get decision, get decision, write -decision -decision +ledger +state",
        ),
        ("pause", TransactionCommand::Pause(ID).into(), "view, get ledger, write +ledger +state"),
    ];
    engine.take();
    for (name, command, calls) in commands {
        store.apply(&command).result.unwrap();
        assert_eq!(engine.take(), calls, "{name}");
    }
}

/// The leader of every group looks twice a second.
#[test]
fn a_look_for_records_scans_nothing_while_there_are_none() {
    let (engine, store) = store();
    let reader = store.reader();
    engine.take();
    assert!(
        reader.all_prepared().unwrap().is_empty() && reader.all_decisions().unwrap().is_empty()
    );
    assert_eq!(engine.take(), "get ledger");
}

/// A search would read a block of the value's size from every run of the engine.
#[test]
fn a_large_value_is_found_by_one_lookup_and_pushes_no_small_one_out_of_the_cache() {
    let engine = Recorder::default();
    let mut store = Store::with(Arc::new(engine.clone()), KeySpaceOptions::default());
    let large = Put { value: vec![7; 1 << 20].into(), want_previous: true, ..put("", "") };
    let large = |key: u8| Command::Put(Put { key: vec![key].into(), ..large.clone() });
    store.apply(&Command::Put(put("small", "1")));
    (0..40).for_each(|key| drop(store.apply(&large(key))));
    engine.take();
    store.apply(&Command::Put(put("small", "2")));
    assert_eq!(engine.take(), "write +version +event +state");
    let Ok(Reply::Put(reply)) = store.apply(&large(0)).result else { panic!("it is a put") };
    assert_eq!(reply.previous.unwrap().value.len(), 1 << 20);
    assert_eq!(engine.take(), "view, get version, write +version +event +state");
}
