//! How far the reading of a point has come.

use std::sync::atomic::{AtomicU64, Ordering};

/// The state of a restore from a store, in bytes before compression.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RestoreProgress {
    /// What it has read.
    pub done_bytes: u64,
    /// An estimate of all that it reads. Keys that were overwritten count several times.
    pub total_bytes: u64,
    /// The store's last error, while the restore waits for the store.
    pub waits_because: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    done_bytes: AtomicU64,
    skipped_bytes: AtomicU64,
}

impl Counters {
    pub(super) fn add_done(&self, bytes: u64) {
        self.done_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Counts bytes that need no reading, such as those that an earlier run has restored.
    pub(super) fn add_skipped(&self, bytes: u64) {
        self.skipped_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn of(&self, total_bytes: u64, waits_because: Option<String>) -> RestoreProgress {
        let total_bytes = total_bytes.saturating_sub(self.skipped_bytes.load(Ordering::Relaxed));
        let done_bytes = self.done_bytes.load(Ordering::Relaxed).min(total_bytes);
        RestoreProgress { done_bytes, total_bytes, waits_because }
    }
}
