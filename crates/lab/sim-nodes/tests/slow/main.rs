//! The scripted tests of all servers, more pinned seeds, and a loss and a leak that the checks must notice.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod backups;
mod commit_ids;
#[path = "../common/mod.rs"]
mod common;
mod dynamodb;
mod feeds;
mod files;
mod kafka;
mod leaders;
mod rights;
mod sagas;
mod tables;

use common::search;

#[test]
fn more_seeds_keep_every_promise_and_give_the_same_trace_twice() {
    let (has_passed, printed) = search("--seeds 3..7 --twice");
    assert!(has_passed && printed.contains("0 of 4 seeds"), "{printed}");
}

#[test]
fn the_checks_notice_writes_that_all_disks_have_lost() {
    let (has_passed, printed) = search("--seeds 2..3 --with keys,reverted_cluster");
    assert!(!has_passed && printed.contains("History"), "{printed}");
}

#[test]
fn the_checks_notice_records_that_nothing_deletes() {
    let (has_passed, printed) = search("--seeds 3..4 --with orphaned_records");
    assert!(!has_passed && printed.contains("NoLeak"), "{printed}");
}
