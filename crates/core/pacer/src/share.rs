//! The share of the time that bulk work gets, by how small writes fare.

use crate::limits::{DELAYED_FACTOR, DELAYED_ONE_IN, SHARE_MAX};
use std::time::Duration;

/// A delayed write divides the share by this. A dozen take it from the largest to the smallest.
const SHRINK: f64 = 1.25;

/// Each write moves the estimate of the median by this factor. It follows a tenfold change within 120 writes.
const MEDIAN_STEP: f64 = 1.02;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Share {
    value: f64,
    min: f64,
    /// The estimated median duration of small writes, in seconds.
    median: Option<f64>,
}

impl Share {
    /// A share that is never below `min`, and begins there.
    pub(crate) fn at_least(min: f64) -> Self {
        Self { value: min, min, median: None }
    }

    pub(crate) fn value(&self) -> f64 {
        self.value
    }

    /// The pause that follows bulk work of this duration.
    pub(crate) fn pause_after(&self, work: Duration) -> Duration {
        work.mul_f64(1.0 / self.value - 1.0)
    }

    /// Learns from the duration of a small write. Only one beside bulk work says something about the share.
    pub(crate) fn observe(&mut self, took: Duration, is_beside_bulk: bool) {
        let took = took.max(Duration::from_micros(1)).as_secs_f64();
        let median = self.median.unwrap_or(took);
        self.median = Some(if took > median { median * MEDIAN_STEP } else { median / MEDIAN_STEP });
        if is_beside_bulk {
            let is_delayed = took > DELAYED_FACTOR * median;
            let factor = SHRINK.powf(if is_delayed { -1.0 } else { 1.0 / DELAYED_ONE_IN });
            self.value = (self.value * factor).min(SHARE_MAX).max(self.min);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: Duration = Duration::from_millis(1);

    /// Observes 5,000 writes, of which every `period`th takes ten times as long.
    fn observe(share: &mut Share, period: u32, is_beside_bulk: bool) -> f64 {
        for number in 1..=5000 {
            share.observe(if number % period == 0 { 10 * USUAL } else { USUAL }, is_beside_bulk);
        }
        share.value()
    }

    #[test]
    fn the_share_grows_while_few_writes_are_delayed_and_shrinks_while_many_are() {
        let mut share = Share::at_least(0.1);
        assert!(observe(&mut share, 999, true) > 0.6);
        assert!(observe(&mut share, 20, true) < 0.11);
        assert!(share.value() >= 0.1);
    }

    #[test]
    fn writes_without_bulk_work_leave_the_share_alone() {
        assert!(observe(&mut Share::at_least(0.1), 999, false) < 0.11);
    }

    #[test]
    fn the_whole_share_means_no_pauses() {
        let mut share = Share::at_least(1.0);
        observe(&mut share, 20, true);
        assert_eq!(share.pause_after(USUAL), Duration::ZERO);
        assert_eq!(Share::at_least(0.25).pause_after(USUAL), 3 * USUAL);
    }
}
