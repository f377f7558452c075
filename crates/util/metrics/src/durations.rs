//! Histograms of durations.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Bounds for the latency of requests: Prometheus' defaults, and four more below 5 ms, where most requests end.
pub const REQUEST_BOUNDS: [Duration; 15] = microseconds([
    250, 500, 1000, 2500, 5000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000,
]);

/// Bounds from their values in microseconds.
#[must_use]
pub const fn microseconds<const N: usize>(values: [u64; N]) -> [Duration; N] {
    let (mut bounds, mut at) = ([Duration::ZERO; N], 0);
    while at < N {
        bounds[at] = Duration::from_micros(values[at]);
        at += 1;
    }
    bounds
}

/// Bounds that begin at `first` and double.
#[must_use]
pub const fn doubling<const N: usize>(first: Duration) -> [Duration; N] {
    let (mut bounds, mut at) = ([first; N], 1);
    while at < N {
        bounds[at] = bounds[at - 1].saturating_mul(2);
        at += 1;
    }
    bounds
}

/// A histogram of measurements.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Histogram {
    /// Upper bounds of the buckets, ascending.
    pub bounds: Vec<f64>,
    /// Measurements in each bucket, and one more count for those above the last bound.
    pub counts: Vec<u64>,
    /// The sum of all measurements.
    pub sum: f64,
}

impl Histogram {
    /// The number of measurements.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }
}

/// Counts durations with two atomic additions each.
#[derive(Debug)]
pub struct Durations {
    bounds: &'static [Duration],
    /// The last bucket has no upper bound.
    counts: Box<[AtomicU64]>,
    sum_us: AtomicU64,
}

impl Durations {
    /// With these upper bounds of the buckets, ascending.
    #[must_use]
    pub fn new(bounds: &'static [Duration]) -> Self {
        let counts = (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect();
        Self { bounds, counts, sum_us: AtomicU64::new(0) }
    }

    /// Counts one duration.
    pub fn add(&self, took: Duration) {
        let bucket = self.bounds.iter().take_while(|bound| **bound < took).count();
        self.counts[bucket].fetch_add(1, Ordering::Relaxed);
        let took_us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.sum_us.fetch_add(took_us, Ordering::Relaxed);
    }

    /// What was counted so far, in seconds.
    #[must_use]
    pub fn histogram(&self) -> Histogram {
        Histogram {
            bounds: self.bounds.iter().map(|bound| bound.as_micros() as f64 / 1e6).collect(),
            counts: self.counts.iter().map(|count| count.load(Ordering::Relaxed)).collect(),
            sum: self.sum_us.load(Ordering::Relaxed) as f64 / 1e6,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_counted_in_the_first_bucket_whose_bound_it_does_not_exceed() {
        const BOUNDS: [Duration; 3] = doubling(Duration::from_millis(512));
        let durations = Durations::new(&BOUNDS);
        for us in [0, 512_000, 512_001, 2_048_000, 2_048_001, 60_000_000] {
            durations.add(Duration::from_micros(us));
        }
        let (bounds, counts) = (vec![0.512, 1.024, 2.048], vec![2, 1, 1, 2]);
        assert_eq!(durations.histogram(), Histogram { bounds, counts, sum: 65.120_002 });
    }
}
