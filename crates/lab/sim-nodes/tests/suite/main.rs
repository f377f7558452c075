//! A pinned seed, and the costs of requests.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

#[path = "../common/mod.rs"]
mod common;
mod request_costs;

use common::search;

#[test]
fn a_seed_keeps_every_promise_and_gives_the_same_trace_twice() {
    let (has_passed, printed) = search("--seeds 2..3 --twice");
    assert!(has_passed && printed.contains("0 of 1 seeds"), "{printed}");
}
