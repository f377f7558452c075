//! The results of a run, and whether they are valid. Pure.

mod timeline;
mod times;
mod validity;

pub(crate) use timeline::WINDOWS;
pub use timeline::{Timeline, Window};
pub use times::Times;
pub use validity::InvalidReason;
pub(crate) use validity::check_validity;

use crate::host::Usage;
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};
use synod_workload::Kind;

/// Operations sent later than this after their intended time count as late.
pub(crate) const LATE_AFTER: Duration = Duration::from_millis(1);

/// The maximum number of distinct failure texts. Further texts are counted together.
const FAILURES_MAX: usize = 16;

/// A completed operation.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    pub(crate) kind: Kind,
    /// The intended time of sending, since the start of the measurement.
    pub(crate) due: Duration,
    /// The delay between the intended and the actual time of sending.
    pub(crate) lag: Duration,
    /// The time from sending to the answer.
    pub(crate) service: Duration,
    /// The reason for a failure, if any.
    pub(crate) failure: Option<String>,
}

/// The results of a run.
#[derive(Clone, Debug)]
pub struct Record {
    time_limit: Duration,
    /// Latency from the intended time to the answer.
    pub from_due: Times,
    /// Latency from sending to the answer.
    pub from_sending: Times,
    /// How late the generator sent operations or, in a closed loop, reacted to timers.
    pub lag: Times,
    /// Latency from the intended time to the answer, by kind of operation.
    pub kinds: BTreeMap<Kind, Times>,
    /// The number of successful operations.
    pub answered: u64,
    /// The number of failed operations, by reason.
    pub failures: BTreeMap<String, u64>,
    /// The number of operations sent more than 1 ms after their intended time.
    pub late: u64,
    /// The number of operations never sent, because too many were in flight.
    pub dropped: u64,
    /// The time of the last successful answer, since the start of the measurement.
    pub last_answer: Duration,
    /// Latency over time.
    pub timeline: Timeline,
}

impl Record {
    /// Creates the record of a run of duration `lasts`. Failed operations count with a latency of
    /// at least `time_limit`.
    pub(crate) fn new(lasts: Duration, time_limit: Duration) -> Self {
        Self {
            time_limit,
            from_due: Times::default(),
            from_sending: Times::default(),
            lag: Times::default(),
            kinds: BTreeMap::new(),
            answered: 0,
            failures: BTreeMap::new(),
            late: 0,
            dropped: 0,
            last_answer: Duration::ZERO,
            timeline: Timeline::new(lasts),
        }
    }

    /// Adds a completed operation.
    pub(crate) fn add(&mut self, sample: Sample) {
        self.late += u64::from(sample.lag > LATE_AFTER);
        let service = match sample.failure {
            None => sample.service,
            Some(_) => sample.service.max(self.time_limit),
        };
        let from_due = sample.lag + service;
        self.from_sending.add(service);
        self.count(sample.kind, sample.due, from_due, sample.failure.is_some());
        match sample.failure {
            None => {
                self.answered += 1;
                self.last_answer = self.last_answer.max(sample.due + from_due);
            }
            Some(text) => self.fail(text),
        }
    }

    /// Adds an operation that was never sent.
    pub(crate) fn record_dropped(&mut self, kind: Kind, due: Duration) {
        self.dropped += 1;
        self.count(kind, due, self.time_limit, true);
    }

    fn count(&mut self, kind: Kind, due: Duration, from_due: Duration, has_failed: bool) {
        self.from_due.add(from_due);
        self.kinds.entry(kind).or_default().add(from_due);
        self.timeline.add(due, from_due, has_failed);
    }

    fn fail(&mut self, text: String) {
        let known = self.failures.len() < FAILURES_MAX || self.failures.contains_key(&text);
        let text = if known { text } else { "other failures".into() };
        *self.failures.entry(text).or_default() += 1;
    }

    /// Returns the number of operations that failed or were never sent.
    #[must_use]
    pub fn failed(&self) -> u64 {
        self.failures.values().sum::<u64>() + self.dropped
    }
}

/// The events received by watchers, or the messages received by consumers.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// The number of watchers.
    pub watchers: u32,
    /// The number of events received by all watchers together.
    pub events: u64,
    /// The time until the last watcher had received every event.
    pub lasted: Duration,
    /// For consumers: the time from the sending of a batch to its arrival.
    pub latency: Option<Times>,
}

impl Delivery {
    /// Returns the events per second, of all watchers together.
    #[must_use]
    pub fn per_second(&self) -> f64 {
        self.events as f64 / self.lasted.as_secs_f64()
    }
}

/// The measurement of a run.
#[derive(Clone, Debug)]
pub struct Measurement {
    /// The recorded operations.
    pub record: Record,
    /// The start of the measurement, after the warm-up.
    pub began: SystemTime,
    /// The time from the start to the last successful answer, or the duration of sending if that is
    /// longer.
    pub lasted: Duration,
    /// The share of that time in which the generator was busy.
    pub busy: f64,
    /// The events received by watchers, if there were any.
    pub delivered: Option<Delivery>,
    /// The resource usage of the members on this machine.
    pub usage: Vec<Usage>,
    /// The CPU time that the hypervisor withheld from this machine, summed over all CPUs. It delays
    /// running processes, often by 100 ms at a time.
    pub steal_time: Duration,
    /// The reasons why the measurement is invalid; empty if it is valid.
    pub invalid_reasons: Vec<InvalidReason>,
}

impl Measurement {
    /// Returns the successful operations per second.
    #[must_use]
    pub fn throughput(&self) -> f64 {
        self.record.answered as f64 / self.lasted.as_secs_f64()
    }

    /// Returns the CPU time of all members on this machine per successful operation, in
    /// microseconds, or `None` if no member was found or nothing succeeded.
    #[must_use]
    pub fn cpu_micros(&self) -> Option<f64> {
        self.cpu_micros_for_one_of(self.record.answered)
    }

    /// Returns the CPU time per event received by a watcher, in microseconds, including that of the
    /// writes.
    #[must_use]
    pub fn cpu_micros_per_event(&self) -> Option<f64> {
        self.cpu_micros_for_one_of(self.delivered.as_ref()?.events)
    }

    fn cpu_micros_for_one_of(&self, count: u64) -> Option<f64> {
        let total: Duration = self.usage.iter().map(|usage| usage.cpu).sum();
        let known = !self.usage.is_empty() && count > 0;
        known.then(|| total.as_secs_f64() * 1e6 / count as f64)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(5);

    /// The duration of a [`measurement`].
    pub(crate) const RUN: Duration = Duration::from_secs(10);

    /// An open loop of evenly spaced operations. `times` returns the lag and the service time of
    /// each, in milliseconds; an operation without a service time has failed.
    pub(crate) fn measurement(
        operations: u32,
        times: impl Fn(u32) -> (u64, Option<u64>),
    ) -> Measurement {
        let mut record = Record::new(RUN, LIMIT);
        for number in 0..operations {
            let (lag_ms, service_ms) = times(number);
            let (due, lag) = (RUN * number / operations, Duration::from_millis(lag_ms));
            let failure = service_ms.is_none().then_some("no leader");
            record.lag.add(lag);
            record.add(Sample { due, lag, ..sample(service_ms.unwrap_or(0), failure) });
        }
        Measurement {
            invalid_reasons: check_validity(&record, None),
            lasted: record.last_answer.max(RUN),
            record,
            began: SystemTime::UNIX_EPOCH,
            busy: 0.1,
            delivered: None,
            usage: Vec::new(),
            steal_time: Duration::ZERO,
        }
    }

    fn sample(service_ms: u64, failure: Option<&str>) -> Sample {
        let service = Duration::from_millis(service_ms);
        let (due, lag) = (Duration::ZERO, Duration::from_millis(2));
        Sample { kind: Kind::Read, due, lag, service, failure: failure.map(str::to_owned) }
    }

    #[test]
    fn a_fast_failure_makes_no_figure_better() {
        let mut record = Record::new(Duration::from_secs(1), LIMIT);
        record.add(sample(1, None));
        record.add(sample(1, Some("no leader")));
        record.record_dropped(Kind::Read, Duration::ZERO);
        assert_eq!((record.answered, record.failed(), record.late), (1, 2, 2));
        assert!(record.from_due.at(0.5) >= LIMIT.mul_f64(0.99), "two of three");
        assert!(record.from_sending.at(0.4) < LIMIT && record.from_sending.max() >= LIMIT);
    }

    #[test]
    fn the_generators_lag_counts_from_the_intended_time_only() {
        let mut record = Record::new(Duration::from_secs(1), LIMIT);
        record.add(sample(1, None));
        assert_eq!(record.from_sending.max().as_millis(), 1);
        assert_eq!(record.from_due.max().as_millis(), 3);
    }

    #[test]
    fn texts_of_failures_are_bounded() {
        let mut record = Record::new(Duration::from_secs(1), LIMIT);
        (0..100).for_each(|number| record.add(sample(1, Some(&number.to_string()))));
        assert_eq!((record.failures.len(), record.failed()), (FAILURES_MAX + 1, 100));
    }
}
