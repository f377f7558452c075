//! Latency over time, in a bounded number of windows.

use super::times::Times;
use std::time::Duration;

/// The number of windows: as many as a plot can show. Each takes some 20 KiB.
pub(crate) const WINDOWS: u32 = 200;

/// The minimum duration of a window, so that it has enough operations for a percentile.
const WINDOW_MIN: Duration = Duration::from_millis(50);

/// The operations due in one interval.
#[derive(Clone, PartialEq, Debug)]
pub struct Window {
    /// The start of the interval, since the start of the measurement.
    pub begins: Duration,
    /// Latency from the intended time to the answer.
    pub times: Times,
    /// The number of them that failed or were never sent.
    pub failed: u64,
    /// The number of successful responses that arrived in the interval, whenever they were due.
    pub answered: u64,
}

/// Latency over time.
#[derive(Clone, Debug)]
pub struct Timeline {
    /// The duration of each window.
    pub width: Duration,
    /// The windows in order. The last one also contains all later operations.
    pub windows: Vec<Window>,
}

impl Timeline {
    pub(crate) fn new(lasts: Duration) -> Self {
        let width = (lasts / WINDOWS).max(WINDOW_MIN);
        let count = lasts.as_nanos().div_ceil(width.as_nanos()).max(1);
        let count = u32::try_from(count).expect("there are few windows");
        let window =
            |at| Window { begins: width * at, times: Times::coarse(), failed: 0, answered: 0 };
        Self { width, windows: (0..count).map(window).collect() }
    }

    pub(crate) fn add(&mut self, due: Duration, time: Duration, has_failed: bool) {
        let at = self.index(due).min(self.windows.len() - 1);
        self.windows[at].times.add(time);
        self.windows[at].failed += u64::from(has_failed);
        let arrived = self.index(due + time);
        if let Some(window) = self.windows.get_mut(arrived) {
            window.answered += u64::from(!has_failed);
        }
    }

    fn index(&self, at: Duration) -> usize {
        usize::try_from(at.as_nanos() / self.width.as_nanos()).unwrap_or(usize::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_of_any_length_has_few_windows() {
        for seconds in [0, 1, 10, 86_400] {
            let mut timeline = Timeline::new(Duration::from_secs(seconds));
            timeline.add(Duration::from_secs(seconds), Duration::ZERO, false);
            assert!((1..=200).contains(&timeline.windows.len()), "{seconds} s");
            assert_eq!(timeline.windows.last().unwrap().times.count(), 1);
        }
    }
}
