//! The histogram of the log's sync durations.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use synod_backend::Histogram;

/// Upper bounds of the buckets in milliseconds; the last bucket has none. They double from 1 ms to
/// 8 s, as those of etcd's log do.
const BOUNDS_MS: [u64; 14] = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 4096, 8192];

/// Counts durations without locks: an update is an atomic addition.
#[derive(Debug, Default)]
pub(crate) struct DurationCounter {
    counts: [AtomicU64; BOUNDS_MS.len() + 1],
    total_us: AtomicU64,
}

impl DurationCounter {
    pub(crate) fn count(&self, took: Duration) {
        let ms = took.as_millis();
        let class = BOUNDS_MS.iter().position(|bound| ms < u128::from(*bound));
        let class = class.unwrap_or(BOUNDS_MS.len());
        self.counts[class].fetch_add(1, Ordering::Relaxed);
        let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.total_us.fetch_add(us, Ordering::Relaxed);
    }
}

/// What was counted so far, in seconds.
pub(crate) fn histogram(counter: &DurationCounter) -> Histogram {
    Histogram {
        bounds: BOUNDS_MS.iter().map(|bound| *bound as f64 / 1e3).collect(),
        counts: counter.counts.iter().map(|count| count.load(Ordering::Relaxed)).collect(),
        sum: counter.total_us.load(Ordering::Relaxed) as f64 / 1e6,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_counted_below_the_first_bound_that_it_does_not_reach() {
        let counter = DurationCounter::default();
        for us in [0, 999, 1000, 8_191_999, 8_192_000, 60_000_000] {
            counter.count(Duration::from_micros(us));
        }
        let read = histogram(&counter);
        assert_eq!((read.counts[0], read.counts[1]), (2, 1));
        assert_eq!((read.counts[13], read.counts[14]), (1, 2));
        assert_eq!(read.sum, 76.385_998);
    }
}
