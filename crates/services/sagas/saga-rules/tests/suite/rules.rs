//! The order of calls, repeated and late requests, and expiry.

use crate::common::{Group, definition, step, submitted};
use synod_saga_rules::store::{self, Expiry};
use synod_saga_rules::{
    Definition, Kind, Options, Outcome, Refusal, Request, Status, Task, Transaction,
};

fn refused() -> Outcome {
    Outcome::Refused("409".into())
}

/// Makes the first call of the agenda, and returns its operation and step.
fn respond(transaction: &mut Transaction, outcome: &Outcome) -> Option<String> {
    let call = transaction.agenda().iter().find_map(|due| transaction.call(due))?;
    transaction.record(&call, outcome, 0);
    Some(format!("{} {}", call.operation, call.step_id))
}

fn remaining_calls(transaction: &mut Transaction) -> String {
    std::iter::from_fn(|| respond(transaction, &Outcome::Done)).collect::<Vec<_>>().join(", ")
}

fn with_branches(kind: Kind) -> Transaction {
    let prepared = Request::Prepare(definition(kind, 0)).decide(None, 0).unwrap();
    [0, 1, 1]
        .into_iter()
        .fold(prepared, |it, at| Request::Register(kind, step(at)).decide(Some(&it), 0).unwrap())
}

#[test]
fn a_saga_compensates_in_reverse_from_the_refused_step() {
    let mut saga = submitted(definition(Kind::Saga, 4));
    for outcome in [Outcome::Done, Outcome::Done, refused()] {
        respond(&mut saga, &outcome);
    }
    assert_eq!(respond(&mut saga, &refused()).unwrap(), "compensate 2", "it cannot be refused");
    assert_eq!(remaining_calls(&mut saga), "compensate 2, compensate 1, compensate 0");
    assert_eq!(
        (saga.progress.status, &*saga.progress.reason),
        (Status::Failed, "step 2 was refused: 409")
    );
}

#[test]
fn branches_are_called_in_the_order_of_dtm() {
    for (kind, confirmed, cancelled) in [
        (Kind::Tcc, "confirm 1, confirm 0", "cancel 1, cancel 0"),
        (Kind::Xa, "commit 0, commit 1", "rollback 0, rollback 1"),
    ] {
        let (submit, abort) =
            (Request::Submit(definition(kind, 0)), Request::Abort(kind, String::new()));
        for (request, other, calls) in [(&submit, &abort, confirmed), (&abort, &submit, cancelled)]
        {
            let mut decided = request.decide(Some(&with_branches(kind)), 0).unwrap();
            for late in [other, &Request::Register(kind, step(2))] {
                assert!(matches!(late.decide(Some(&decided), 0), Err(Refusal::TooLate(..))));
            }
            assert_eq!(remaining_calls(&mut decided), calls);
            assert_eq!(
                request.decide(Some(&decided), 9).as_ref(),
                Ok(&decided),
                "it can be repeated"
            );
        }
        assert_eq!(submit.decide(None, 0), Err(Refusal::NotFound));
    }
}

#[test]
fn the_submit_of_a_prepared_transaction_adds_headers_and_a_delay() {
    let with = |headers: [(&str, &str); 2], retry_interval_seconds, delay_seconds| {
        let headers = headers.map(|(name, value)| (name.into(), value.into())).into();
        let options =
            Options { headers, retry_interval_seconds, delay_seconds, ..Options::default() };
        Definition { options, ..definition(Kind::Message, 1) }
    };
    let prepared =
        Request::Prepare(with([("a", "old"), ("b", "old")], 7, 0)).decide(None, 0).unwrap();
    let message = Request::Submit(with([("B", "new"), ("c", "new")], 0, 9))
        .decide(Some(&prepared), 0)
        .unwrap();
    let options = &message.definition.options;
    let headers: Vec<_> =
        options.headers.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(
        (headers.join(" ").as_str(), options.retry_interval_seconds),
        ("a=old B=new c=new", 7)
    );
    assert_eq!(message.agenda()[0].due_ms, 9000);
}

#[test]
fn what_stays_prepared_times_out_or_is_asked_about() {
    let mut tcc = with_branches(Kind::Tcc);
    tcc.time_out(34_999);
    assert_eq!(tcc.progress.status, Status::Prepared);
    tcc.time_out(35_000);
    assert_eq!(remaining_calls(&mut tcc), "cancel 1, cancel 0");

    let message = Request::Prepare(definition(Kind::Message, 2)).decide(None, 0).unwrap();
    assert_eq!((message.agenda()[0].task, message.agenda()[0].due_ms), (Task::Query, 35_000));
    assert_eq!(remaining_calls(&mut message.clone()), "msg 00, action 0, action 1");
    let mut dropped = message;
    respond(&mut dropped, &refused());
    assert_eq!((dropped.progress.status, dropped.agenda()), (Status::Failed, vec![]));
}

#[test]
fn a_saga_aborts_after_its_retries_and_undoes_the_step_without_a_result() {
    let mut limited = definition(Kind::Saga, 2);
    limited.options.retry_limit = 2;
    let mut saga = submitted(limited);
    for (status, due_ms) in
        [(Status::Submitted, 1000), (Status::Submitted, 2000), (Status::Aborting, 0)]
    {
        respond(&mut saga, &Outcome::Unknown("500".into()));
        assert_eq!((saga.progress.status, saga.agenda()[0].due_ms), (status, due_ms));
    }
    assert_eq!(remaining_calls(&mut saga), "compensate 0");
}

#[test]
fn empty_urls_need_no_call_and_keep_the_order() {
    let mut sparse = definition(Kind::Saga, 3);
    (sparse.steps[1].forward, sparse.steps[1].backward) = Default::default();
    let mut saga = submitted(sparse);
    respond(&mut saga, &Outcome::Done);
    assert_eq!(respond(&mut saga, &refused()).unwrap(), "action 2");
    assert_eq!(saga.agenda().len(), 1);
    assert_eq!(remaining_calls(&mut saga), "compensate 2, compensate 0");
    assert_eq!(submitted(definition(Kind::Saga, 0)).progress.status, Status::Succeed);
}

#[test]
fn a_gid_is_not_shared_and_an_order_has_no_cycle() {
    let saga = submitted(definition(Kind::Saga, 2));
    for other in [definition(Kind::Saga, 3), definition(Kind::Message, 2)] {
        assert!(matches!(Request::Submit(other).decide(Some(&saga), 0), Err(Refusal::Invalid(_))));
    }
    for after in [[vec![1], vec![0]], [vec![], vec![2]], [vec![0], vec![]]] {
        let mut ordered = definition(Kind::Saga, 2);
        ordered.steps.iter_mut().zip(after).for_each(|(step, after)| step.after = after);
        let refusal = Request::Submit(ordered).decide(None, 0).unwrap_err();
        assert!(refusal.to_string().contains("could never begin"), "{refusal}");
    }
}

#[test]
fn only_finished_transactions_expire_and_a_late_expiry_spares_a_reused_gid() {
    let mut group = Group::new();
    let begin = |group: &mut Group, gid, steps, now_ms| {
        let saga = Request::Submit(definition(Kind::Saga, steps)).decide(None, now_ms).unwrap();
        group.apply(&store::write(gid, None, &saga).unwrap())
    };
    for (gid, steps, now_ms) in [("old", 0, 1), ("new", 0, 300), ("open", 1, 1)] {
        assert!(begin(&mut group, gid, steps, now_ms));
    }
    assert!(!begin(&mut group, "old", 1, 2));
    let mut expiry = Expiry::before(200);
    let command = expiry.next(&group.state(), 10).unwrap().unwrap();
    assert!(group.apply(&command));
    assert_eq!(expiry.next(&group.state(), 10), Ok(None));
    assert!(begin(&mut group, "old", 1, 400));
    assert!(!group.apply(&command));
    assert_eq!(store::gids(&group.state(), false, &store::after(""), 10).unwrap(), ["old", "open"]);
    assert_eq!(store::gids(&group.state(), false, &store::after("old"), 10).unwrap(), ["open"]);
    assert_eq!(store::gids(&group.state(), true, &store::after(""), 10).unwrap(), ["new"]);
}
