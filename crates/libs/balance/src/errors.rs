//! What recent errors say about a server.

use std::collections::VecDeque;
use std::time::Duration;

/// The weight of the newest response in the failure rate: about the last 32 count.
const RATE_WEIGHT: f64 = 1.0 / 32.0;
/// How many errors count as requests in progress. More would not change a choice.
const HELD_MAX: usize = 1024;
/// How long an error counts as a request in progress at most, so that a recovered server is tried again soon.
const HOLD_MAX: Duration = Duration::from_secs(5);

/// The errors of one server.
#[derive(Clone, Default, Debug)]
pub(crate) struct Errors {
    /// Consecutive failures.
    pub(crate) streak: u32,
    /// The share of recent responses that were failures, from 0 to 1.
    pub(crate) rate: f64,
    /// When each error stops counting as a request in progress, in order.
    held: VecDeque<Duration>,
}

impl Errors {
    pub(crate) fn count(&mut self, has_failed: bool) {
        self.streak = if has_failed { self.streak.saturating_add(1) } else { 0 };
        self.rate += (f64::from(u8::from(has_failed)) - self.rate) * RATE_WEIGHT;
    }

    /// Counts an error as a request in progress for `time`. A server that fails at once would otherwise always look idle.
    pub(crate) fn hold(&mut self, now: Duration, time: Duration) {
        while self.held.len() >= HELD_MAX || self.held.front().is_some_and(|end| *end <= now) {
            self.held.pop_front();
        }
        let end = now + time.min(HOLD_MAX);
        self.held.insert(self.held.partition_point(|other| *other <= end), end);
    }

    /// How many errors count as requests in progress.
    pub(crate) fn held(&self, now: Duration) -> u32 {
        (self.held.len() - self.held.partition_point(|end| *end <= now)) as u32
    }
}
