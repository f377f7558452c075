//! The share of the time that bulk work gets, by whether small writes meet their latency target.

use crate::limits::{LATE_ONE_IN, SHARE_GROWTH_PER_SECOND, SHARE_SHRINK_FACTOR, WINDOW};
use std::time::{Duration, Instant};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Share {
    min: f64,
    target: Duration,
    /// The moving average of small writes without bulk work.
    unloaded: Duration,
    /// When the share last shrank, and to what.
    shrunk: Option<(Instant, f64)>,
    /// Another late write among so many further ones shrinks the share.
    probation: u32,
}

impl Share {
    /// A share that begins at 1, and is never below `min`.
    pub(crate) fn new(min: f64, target: Duration) -> Self {
        Self { min, target, unloaded: Duration::ZERO, shrunk: None, probation: 0 }
    }

    pub(crate) fn min(&self) -> f64 {
        self.min
    }

    pub(crate) fn value(&self, now: Instant) -> f64 {
        let Some((since, value)) = self.shrunk else { return 1.0 };
        let calm = now.saturating_duration_since(since + WINDOW);
        (value + SHARE_GROWTH_PER_SECOND * calm.as_secs_f64()).min(1.0)
    }

    /// Learns from the duration of a small write.
    pub(crate) fn observe(&mut self, took: Duration, is_beside_bulk: bool, now: Instant) {
        self.probation = self.probation.saturating_sub(1);
        // Pauses cannot make a write faster than the disk is without bulk work.
        let allowed = self.target.max(2 * self.unloaded);
        let is_late = took > allowed || self.target.is_zero();
        if !is_beside_bulk {
            // One stall must not raise what is allowed for as long as the next bulk load lasts.
            self.unloaded = (15 * self.unloaded + took.min(2 * allowed)) / 16;
        } else if is_late {
            let is_frequent = self.probation > 0;
            self.probation = LATE_ONE_IN;
            if is_frequent && self.shrunk.is_none_or(|(since, _)| now >= since + WINDOW) {
                self.shrunk = Some((now, (self.value(now) * SHARE_SHRINK_FACTOR).max(self.min)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const TARGET: Duration = Duration::from_millis(25);

    /// Observes 100 writes a second for a minute beside bulk work, of which every `period`th takes `slow`. Returns the end.
    fn observe(share: &mut Share, period: u32, slow: Duration) -> Instant {
        let start = Instant::now();
        for number in 1..=6000 {
            share.observe(
                if number % period == 0 { slow } else { MS },
                true,
                start + 10 * number * MS,
            );
        }
        start + 60_000 * MS
    }

    fn share_after(period: u32, slow: Duration) -> f64 {
        let mut share = Share::new(0.1, TARGET);
        let end = observe(&mut share, period, slow);
        share.value(end)
    }

    #[test]
    fn nothing_pauses_while_the_99th_percentile_meets_the_target() {
        assert!(share_after(2, TARGET) >= 1.0);
        assert!(share_after(100, 10 * TARGET) >= 1.0);
    }

    #[test]
    fn late_writes_shrink_the_share_to_its_floor_and_it_returns_within_seconds() {
        let mut share = Share::new(0.1, TARGET);
        let end = observe(&mut share, 5, 2 * TARGET);
        assert!((0.1..0.11).contains(&share.value(end)));
        assert!(share.value(end + 5000 * MS) >= 1.0);
    }

    #[test]
    fn a_disk_that_is_always_slow_is_not_kept_idle() {
        let mut share = Share::new(0.1, TARGET);
        (0..100).for_each(|_| share.observe(2 * TARGET, false, Instant::now()));
        let end = observe(&mut share, 1, 3 * TARGET);
        assert!(share.value(end) >= 1.0);
    }
}
