//! The requests of one protocol in the last hour, in steps.
//!
//! No timer ends a step: the first request or question after its end does, under a lock. Other requests add to atomics.

use super::{add, read};
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use synod_metrics::microseconds;

/// The time that a [`TrafficStep`] covers.
pub const TRAFFIC_STEP: Duration = Duration::from_secs(10);

/// For how long steps are kept. With [`DURATION_BOUNDS`], that is about 120 kB for a protocol that is always busy.
const TRAFFIC_AGE_MAX: Duration = Duration::from_secs(3600);

/// Upper bounds of the buckets of a [`TrafficStep`]: six for each power of ten, so that a percentile is off by a third at most.
pub const DURATION_BOUNDS: [Duration; 34] = microseconds([
    50, 70, 100, 150, 200, 300, 500, 700, 1000, 1500, 2000, 3000, 5000, 7000, 10_000, 15_000,
    20_000, 30_000, 50_000, 70_000, 100_000, 150_000, 200_000, 300_000, 500_000, 700_000,
    1_000_000, 1_500_000, 2_000_000, 3_000_000, 5_000_000, 7_000_000, 10_000_000, 15_000_000,
]);

/// The requests of one protocol that have ended within one step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TrafficStep {
    /// Such as `etcd`.
    pub protocol: &'static str,
    /// The end of the step, since 1970: a multiple of [`TRAFFIC_STEP`]. That of the running step is in the future.
    pub time_seconds: u64,
    /// The requests that failed through no fault of their client.
    pub failures: u64,
    /// The requests in each bucket of [`DURATION_BOUNDS`], and one more count for those above the last bound.
    pub counts: Vec<u64>,
}

/// See the module's documentation. Its calls take the monotonic time, and a way to get the time since 1970.
#[derive(Debug)]
pub(super) struct Traffic {
    protocol: &'static str,
    /// Of the running step.
    counts: [AtomicU64; DURATION_BOUNDS.len() + 1],
    failures: AtomicU64,
    /// When the running step ends, by the monotonic time.
    ends_us: AtomicU64,
    steps: Mutex<Steps>,
}

#[derive(Debug, Default)]
struct Steps {
    /// When the running step ends, since 1970.
    ends_seconds: u64,
    /// The oldest first, and only those that had requests.
    ended: VecDeque<TrafficStep>,
}

impl Traffic {
    pub(super) fn new(protocol: &'static str) -> Self {
        Self {
            protocol,
            counts: std::array::from_fn(|_| AtomicU64::new(0)),
            failures: AtomicU64::new(0),
            ends_us: AtomicU64::new(0),
            steps: Mutex::default(),
        }
    }

    pub(super) fn add(
        &self,
        now_us: u64,
        unix: impl FnOnce() -> Duration,
        took: Duration,
        has_failed: bool,
    ) {
        if now_us >= read(&self.ends_us) {
            drop(self.advance(now_us, unix));
        }
        add(&self.counts[DURATION_BOUNDS.partition_point(|bound| *bound < took)], 1);
        if has_failed {
            add(&self.failures, 1);
        }
    }

    /// The steps that had requests, the oldest first. The last one may be running.
    pub(super) fn steps(&self, now_us: u64, unix: impl FnOnce() -> Duration) -> Vec<TrafficStep> {
        let steps = self.advance(now_us, unix);
        steps.ended.iter().cloned().chain(self.running(steps.ends_seconds, read)).collect()
    }

    /// Ends the running step if that is due.
    fn advance(&self, now_us: u64, unix: impl FnOnce() -> Duration) -> MutexGuard<'_, Steps> {
        let mut steps = self.steps.lock();
        if now_us < read(&self.ends_us) {
            return steps;
        }
        let (unix, step) = (unix(), TRAFFIC_STEP.as_secs());
        let ends_seconds = (unix.as_secs() / step + 1) * step;
        // The two clocks drift, so the step may have a moment left.
        if ends_seconds != steps.ends_seconds {
            let ended = self.running(steps.ends_seconds, |it| it.swap(0, Ordering::Relaxed));
            steps.ended.extend(ended);
            steps.ends_seconds = ends_seconds;
            // Steps lie ahead after the clock was set back.
            let kept = ends_seconds.saturating_sub(TRAFFIC_AGE_MAX.as_secs())..ends_seconds;
            steps.ended.retain(|step| kept.contains(&step.time_seconds));
        }
        let left = Duration::from_secs(ends_seconds) - unix;
        self.ends_us.store(now_us + super::whole_microseconds(left), Ordering::Relaxed);
        steps
    }

    /// The running step, unless it has no requests.
    fn running(&self, time_seconds: u64, get: fn(&AtomicU64) -> u64) -> Option<TrafficStep> {
        let (failures, counts) = (get(&self.failures), self.counts.each_ref().map(get));
        let step =
            TrafficStep { protocol: self.protocol, time_seconds, failures, counts: counts.into() };
        counts.iter().any(|count| *count > 0).then_some(step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time since 1970 at which the monotonic time is 0.
    const START: u64 = 1_000_003;

    fn add_at(traffic: &Traffic, seconds: u64, unix: u64, has_failed: bool) {
        let took = Duration::from_millis(1);
        traffic.add(seconds * 1_000_000, || Duration::from_secs(unix), took, has_failed);
    }

    /// The end, the requests and the failures of each step.
    fn steps_at(traffic: &Traffic, seconds: u64, unix: u64) -> Vec<(u64, u64, u64)> {
        let steps = traffic.steps(seconds * 1_000_000, || Duration::from_secs(unix));
        steps.iter().map(|it| (it.time_seconds, it.counts.iter().sum(), it.failures)).collect()
    }

    #[test]
    fn a_request_counts_in_the_step_in_which_it_ended_however_late_the_next_one_comes() {
        let traffic = Traffic::new("etcd");
        for (seconds, has_failed) in [(0, false), (6, true), (7, false), (500, false)] {
            add_at(&traffic, seconds, START + seconds, has_failed);
        }
        let expected = [(1_000_010, 2, 1), (1_000_020, 1, 0), (1_000_510, 1, 0)];
        assert_eq!(steps_at(&traffic, 501, START + 501), expected);
        assert_eq!(steps_at(&traffic, 900, START + 900), expected);
        assert_eq!(steps_at(&traffic, 3700, START + 3700), expected[2..]);
    }

    #[test]
    fn an_hour_is_kept_and_no_more() {
        let traffic = Traffic::new("etcd");
        (0..9000).for_each(|seconds| add_at(&traffic, seconds, START + seconds, false));
        assert_eq!(steps_at(&traffic, 9000, START + 9000).len(), 361);
    }

    #[test]
    fn no_step_appears_twice_after_the_clock_was_set_back() {
        let traffic = Traffic::new("etcd");
        for (seconds, unix) in [(0, 0), (10, 10), (17, 16), (20, 20), (30, 10)] {
            add_at(&traffic, seconds, START + unix, false);
        }
        assert_eq!(steps_at(&traffic, 31, START + 11), [(1_000_010, 1, 0), (1_000_020, 1, 0)]);
    }

    #[test]
    fn an_ordinary_request_neither_locks_nor_reads_the_time_of_day() {
        let traffic = Traffic::new("etcd");
        add_at(&traffic, 0, START, false);
        let locked = traffic.steps.try_lock().unwrap();
        traffic.add(1, || unreachable!(), Duration::from_micros(1001), false);
        drop(locked);
        let counts = &traffic.steps(2, || unreachable!())[0].counts;
        assert_eq!((counts[8], counts[9], counts.len()), (1, 1, DURATION_BOUNDS.len() + 1));
    }
}
