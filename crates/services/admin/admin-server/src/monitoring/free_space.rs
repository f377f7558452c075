//! The free space of this member's disk over time.

use super::machine;
use crate::limits::{FREE_SPACE_INTERVAL, FREE_SPACE_SAMPLES_MAX};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::path::Path;
use tokio::time::{Instant, sleep};

#[derive(Clone, Copy)]
pub(super) struct FreeSpace {
    pub(super) at: Instant,
    pub(super) bytes: u64,
}

impl FreeSpace {
    pub(super) fn now(directory: &Path) -> Self {
        let (_, bytes) = machine::disk_bytes(directory).unwrap_or_default();
        Self { at: Instant::now(), bytes }
    }

    /// How fast it has shrunk, in bytes per second.
    pub(super) fn rate_until(self, later: Self) -> u64 {
        let seconds = (later.at - self.at).as_secs_f64().max(1.0);
        (self.bytes.saturating_sub(later.bytes) as f64 / seconds) as u64
    }
}

/// The free bytes of the last minutes, the oldest first.
#[derive(Default)]
pub(super) struct FreeSpaceHistory(Mutex<VecDeque<u64>>);

impl FreeSpaceHistory {
    /// Never returns.
    pub(super) async fn record(&self, directory: &Path) {
        loop {
            self.add(FreeSpace::now(directory).bytes);
            sleep(FREE_SPACE_INTERVAL).await;
        }
    }

    fn add(&self, bytes: u64) {
        let mut samples = self.0.lock();
        if samples.len() == FREE_SPACE_SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(bytes);
    }

    /// It is 0 without samples.
    pub(super) fn lowest_bytes(&self) -> u64 {
        self.0.lock().iter().copied().min().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_low_is_forgotten_once_the_history_is_full() {
        let history = FreeSpaceHistory::default();
        history.add(1);
        (1..FREE_SPACE_SAMPLES_MAX).for_each(|_| history.add(7));
        assert_eq!(history.lowest_bytes(), 1);
        history.add(9);
        assert_eq!(history.lowest_bytes(), 7);
    }
}
