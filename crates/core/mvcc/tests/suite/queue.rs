//! Locks as queues. The rule that decides which claims hold is compared with a reference model, for
//! every short queue. Waiters run at random under a checker that sees the whole state, which also
//! finds the injected faults. Sequencers survive as text.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

#[allow(unreachable_pub, reason = "it is a module of this test alone")]
mod world;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use synod_mvcc::{
    Claim, ClaimQueue, KeyRange, LeaseId, LockName, Mode, QueueFault, Revision, Sequencer,
    SequencerError, Standing, standing,
};
use world::{Act, World, act, holds_naively};

/// So many random runs must find an injected fault. They are the same ones every time.
const RUNS: u32 = 400;

fn modes() -> [Mode; 4] {
    [Mode::Exclusive, Mode::Shared, Mode::permits(2).unwrap(), Mode::permits(3).unwrap()]
}

/// Every queue of up to five claims.
fn short_queues() -> Vec<Vec<Claim>> {
    let lock = LockName::new(b"q");
    let mut queues: Vec<Vec<Claim>> = vec![Vec::new()];
    let mut begin = 0;
    for length in 0..5 {
        let end = queues.len();
        for index in begin..end {
            for mode in modes() {
                let lease = LeaseId(length + 1);
                let key = lock.claim_key(lease, mode);
                let claim = Claim { key, mode, generation: Revision(length + 2), lease };
                queues.push([queues[index].clone(), vec![claim]].concat());
            }
        }
        begin = end;
    }
    queues
}

fn holding(queue: &[Claim]) -> Vec<&Claim> {
    let holds = |claim: &&Claim| standing(queue, &claim.key, claim.generation) == Standing::Holds;
    queue.iter().filter(holds).collect()
}

#[test]
fn in_every_short_queue_those_hold_whom_the_table_names() {
    for queue in short_queues() {
        let naively: Vec<_> = queue.iter().filter(|claim| holds_naively(&queue, claim)).collect();
        assert_eq!(holding(&queue), naively, "{queue:?}");
        assert_eq!(ClaimQueue { claims: queue.clone() }.holders().collect::<Vec<_>>(), naively);
        assert_eq!(naively.is_empty(), queue.is_empty(), "somebody holds: {queue:?}");
    }
}

#[test]
fn in_every_short_queue_those_who_hold_may_hold_together() {
    for queue in short_queues() {
        let holding = holding(&queue);
        for (index, one) in holding.iter().enumerate() {
            for other in &holding[..index] {
                assert!(one.mode == other.mode && one.mode != Mode::Exclusive, "{queue:?}");
            }
        }
        if let Some(Mode::Permits(count)) = holding.first().map(|claim| claim.mode) {
            assert!(holding.len() <= count.get() as usize);
        }
    }
}

#[test]
fn what_holds_does_whatever_comes_or_goes_and_the_order_of_the_list_does_not_matter() {
    for queue in short_queues() {
        for gone in 0..queue.len() {
            let mut less = queue.clone();
            let gone = less.remove(gone);
            let still = holding(&queue).into_iter().filter(|claim| **claim != gone);
            let now = holding(&less);
            assert!(still.into_iter().all(|claim| now.contains(&claim)), "{queue:?} less {gone:?}");
        }
        let older = &queue[..queue.len().saturating_sub(1)];
        let now = holding(&queue);
        assert!(holding(older).into_iter().all(|claim| now.contains(&claim)));
        let reversed: Vec<_> = queue.iter().rev().cloned().collect();
        assert_eq!(holding(&reversed).into_iter().rev().collect::<Vec<_>>(), now);
    }
}

#[test]
fn two_claims_of_one_revision_are_ordered_by_their_keys() {
    let claim = |lease| {
        let (lease, mode) = (LeaseId(lease), Mode::Exclusive);
        let key = LockName::new(b"q").claim_key(lease, mode);
        Claim { key, mode, generation: Revision(5), lease }
    };
    let queue = [claim(2), claim(1)];
    assert_eq!(holding(&queue), vec![&queue[1]]);
}

proptest! {
    #![proptest_config(Config { cases: 300, failure_persistence: None, ..Config::default() })]

    #[test]
    fn a_judge_who_sees_everything_finds_nothing_wrong(acts in vec(act(), 1..80)) {
        World::run(&acts, None).map_err(TestCaseError::fail)?;
    }

    #[test]
    fn a_sequencer_survives_being_text(
        name in vec(any::<u8>(), 0..40),
        lease in any::<i64>(),
        mode in 0usize..4,
        generation in 1i64..,
    ) {
        let (lease, mode) = (LeaseId(lease), modes()[mode]);
        let lock = LockName::new(&name);
        let key = lock.claim_key(lease, mode);
        let claim = Claim { key: key.clone(), mode, generation: Revision(generation), lease };
        let sequencer = Sequencer::of(&claim).unwrap();
        let text = sequencer.to_string();
        prop_assert!(text.bytes().all(|byte| byte.is_ascii_graphic()));
        prop_assert_eq!(text.parse::<Sequencer>().unwrap(), sequencer.clone());
        prop_assert_eq!(sequencer.lock(), lock);
        prop_assert_eq!(sequencer.claim(), &key);
    }

    #[test]
    fn a_text_that_is_a_sequencer_is_the_only_one_for_it(
        text in "(exclusive|shared|one-of-[0-3]{1,2})@0{0,1}[0-9]{1,3}:([a/]|%2F|%2f|%20|%00){0,4}/4d(/shared|/of/[0-3]{1,2}){0,1}",
    ) {
        if let Ok(sequencer) = text.parse::<Sequencer>() {
            prop_assert_eq!(sequencer.to_string(), text);
        }
    }
}

#[test]
fn every_text_that_is_no_sequencer_is_refused_for_what_is_wrong() {
    use SequencerError as E;
    let cases = [
        ("", E::NotASequencer),
        ("exclusive@5", E::NotASequencer),
        ("Exclusive@5:a/4d", E::UnknownMode),
        ("one-of-0@5:a/4d/of/0", E::UnknownMode),
        ("exclusive@0:a/4d", E::BadGeneration),
        ("exclusive@05:a/4d", E::BadGeneration),
        ("exclusive@-5:a/4d", E::BadGeneration),
        ("exclusive@99999999999999999999:a/4d", E::BadGeneration),
        ("exclusive@5:a b/4d", E::BadEncoding),
        ("exclusive@5:a%2/4d", E::BadEncoding),
        ("exclusive@5:a%zz/4d", E::BadEncoding),
        ("exclusive@5:%61/4d", E::BadEncoding),
        ("exclusive@5:4d", E::BadClaim),
        ("exclusive@5:a/shared", E::BadClaim),
        ("exclusive@5:a/4d/shared", E::BadClaim),
        ("shared@5:a/4d", E::BadClaim),
        ("one-of-3@5:a/4d/of/4", E::BadClaim),
    ];
    for (text, error) in cases {
        assert_eq!(text.parse::<Sequencer>(), Err(error), "{text}");
    }
    let sequencer: Sequencer = "exclusive@1234:jobs/4d".parse().unwrap();
    assert_eq!(sequencer.lock().name(), b"jobs");
}

/// Whether the random runs find something wrong.
fn finds(fault: Option<QueueFault>) -> bool {
    let config = Config { cases: RUNS, failure_persistence: None, ..Config::default() };
    let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let mut runner = TestRunner::new_with_rng(Config { max_shrink_iters: 0, ..config }, rng);
    let found = runner.run(&vec(act(), 1..60), |acts: Vec<Act>| {
        World::run(&acts, fault).map_err(TestCaseError::fail)
    });
    found.is_err()
}

#[test]
fn nothing_is_found_where_nothing_is_planted() {
    assert!(!finds(None));
}

#[test]
fn a_grant_without_a_look_after_the_wait_is_found() {
    assert!(finds(Some(QueueFault::NoRecheck)));
}

#[test]
fn a_waiter_that_wakes_on_any_deletion_is_found() {
    assert!(finds(Some(QueueFault::WakeOnAnyDeletion)));
}

#[test]
fn a_key_of_another_lock_is_no_claim_of_this_one() {
    let lock = LockName::new(b"q");
    for key in ["q", "q4d", "r/4d", "/4d"] {
        assert_eq!(lock.mode_of(key.as_bytes()), None);
        assert!(!KeyRange::from(lock.range()).contains(key.as_bytes()));
    }
    assert!(KeyRange::from(lock.range()).contains(b"q/\xff\xff"));
    let within = synod_mvcc::Waiter::new(lock, Bytes::from_static(b"q/r/4d"), Revision(2));
    assert!(within.is_err(), "it is the claim of another name");
}
