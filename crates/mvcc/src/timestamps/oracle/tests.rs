//! One test for each guarantee of the timestamp oracle.

use super::*;
use crate::{Refusal, Revision};
use proptest::prelude::*;
use synod_consensus::StoreId;

fn at(ms: u64) -> Instant {
    Instant(1_000_000 + ms * 1000)
}

fn ballot(round: u64) -> Option<Ballot> {
    Some(Ballot { round, store: StoreId(1) })
}

fn leading() -> TimestampOracle {
    let mut keeper = TimestampOracle::new();
    keeper.leadership(ballot(1));
    keeper
}

fn reserved(from_ms: u64, through_ms: u64) -> Applied {
    let result = Ok(Reply::TimestampsReserved { from_ms, through_ms });
    Applied { revision: Revision(1), result }
}

fn reserve(through_ms: u64) -> Option<Command> {
    Some(Command::ReserveTimestamps { through_ms })
}

/// An oracle with its first window.
fn ready() -> TimestampOracle {
    let mut keeper = leading();
    assert_eq!(keeper.draw(at(0)), None, "nothing is reserved");
    assert_eq!(keeper.next_timeout(), Instant::default());
    assert_eq!(keeper.poll(at(0)), reserve(3000));
    assert_eq!(keeper.poll(at(0)), None, "one at a time");
    keeper.applied(at(10), &reserved(0, 3000), true);
    keeper
}

#[test]
fn no_entry_is_proposed_without_requests() {
    let mut keeper = leading();
    assert_eq!((keeper.poll(at(0)), keeper.next_timeout()), (None, Instant::NEVER));
    let mut keeper = ready();
    assert_eq!((keeper.poll(at(10_000)), keeper.next_timeout()), (None, Instant::NEVER));
}

#[test]
fn time_goes_on_with_the_clock_and_a_counter_within_a_millisecond() {
    let mut keeper = ready();
    assert_eq!(keeper.draw(at(10)), Some(Timestamp::of(1, 0)));
    assert_eq!(keeper.draw(at(10)), Some(Timestamp::of(1, 1)));
    assert_eq!(keeper.draw(at(15)), Some(Timestamp::of(6, 0)));
    assert_eq!(keeper.draw(at(12)), Some(Timestamp::of(6, 1)), "never backwards");
}

#[test]
fn a_full_millisecond_flows_over_into_the_next() {
    let mut keeper = ready();
    let window = keeper.window.as_mut().unwrap();
    window.next = Timestamp::of(1, Timestamp::COUNTER_MAX);
    assert_eq!(keeper.draw(at(10)), Some(Timestamp::of(1, Timestamp::COUNTER_MAX)));
    assert_eq!(keeper.draw(at(10)), Some(Timestamp::of(2, 0)));
    keeper.window.as_mut().unwrap().next = Timestamp::of(3000, Timestamp::COUNTER_MAX);
    assert!(keeper.draw(at(10)).is_some());
    assert_eq!(keeper.draw(at(10)), None, "the window is used up");
}

#[test]
fn the_window_is_refilled_at_half_while_there_is_demand() {
    let mut keeper = ready();
    assert!(keeper.draw(at(20)).is_some());
    let refill_at = keeper.next_timeout();
    assert_eq!(keeper.poll(Instant(refill_at.0 - 1)), None);
    assert_eq!(refill_at, at(10 + 1500), "at 1501 of 3000");
    assert_eq!(keeper.poll(refill_at), reserve(6000));
    assert_eq!(keeper.draw(at(2000)), Some(Timestamp::of(1991, 0)), "meanwhile it goes on");
    keeper.applied(at(2001), &reserved(3000, 6000), true);
    assert_eq!(keeper.draw(at(4000)), Some(Timestamp::of(3991, 0)));
}

#[test]
fn a_window_used_up_is_an_answer_that_comes_later() {
    let mut keeper = ready();
    assert_eq!(keeper.draw(at(10 + 3000)), None);
    assert_eq!(keeper.next_timeout(), at(10 + 1500), "overdue");
    assert_eq!(keeper.poll(at(10 + 60_000)), reserve(60_001 + 3000));
    keeper.applied(at(70_000), &reserved(3000, 63_001), true);
    assert_eq!(keeper.draw(at(60_011)), Some(Timestamp::of(60_002, 0)));
}

#[test]
fn a_bound_that_was_too_low_is_learned() {
    let mut keeper = leading();
    keeper.draw(at(0));
    assert_eq!(keeper.poll(at(0)), reserve(3000));
    keeper.applied(at(1), &reserved(8000, 8000), true);
    assert_eq!(keeper.poll(at(1)), reserve(11_000), "without being asked again");
    keeper.applied(at(2), &reserved(8000, 11_000), true);
    assert_eq!(keeper.draw(at(2)), Some(Timestamp::of(8001, 0)));
}

#[test]
fn nothing_outlives_its_tenure_or_its_state() {
    let changes: [fn(&mut TimestampOracle); 3] = [
        |keeper| keeper.leadership(None),
        |keeper| keeper.leadership(ballot(2)),
        TimestampOracle::state_replaced,
    ];
    for change in changes {
        let mut keeper = ready();
        change(&mut keeper);
        assert_eq!(keeper.draw(at(20)), None);
        let mut keeper = ready();
        keeper.draw(at(10 + 2000));
        assert!(keeper.poll(at(10 + 2000)).is_some());
        change(&mut keeper);
        keeper.applied(at(2011), &reserved(3000, 6000), true);
        assert_eq!(keeper.draw(at(2012)), None, "a reservation of the tenure before");
    }
}

#[test]
fn a_reservation_of_another_store_ends_the_window() {
    let mut keeper = ready();
    assert!(keeper.draw(at(10)).is_some());
    keeper.applied(at(11), &reserved(3000, 6000), false);
    assert_eq!(keeper.draw(at(11)), None, "others are above");
    assert_eq!(keeper.poll(at(11)), reserve(9000));
}

#[test]
fn a_failure_is_tried_again_after_a_pause() {
    let mut keeper = leading();
    keeper.draw(at(0));
    assert!(keeper.poll(at(0)).is_some());
    keeper.failed(at(1));
    assert_eq!((keeper.poll(at(2)), keeper.next_timeout()), (None, at(101)));
    assert_eq!(keeper.poll(at(101)), reserve(3000));
    let refused = Applied { revision: Revision(1), result: Err(Refusal::StaleLessor) };
    keeper.applied(at(102), &refused, true);
    assert!(!keeper.is_busy());
}

/// Events of a few stores that lead in turn, with different clocks.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Another store becomes leader, whether or not the last proposal is still in flight.
    Lead(usize),
    Draw,
    /// The leader's command is proposed, and applied everywhere.
    Propose,
    /// The leader's command is applied everywhere, but its proposer never learns that.
    ProposeUnknown,
    /// The leader's command is proposed and lost.
    Lose,
    Wait(u64),
    Restart(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        1 => (0usize..3).prop_map(Step::Lead),
        8 => Just(Step::Draw),
        4 => Just(Step::Propose),
        1 => Just(Step::ProposeUnknown),
        1 => Just(Step::Lose),
        3 => prop_oneof![0u64..20, 0u64..9000].prop_map(Step::Wait),
        1 => (0usize..3).prop_map(Step::Restart),
    ]
}

proptest! {
    #[test]
    fn every_timestamp_is_above_all_before_it(steps in proptest::collection::vec(step(), 1..120)) {
        let mut keepers = vec![TimestampOracle::new(); 3];
        let (mut leader, mut round, mut now_ms, mut bound_ms) = (0, 1, 0, 0);
        let mut last = None;
        keepers[leader].leadership(ballot(round));
        for step in steps {
            // The clocks differ, and one of them runs at half the rate.
            let now = |store: usize| match store {
                0 => at(now_ms),
                1 => at(now_ms + 100_000),
                _ => at(now_ms / 2),
            };
            match step {
                Step::Lead(next) => {
                    round += 1;
                    keepers[leader].leadership(None);
                    leader = next;
                    keepers[leader].leadership(ballot(round));
                }
                Step::Draw => {
                    let drawn = keepers[leader].draw(now(leader));
                    if let Some(drawn) = drawn {
                        prop_assert!(Some(drawn) > last, "{drawn} after {last:?}");
                        prop_assert!(drawn.millis() <= bound_ms);
                        last = Some(drawn);
                    }
                }
                Step::Propose | Step::ProposeUnknown | Step::Lose => {
                    let proposed = keepers[leader].poll(now(leader));
                    let Some(Command::ReserveTimestamps { through_ms }) = proposed else { continue };
                    if !matches!(step, Step::Propose) {
                        keepers[leader].failed(now(leader));
                    }
                    if matches!(step, Step::Lose) {
                        continue;
                    }
                    let from_ms = bound_ms;
                    bound_ms = bound_ms.max(through_ms);
                    for (store, keeper) in keepers.iter_mut().enumerate() {
                        let own = store == leader && matches!(step, Step::Propose);
                        keeper.applied(now(store), &reserved(from_ms, bound_ms), own);
                    }
                }
                Step::Wait(ms) => now_ms += ms,
                Step::Restart(store) => {
                    keepers[store] = TimestampOracle::new();
                    if store == leader {
                        round += 1;
                        keepers[store].leadership(ballot(round));
                    }
                }
            }
        }
    }
}
