//! The histogram of the durations of requests.

use super::{add, read};
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use synod_backend::Histogram;

/// Upper bounds of the buckets for durations, in milliseconds: Prometheus' defaults, which
/// dashboards for gRPC expect.
const DURATION_BOUNDS_MS: [u64; 11] = [5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000];

#[derive(Debug, Default)]
pub(super) struct Durations {
    /// The last bucket has no upper bound.
    buckets: [AtomicU64; DURATION_BOUNDS_MS.len() + 1],
    sum_us: AtomicU64,
}

impl Durations {
    pub(super) fn add(&self, took: Duration) {
        let ms = took.as_millis();
        let class = DURATION_BOUNDS_MS.iter().position(|bound| ms < u128::from(*bound));
        add(&self.buckets[class.unwrap_or(DURATION_BOUNDS_MS.len())], 1);
        add(&self.sum_us, u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
    }

    /// In seconds.
    pub(super) fn histogram(&self) -> Histogram {
        Histogram {
            bounds: DURATION_BOUNDS_MS.iter().map(|bound| *bound as f64 / 1e3).collect(),
            counts: self.buckets.iter().map(read).collect(),
            sum: read(&self.sum_us) as f64 / 1e6,
        }
    }
}
