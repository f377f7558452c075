//! Decides whether one run has kept a latency limit.

use crate::{InvalidReason, Measurement, Times, Utilization};
use std::time::Duration;

/// The fewest operations that have a 99th percentile.
pub(super) const OPERATIONS_MIN: u64 = 100;

/// How a run compares with the limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The p99 from the intended time is within the limit. It includes the generator's lag, so
    /// this is true even of an invalid run.
    Kept,
    /// The p99 is above the limit.
    Exceeded,
    /// The p99 is above the limit, but the generator's lag may account for that.
    Late,
    /// Operations failed or were never sent.
    Failed,
    /// The operations kept the limit, but watchers received their events later.
    WatchersBehind,
}

impl Outcome {
    fn of(measurement: &Measurement, limit: Duration) -> Self {
        let record = &measurement.record;
        if record.failed() > 0 {
            return Self::Failed;
        }
        if record.from_due.at(0.99) <= limit {
            // The watchers' time includes one more write, and its event.
            let behind = measurement
                .delivered
                .as_ref()
                .map(|it| it.lasted.saturating_sub(measurement.lasted));
            return if behind > Some(limit * 2) { Self::WatchersBehind } else { Self::Kept };
        }
        let is_lag = |reason: &InvalidReason| matches!(reason, InvalidReason::Lagged { .. });
        // A late generator delays an operation twice: when it sends, and when it reads the response.
        let lag_explains = |share| record.from_due.at(share) <= limit + record.lag.at(share) * 2;
        if measurement.invalid_reasons.iter().any(is_lag) && lag_explains(0.5) && lag_explains(0.99)
        {
            return Self::Late;
        }
        Self::Exceeded
    }
}

/// The figures of one run of a search.
#[derive(Clone, PartialEq, Debug)]
pub struct Trial {
    /// The offered rate.
    pub per_second: f64,
    /// The successful operations per second.
    pub throughput: f64,
    /// The median latency from the intended time.
    pub p50: Duration,
    /// Its 99th percentile.
    pub p99: Duration,
    /// The 99th percentile of the generator's lag.
    pub lag: Duration,
    /// How the run compares with the limit.
    pub outcome: Outcome,
    /// The most frequent reason for which operations failed.
    pub failure: Option<String>,
    /// The share of the time in which the generator had work.
    pub busy: f64,
    /// The use of this machine.
    pub utilization: Utilization,
}

impl Trial {
    /// Returns the figures of a run at the rate `per_second`.
    #[must_use]
    pub fn of(
        per_second: f64,
        measurement: &Measurement,
        utilization: Utilization,
        limit: Duration,
    ) -> Self {
        let record = &measurement.record;
        let failure = record.failures.iter().max_by_key(|(_, count)| **count);
        let dropped = (record.dropped > 0).then(|| "too many were in flight".to_owned());
        Self {
            per_second,
            throughput: measurement.throughput(),
            p50: record.from_due.at(0.5),
            p99: record.from_due.at(0.99),
            lag: record.lag.at(0.99),
            outcome: Outcome::of(measurement, limit),
            failure: failure.map(|(text, _)| text.clone()).or(dropped),
            busy: measurement.busy,
            utilization,
        }
    }

    pub(super) fn is_kept(&self) -> bool {
        self.outcome == Outcome::Kept
    }
}

/// The verdict on a load of a given rate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Threshold {
    pub(super) limit: Duration,
    pub(super) p99: Duration,
    /// `None` if there were too few operations.
    pub(super) outcome: Option<Outcome>,
}

impl Threshold {
    /// Compares a run with a limit of its p99.
    #[must_use]
    pub fn of(measurement: &Measurement, limit: Duration) -> Self {
        Self::new(&measurement.record.from_due, Outcome::of(measurement, limit), limit)
    }

    pub(crate) fn new(latencies: &Times, outcome: Outcome, limit: Duration) -> Self {
        let is_certain = latencies.count() >= OPERATIONS_MIN || outcome == Outcome::Failed;
        Self { limit, p99: latencies.at(0.99), outcome: is_certain.then_some(outcome) }
    }

    /// Returns whether the limit was certainly kept.
    #[must_use]
    pub fn has_passed(&self) -> bool {
        self.outcome == Some(Outcome::Kept)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Delivery;
    use crate::record::tests::measurement;

    const LIMIT: Duration = Duration::from_millis(20);

    /// The outcome of 1,000 operations, each with the lag and the service time of its number, in ms.
    fn outcome(times: impl Fn(u32) -> (u64, Option<u64>)) -> Outcome {
        Outcome::of(&measurement(1_000, times), LIMIT)
    }

    #[test]
    fn one_operation_of_a_hundred_may_be_slow_but_none_may_fail() {
        let slow = |count| outcome(|number| (0, Some(if number < count { 500 } else { 19 })));
        assert_eq!([slow(9), slow(11)], [Outcome::Kept, Outcome::Exceeded]);
        assert_eq!(outcome(|number| (0, (number > 0).then_some(1))), Outcome::Failed);
    }

    #[test]
    fn lag_casts_doubt_only_on_an_excess_that_it_can_explain() {
        assert_eq!(outcome(|_| (10, Some(5))), Outcome::Kept);
        assert_eq!(outcome(|_| (10, Some(15))), Outcome::Late);
        assert_eq!(outcome(|_| (10, Some(50))), Outcome::Exceeded);
        let stalled_once = |number| (if number < 50 { 100 } else { 0 }, Some(30));
        assert_eq!(outcome(stalled_once), Outcome::Exceeded, "the median is too slow as well");
    }

    #[test]
    fn watchers_must_keep_up() {
        let mut measured = measurement(1_000, |_| (0, Some(1)));
        for (behind, expected) in [(LIMIT, Outcome::Kept), (LIMIT * 3, Outcome::WatchersBehind)] {
            let lasted = measured.lasted + behind;
            measured.delivered =
                Some(Delivery { watchers: 1, events: 1_000, lasted, latency: None });
            assert_eq!(Outcome::of(&measured, LIMIT), expected);
        }
    }

    #[test]
    fn too_few_operations_pass_no_threshold() {
        let passes =
            |count| Threshold::of(&measurement(count, |_| (0, Some(1))), LIMIT).has_passed();
        assert_eq!([passes(0), passes(99), passes(100)], [false, false, true]);
    }
}
