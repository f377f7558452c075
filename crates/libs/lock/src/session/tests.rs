//! The session's states by a table, and against a cluster that ends leases as early as it may,
//! under random delays.

use super::*;
use proptest::prelude::*;

const TTL: Duration = Duration::from_secs(12);
const GRACE: Duration = Duration::from_secs(20);

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn opened() -> Session {
    Session::opened(at(0), TTL, GRACE)
}

#[test]
fn without_answers_it_is_safe_then_in_jeopardy_then_over() {
    let mut session = opened();
    let table = [
        (0, State::Safe),
        (11, State::Safe),
        (12, State::Jeopardy),
        (31, State::Jeopardy),
        (32, State::Expired(End::GraceOver)),
    ];
    for (now, state) in table {
        assert_eq!(session.state(at(now)), state, "at {now}");
    }
    assert!(!session.poll(at(32)), "nothing is renewed that is over");
    assert_eq!(session.wake_at(at(32)), None);
}

#[test]
fn a_renewal_is_sent_at_a_third_and_again_until_it_is_answered() {
    let mut session = opened();
    assert_eq!(session.wake_at(at(0)), Some(at(4)));
    assert!(!session.poll(at(3)));
    assert!(session.poll(at(4)));
    assert!(!session.poll(at(4)), "it is under way");
    assert_eq!(session.wake_at(at(4)), Some(at(5)));
    assert!(session.poll(at(5)));
    session.renewed(at(5), TTL, at(6));
    assert_eq!(session.wake_at(at(6)), Some(at(9)), "a third behind the sending");
    assert_eq!(session.state(at(16)), State::Safe);
    assert_eq!(session.state(at(17)), State::Jeopardy);
}

#[test]
fn from_jeopardy_an_answer_leads_back_and_from_expired_none_does() {
    let mut session = opened();
    assert!(session.poll(at(13)));
    session.renewed(at(13), TTL, at(14));
    assert_eq!(session.state(at(14)), State::Safe);
    let mut over = opened();
    over.renewed(at(31), TTL, at(32));
    assert_eq!(over.state(at(32)), State::Expired(End::GraceOver));
    let mut gone = opened();
    gone.gone(at(1));
    gone.renewed(at(1), TTL, at(2));
    assert_eq!(gone.state(at(2)), State::Expired(End::Gone));
    let mut closed = opened();
    closed.close(at(1));
    closed.gone(at(2));
    assert_eq!(closed.state(at(2)), State::Expired(End::Closed));
}

#[test]
fn an_answer_that_comes_later_than_what_it_is_good_for_makes_nothing_safe() {
    let mut session = opened();
    session.renewed(at(4), TTL, at(20));
    assert_eq!(session.state(at(20)), State::Jeopardy);
}

#[test]
fn attempts_are_bounded_however_short_or_long_the_lease_is() {
    let interval = |ttl| Session::opened(at(0), ttl, at(0)).attempt_interval();
    assert_eq!(interval(Duration::from_millis(1)), ATTEMPT_INTERVAL_MIN);
    assert_eq!(interval(at(100_000)), ATTEMPT_INTERVAL_MAX);
}

/// The delays of one renewal and its answer in milliseconds, and whether it was lost.
#[derive(Clone, Debug)]
struct Way {
    there_ms: u64,
    back_ms: u64,
    lost: bool,
}

fn ways() -> impl Strategy<Value = Vec<Way>> {
    let way = (0u64..15_000, 0u64..15_000, prop::bool::weighted(0.3));
    let way = way.prop_map(|(there_ms, back_ms, lost)| Way { there_ms, back_ms, lost });
    prop::collection::vec(way, 1..60)
}

/// Runs a session against a cluster that ends the lease as early as it may. Returns whether the
/// session ever relied on an ended lease, or revived after it had expired.
fn relied_in_vain(ways: &[Way], bug: Option<SessionBug>) -> bool {
    let mut session = opened().with_bug(bug);
    let mut lease_until = TTL;
    let mut ways = ways.iter();
    // (arrives at, renewal was sent at, `None` for the renewal or `Some` for its answer), latest
    // first.
    let mut mail: Vec<(Duration, Duration, Option<bool>)> = Vec::new();
    let mut was_over = false;
    for step in 0..2_000u64 {
        let now = Duration::from_millis(step * 50);
        mail.sort_by_key(|one| std::cmp::Reverse(one.0));
        while mail.last().is_some_and(|one| one.0 <= now) {
            let (when, sent_at, answer) = mail.pop().unwrap();
            match answer {
                Some(true) => session.renewed(sent_at, TTL, now),
                Some(false) => session.gone(now),
                None => {
                    let lives = when < lease_until;
                    if lives {
                        lease_until = when + TTL;
                    }
                    let back = ways.next().map_or(10, |way| way.back_ms);
                    mail.push((when + Duration::from_millis(back), sent_at, Some(lives)));
                    mail.sort_by_key(|one| std::cmp::Reverse(one.0));
                }
            }
        }
        if session.poll(now) {
            let way = ways.next().cloned();
            let way = way.unwrap_or(Way { there_ms: 10, back_ms: 10, lost: false });
            if !way.lost {
                mail.push((now + Duration::from_millis(way.there_ms), now, None));
            }
        }
        let state = session.state(now);
        let back = was_over && !matches!(state, State::Expired(_));
        if back || (state == State::Safe && now >= lease_until) {
            return true;
        }
        was_over |= matches!(state, State::Expired(_));
    }
    false
}

proptest! {
    #[test]
    fn nobody_is_safe_whose_lease_is_over(ways in ways()) {
        prop_assert!(!relied_in_vain(&ways, None));
    }
}

#[test]
fn each_injected_fault_is_found() {
    let slow_answer = Way { there_ms: 0, back_ms: 9_000, lost: false };
    let lost = Way { there_ms: 0, back_ms: 0, lost: true };
    let mut ways = vec![Way { back_ms: 9_000, ..slow_answer.clone() }; 2];
    ways.extend(vec![lost; 58]);
    assert!(relied_in_vain(&ways, Some(SessionBug::CountFromAnswer)));
    assert!(!relied_in_vain(&ways, None));
    let mut session = opened().with_bug(Some(SessionBug::BackFromExpired));
    session.renewed(at(31), TTL, at(33));
    assert_eq!(session.state(at(33)), State::Safe, "a test above would see that");
}
