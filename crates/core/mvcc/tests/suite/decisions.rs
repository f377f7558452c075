//! Decisions, votes and pauses of cross-group transactions, rule by rule.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common::store::Store;
use crate::common::transactions::*;
use synod_mvcc::Fate::{Aborted, Committed};
use synod_mvcc::TransactionCommand::{Forget, Pause, Prepare, RaiseFloor, Resume, Settle, Vote};
use synod_mvcc::VoteStep::{Accept, Apply, Promise};
use synod_mvcc::{
    Commit, KeyRange, PAUSES_MAX, Refusal, Reply, Revision, Settlement, TransactionCommand,
    TransactionId, TransactionReply, VoteReply, VoteStep,
};

/// The start of the three-phase attempt of [`ID`].
const START: u64 = 7;

fn step(store: &mut Store, command: TransactionCommand) -> Result<TransactionReply, Refusal> {
    store.apply(&command.into()).result.map(|reply| match reply {
        Reply::Transaction(reply) => reply,
        other => panic!("{other:?}"),
    })
}

fn commit(store: &mut Store, transaction: TransactionId, start: u64) -> Result<(), Refusal> {
    let (part, attempt) = (part(Vec::new(), vec![write("a", "1")]), two_phase(transaction, start));
    let commit = Commit { part, author: None, attempt: Some(attempt) };
    step(store, TransactionCommand::Commit(commit)).map(drop)
}

fn settle(store: &mut Store, transaction: TransactionId, start: u64) -> Settlement {
    match step(store, Settle { transaction, start }) {
        Ok(TransactionReply::Settled(settlement)) => settlement,
        other => panic!("{other:?}"),
    }
}

fn vote(store: &mut Store, ballot: u64, what: VoteStep) -> VoteReply {
    match step(store, Vote { attempt: three_phase(ID, START), ballot, step: what }) {
        Ok(TransactionReply::Voted(reply)) => reply,
        other => panic!("{other:?}"),
    }
}

fn prepare_three_phase(store: &mut Store, start: u64) -> Result<(), Refusal> {
    step(store, Prepare(three_phase(ID, start), part(Vec::new(), vec![write("a", "1")]))).map(drop)
}

#[test]
fn a_commit_that_comes_after_the_abort_is_refused() {
    let mut store = store();
    assert_eq!(settle(&mut store, ID, 0), Settlement::Aborted);
    let before = everything(&store);
    assert_eq!(commit(&mut store, ID, 0), Err(Refusal::Closed { start: 1 }));
    assert_eq!(settle(&mut store, ID, 0), Settlement::Aborted);
    assert_eq!(everything(&store), before);
    assert_eq!(store.reader().all_decisions(), Ok(Vec::new()), "an abort has no record");
    assert_eq!(commit(&mut store, OTHER, 1), Ok(()), "the start of the refusal is open");
}

#[test]
fn a_commit_stands() {
    let mut store = store();
    commit(&mut store, ID, 0).unwrap();
    store.put("later", "1");
    assert_eq!(commit(&mut store, ID, 0), Err(Refusal::Closed { start: 1 }));
    settle(&mut store, OTHER, 1);
    let before = everything(&store);
    assert_eq!(settle(&mut store, ID, 0), Settlement::Committed(Revision(2)));
    assert_eq!(everything(&store), before);
}

#[test]
fn a_commit_whose_record_was_removed_is_never_called_aborted() {
    let mut store = store();
    commit(&mut store, ID, 0).unwrap();
    step(&mut store, Forget(vec![ID, ID, OTHER])).unwrap();
    assert_eq!(store.reader().decision(ID), Ok(None));
    let later = store.reader().ledger().unwrap();
    assert_eq!(later.decisions, 0);
    assert_eq!(settle(&mut store, ID, 0), Settlement::Forgotten);
    assert_eq!(settle(&mut store, OTHER, later.sequence), Settlement::Aborted);
}

#[test]
fn a_voter_keeps_its_promise_and_tells_what_it_has_accepted() {
    let mut store = store();
    prepare_three_phase(&mut store, START).unwrap();
    assert!(vote(&mut store, 0, Accept(Committed)).is_granted);
    let accepted = Some((0, Committed));
    let promised = VoteReply { is_granted: true, promised: 5, accepted, is_below_floor: false };
    assert_eq!(vote(&mut store, 5, Promise), promised);
    let before = everything(&store);
    for (ballot, step) in [(5, Promise), (4, Promise), (4, Accept(Aborted)), (0, Apply(Committed))]
    {
        assert_eq!(vote(&mut store, ballot, step), VoteReply { is_granted: false, ..promised });
        assert_eq!(everything(&store), before, "{step:?}");
    }
    assert_eq!(vote(&mut store, 5, Accept(Aborted)).accepted, Some((5, Aborted)));
    assert_eq!(values(&store.reader(), KeyRange::all()), blocked(), "to accept is not to apply");
}

#[test]
fn a_voter_that_applies_a_decision_has_accepted_it() {
    for (fate, keys) in [(Committed, 1), (Aborted, 0)] {
        let mut store = store();
        prepare_three_phase(&mut store, START).unwrap();
        assert!(vote(&mut store, 3, Apply(fate)).is_granted);
        assert_eq!(values(&store.reader(), KeyRange::all()).unwrap().len(), keys);
        assert_eq!(vote(&mut store, 4, Promise).accepted, Some((3, fate)));
    }
}

#[test]
fn the_floor_keeps_out_late_prepares_and_pre_commits() {
    for raises in [Forget(vec![ID]), RaiseFloor(START + 1)] {
        let mut store = store();
        assert!(!vote(&mut store, 0, Accept(Committed)).is_below_floor);
        step(&mut store, raises).unwrap();
        step(&mut store, RaiseFloor(1)).unwrap();
        let late = vote(&mut store, 0, Accept(Committed));
        assert!(!late.is_granted && late.is_below_floor);
        let resolving = vote(&mut store, 1, Accept(Aborted));
        assert!(resolving.is_granted && resolving.is_below_floor);
        let refused = prepare_three_phase(&mut store, START);
        assert_eq!(refused, Err(Refusal::Closed { start: START + 1 }));
        assert_eq!(prepare_three_phase(&mut store, START + 1), Ok(()));
        let two_phases = prepare_of(OTHER, Vec::new(), vec![write("b", "1")]);
        assert!(store.apply(&two_phases).result.is_ok(), "their starts are another count");
    }
}

#[test]
fn a_pause_refuses_only_the_prepares_of_others() {
    let mut store = store();
    step(&mut store, Pause(OTHER)).unwrap();
    step(&mut store, Pause(OTHER)).unwrap();
    assert_eq!(prepare_three_phase(&mut store, START), Err(Refusal::Paused));
    store.apply(&prepare_of(OTHER, vec![read("b", 0)], Vec::new())).result.unwrap();
    commit(&mut store, TransactionId([3; 16]), 0).unwrap();
    for has_lasted in [true, false] {
        assert_eq!(step(&mut store, Resume(OTHER)), Ok(TransactionReply::Resumed { has_lasted }));
    }
    assert_eq!(prepare_three_phase(&mut store, START), Ok(()));
}

#[test]
fn pauses_are_limited_and_all_must_end() {
    let mut store = store();
    let pauses: Vec<_> = (100..).take(PAUSES_MAX).map(|it| TransactionId([it; 16])).collect();
    for pause in &pauses {
        step(&mut store, Pause(*pause)).unwrap();
    }
    assert_eq!(step(&mut store, Pause(OTHER)), Err(Refusal::Paused));
    for pause in pauses {
        assert_eq!(prepare_three_phase(&mut store, START), Err(Refusal::Paused));
        step(&mut store, Resume(pause)).unwrap();
    }
    assert_eq!(prepare_three_phase(&mut store, START), Ok(()));
}
