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

use std::time::{Duration, Instant};

/// Longer than anything here takes on a slow machine; reaching it fails the test.
pub const TIMEOUT: Duration = Duration::from_secs(90);

/// How long to leave between two looks at what another process does.
pub const POLL_INTERVAL: Duration = Duration::from_millis(10);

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
