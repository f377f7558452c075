//! The queues and timers of a leader.

use crate::common::{definition, submitted};
use synod_saga_rules::limits::{SERVICE_CALLS_MAX, STUCK_MILLISECONDS};
use synod_saga_rules::{Kind, Outcome, Request, Schedule, Summary, Task};

#[test]
fn a_service_that_hangs_delays_only_its_own_transactions() {
    let (mut schedule, saga) = (Schedule::default(), submitted(definition(Kind::Saga, 1)));
    let started: usize =
        (0..1000).map(|gid| schedule.update(&gid.to_string(), Some(&saga), 0).len()).sum();
    assert_eq!((started, schedule.pop(0)), (SERVICE_CALLS_MAX, None));
    let mut other = saga.clone();
    other.definition.steps[0].forward = "http://s0:81?do".into();
    assert_eq!(schedule.update("other", Some(&other), 0).len(), 1);
    assert_eq!(schedule.update("other", Some(&other), 0).len(), 0, "its call is running");

    schedule.end("0", Task::Forward(0));
    let next = schedule.pop(0).unwrap();
    assert_eq!(*next, SERVICE_CALLS_MAX.to_string());
    assert_eq!((schedule.update(&next, Some(&saga), 0).len(), schedule.pop(0)), (1, None));
}

#[test]
fn errors_count_as_stuck_after_a_while_and_ongoing_work_never() {
    let mut schedule = Schedule::default();
    for (gid, outcome) in
        [("a", Outcome::Unknown(String::new())), ("b", Outcome::Ongoing(String::new()))]
    {
        let mut saga = submitted(definition(Kind::Saga, 1));
        let call = saga.call(&saga.agenda()[0]).unwrap();
        saga.record(&call, &outcome, 0);
        assert_eq!(schedule.update(gid, Some(&saga), 0), []);
    }
    assert_eq!((schedule.pop(999), schedule.pop(1000)), (None, Some("a".into())));
    assert_eq!(schedule.summary(STUCK_MILLISECONDS - 1), Summary { open: 2, ..Summary::default() });
    let longest = Some((0, "http://s0".to_owned()));
    assert_eq!(schedule.summary(STUCK_MILLISECONDS), Summary { open: 2, stuck: 1, longest });
    for gid in ["a", "b"] {
        schedule.update(gid, None, 0);
    }
    assert_eq!((schedule.summary(u64::MAX), schedule.next_timer_ms()), (Summary::default(), None));
}

#[test]
fn nothing_times_out_while_the_time_is_in_doubt() {
    let tcc = Request::Prepare(definition(Kind::Tcc, 0)).decide(None, 0).unwrap();
    let (mut schedule, late_ms) = (Schedule::default(), 1 << 40);
    schedule.pause_timeouts(true);
    assert!(schedule.update("g", Some(&tcc), late_ms).is_empty());
    let again_ms = schedule.next_timer_ms().unwrap();
    schedule.pause_timeouts(false);
    assert_eq!(schedule.pop(again_ms).as_deref(), Some("g"));
    assert_eq!(schedule.update("g", Some(&tcc), again_ms)[0].task, Task::TimeOut);
}

#[test]
fn a_retry_does_not_wait_for_the_time_of_clocks_that_were_ahead() {
    let (mut saga, ahead_ms) = (submitted(definition(Kind::Saga, 1)), 1 << 40);
    let call = saga.call(&saga.agenda()[0]).unwrap();
    saga.record(&call, &Outcome::Unknown("500".into()), ahead_ms);
    assert!(Schedule::default().update("g", Some(&saga), ahead_ms).is_empty());
    assert_eq!(Schedule::default().update("g", Some(&saga), 5)[0].task, Task::Forward(0));
}
