//! The comparison with the reference model finds every injected fault, with the same rig.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common::generate::command;
use crate::common::rig::{Rig, Step, Verdict, same, step_with_rights};
use crate::common::watcher::{Act, Client, request};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use synod_mvcc::{KeySpaceFault, KeySpaceOptions, WatchLimits};

/// So many random runs must find the fault. They are the same ones every time.
const RUNS: u32 = 2000;

fn run(fault: Option<KeySpaceFault>, steps: &[Step], requests: &[Act]) -> Verdict {
    let mut rig = match fault {
        Some(fault) => Rig::with_fault(fault),
        None => Rig::new(KeySpaceOptions::default()),
    };
    let mut healthy = Rig::new(KeySpaceOptions::default());
    for step in steps {
        rig.take(step)?;
        let is_entry = matches!(
            step,
            Step::Apply(_) | Step::ApplyChecked(..) | Step::ApplyNothing | Step::ApplyFresh(_)
        );
        if is_entry {
            healthy.take(step)?;
        }
    }
    rig.collect_all_garbage();
    rig.compare()?;
    let hash = |rig: &Rig| rig.reader().hash_everything().unwrap();
    same("the hash", &hash(&rig), &hash(&healthy))?;
    let mut client = Client::new(WatchLimits::default());
    for request in requests {
        client.act(request, &rig)?;
    }
    client.drain(&rig)
}

/// Whether the random runs find something wrong.
fn finds(fault: Option<KeySpaceFault>) -> bool {
    let config = Config { cases: RUNS, failure_persistence: None, ..Config::default() };
    let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let mut runner = TestRunner::new_with_rng(Config { max_shrink_iters: 0, ..config }, rng);
    let steps =
        vec(prop_oneof![3 => step_with_rights(), 1 => command().prop_map(Step::Apply)], 1..60);
    let requests = vec(request().prop_map(Act::Create), 1..8);
    let found = runner.run(&(steps, requests), |(steps, requests)| {
        run(fault, &steps, &requests).map_err(TestCaseError::fail)
    });
    found.is_err()
}

#[test]
fn nothing_is_found_where_nothing_is_planted() {
    assert!(!finds(None));
}

#[test]
fn an_entry_applied_twice_is_found() {
    assert!(finds(Some(KeySpaceFault::ApplyTwiceAfterReplay)));
}

#[test]
fn an_event_dropped_at_the_compaction_is_found() {
    assert!(finds(Some(KeySpaceFault::DropEventAtCompaction)));
}

#[test]
fn a_live_version_dropped_by_a_garbage_collection_is_found() {
    assert!(finds(Some(KeySpaceFault::GarbageCollectionDropsNewestVersion)));
}

#[test]
fn a_command_that_was_checked_with_old_rights_is_found() {
    assert!(finds(Some(KeySpaceFault::AcceptOldRights)));
}

#[test]
fn an_expiry_by_a_deposed_lessor_is_found() {
    assert!(finds(Some(KeySpaceFault::IgnoreLessorEpoch)));
}

#[test]
fn an_attachment_that_outlives_a_put_is_found() {
    assert!(finds(Some(KeySpaceFault::PutKeepsAttachment)));
}

#[test]
fn a_read_past_an_intent_is_found() {
    assert!(finds(Some(KeySpaceFault::ReadPastIntent)));
}

#[test]
fn intents_forgotten_by_a_restart_are_found() {
    assert!(finds(Some(KeySpaceFault::ForgetIntentOnRestart)));
}

#[test]
fn keys_forgotten_by_a_restart_are_found() {
    assert!(finds(Some(KeySpaceFault::ForgetKeysOnRestart)));
}

#[test]
fn a_deleted_key_that_is_still_counted_is_found() {
    assert!(finds(Some(KeySpaceFault::CountDeletedKeys)));
}

#[test]
fn a_prepare_that_does_not_check_what_was_read_is_found() {
    assert!(finds(Some(KeySpaceFault::PrepareIgnoresReads)));
}

#[test]
fn a_commit_after_its_abort_is_found() {
    assert!(finds(Some(KeySpaceFault::CommitAfterSettling)));
}
