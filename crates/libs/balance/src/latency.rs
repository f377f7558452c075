//! How long a server takes to answer.

use std::time::Duration;

/// An answer that was given so long before another one counts half as much.
const HALF_LIFE: Duration = Duration::from_secs(5);

/// An average that rises at once when a server becomes slow, and falls over time (*peak EWMA*, as in Finagle).
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Latency {
    average: Duration,
    updated: Duration,
}

impl Latency {
    /// Adds an answer that took so long.
    pub(crate) fn add(&mut self, now: Duration, took: Duration) {
        let old = self.kept(now);
        let new = took.mul_f64(1.0 - old);
        self.average = took.max(self.average.mul_f64(old) + new);
        self.updated = now;
    }

    /// What to expect now. Without answers it falls, so that a slow server is tried again.
    pub(crate) fn expected(&self, now: Duration) -> Duration {
        self.average.mul_f64(self.kept(now))
    }

    /// Which part of the average still counts.
    fn kept(&self, now: Duration) -> f64 {
        let age = now.saturating_sub(self.updated).as_secs_f64();
        (-age / HALF_LIFE.as_secs_f64()).exp2()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_rises_at_once_and_falls_slowly() {
        let (second, millisecond) = (Duration::from_secs(1), Duration::from_millis(1));
        let mut latency = Latency::default();
        latency.add(second, millisecond);
        latency.add(second, 100 * millisecond);
        assert_eq!(latency.expected(second), 100 * millisecond);
        latency.add(second + millisecond, millisecond);
        assert!(latency.expected(second + millisecond) > 99 * millisecond);
        assert_eq!(latency.expected(second + HALF_LIFE + millisecond).as_millis(), 49);
    }
}
