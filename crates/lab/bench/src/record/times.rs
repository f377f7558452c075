//! A histogram of durations, with percentiles of three digits in bounded memory.

use hdrhistogram::Histogram;
use std::time::Duration;

/// The longest recorded duration; longer ones are clamped to it. No time limit is longer.
const TIME_MICROS_MAX: u64 = 3_600_000_000;

/// The precision of the percentiles, in digits.
const DIGITS: u8 = 3;

/// The precision of histograms of which there are many, in digits.
const COARSE_DIGITS: u8 = 2;

/// A histogram of durations.
#[derive(Clone, PartialEq, Debug)]
pub struct Times(Histogram<u64>);

impl Default for Times {
    fn default() -> Self {
        Self::with_digits(DIGITS)
    }
}

impl Times {
    /// Creates a histogram whose percentiles are up to 1% too high.
    pub(crate) fn coarse() -> Self {
        Self::with_digits(COARSE_DIGITS)
    }

    fn with_digits(digits: u8) -> Self {
        let mut histogram =
            Histogram::new(digits).expect("the precision is between 1 and 5 digits");
        histogram.auto(true);
        Self(histogram)
    }

    pub(crate) fn add(&mut self, time: Duration) {
        self.add_many(time, 1);
    }

    pub(crate) fn add_many(&mut self, time: Duration, count: u64) {
        let micros = u64::try_from(time.as_micros()).unwrap_or(TIME_MICROS_MAX);
        self.0.record_n(micros.min(TIME_MICROS_MAX), count).expect("the histogram grows by itself");
    }

    /// Adds the durations of another histogram.
    pub(crate) fn merge(&mut self, other: &Self) {
        other.buckets().for_each(|(time, count)| self.add_many(time, count));
    }

    /// Returns the upper bound and the count of each bucket that is not empty.
    pub(crate) fn buckets(&self) -> impl Iterator<Item = (Duration, u64)> {
        let buckets = self.0.iter_recorded();
        buckets.map(|it| (Duration::from_micros(it.value_iterated_to()), it.count_at_value()))
    }

    /// Returns the quantile `share`, between 0 and 1.
    #[must_use]
    pub fn at(&self, share: f64) -> Duration {
        Duration::from_micros(self.0.value_at_quantile(share))
    }

    /// Returns the longest duration.
    #[must_use]
    pub fn max(&self) -> Duration {
        Duration::from_micros(self.0.max())
    }

    /// Returns the number of recorded durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.0.len()
    }
}
