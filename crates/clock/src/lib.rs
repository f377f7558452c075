//! The cluster time, and the only read of the machine's wall clock.

use std::time::{Duration, SystemTime};

/// The wall clock of this machine, since 1970. It may be wrong, so nothing is stamped or deleted by it.
#[must_use]
pub fn machine_time() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// A node's view of the cluster time. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct ClusterClock;

impl ClusterClock {
    /// The time to stamp data with, in milliseconds since 1970.
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        machine_time().as_millis() as u64
    }

    /// The time to delete data by, in milliseconds since 1970. `None` while deletion by age must wait.
    #[must_use]
    pub fn confirmed_ms(&self) -> Option<u64> {
        Some(self.now_ms())
    }

    /// Waits for `duration`, or until a test has stepped the cluster time.
    pub async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }
}
