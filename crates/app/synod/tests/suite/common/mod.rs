//! Shared code of the tests with real processes: nodes, clusters, clients and load.
//!
//! # Invariants
//! A node's process ends when its handle is dropped, and when the test process ends, for whatever
//! reason. Every wait has a deadline. No test fails because something took long.

#![allow(dead_code, unreachable_pub, reason = "each test uses a part of it")]
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

pub mod clients;
pub mod cluster;
pub mod command;
pub mod contents;
pub mod history;
pub mod load;
pub mod process;
pub mod running;
pub mod teams;

use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

/// Longer than anything here takes on a slow machine; reaching it fails the test.
pub const TIMEOUT: Duration = Duration::from_secs(90);

/// How long to leave between two looks at what another process does.
pub const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Says something that must be seen although the test passes: the test harness hides what the
/// printing macros print.
pub fn announce(line: &str) {
    std::io::stderr().write_all(format!("{line}\n").as_bytes()).unwrap();
}

/// Says that a test does nothing here; where tests must not be skipped, fails it.
pub fn skip(why: &str) {
    assert!(std::env::var_os("CI").is_none(), "in CI nothing is skipped: {why}");
    announce(&format!("SKIPPED: {why}"));
}

/// Whether a test that needs `etcdctl` may run.
pub fn has_etcdctl() -> bool {
    let found = Path::new("/usr/bin/etcdctl").exists();
    if !found {
        skip("etcdctl is not installed (Debian: etcd-client)");
    }
    found
}

/// Looks again and again until there is something to see.
pub fn until_some<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(seen) = look() {
            return seen;
        }
        assert!(begun.elapsed() < TIMEOUT, "waited in vain: {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Waits for something that happens soon or never.
pub async fn within_timeout<T>(what: &str, future: impl Future<Output = T>) -> T {
    let waited = tokio::time::timeout(TIMEOUT, future).await;
    waited.unwrap_or_else(|_| panic!("waited in vain: {what}"))
}
