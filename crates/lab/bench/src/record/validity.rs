//! Decides whether a run is valid.

use super::Record;
use std::fmt;
use std::time::Duration;

/// The generator's lag that is always allowed, since timers and schedulers of a busy machine cause
/// it.
const LAG_ALLOWED: Duration = Duration::from_millis(1);

/// Beyond [`LAG_ALLOWED`], the share of the measured latency that the generator's lag may have.
const LAG_SHARE_ALLOWED: f64 = 0.1;

/// The share of the time that the generator of a closed loop may be busy. Above it, the generator
/// limits the throughput.
const BUSY_ALLOWED: f64 = 0.95;

/// The percentile at which lag and latency are compared: the highest one that conclusions are based
/// on.
const LAG_QUANTILE: f64 = 0.99;

/// The reason why a run is invalid.
#[derive(Clone, PartialEq, Debug)]
pub enum InvalidReason {
    /// The generator's lag is too large compared to the measured latency, both at the 99th
    /// percentile.
    Lagged {
        /// The generator's lag.
        lag: Duration,
        /// The measured latency.
        latency: Duration,
    },
    /// The generator was busy for this share of the time.
    Saturated(f64),
    /// No operation succeeded.
    Nothing,
}

impl fmt::Display for InvalidReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lagged { lag, latency } => write!(
                f,
                "the generator itself was {:.1} ms late (p99), and latencies of {:.1} ms (p99) may be \
                 its own. Ask for less, or run it on a machine that is not busy",
                lag.as_secs_f64() * 1e3,
                latency.as_secs_f64() * 1e3
            ),
            Self::Saturated(busy) => write!(
                f,
                "the generator was busy for {:.0} % of the time: this is how fast it is, not the \
                 server. Use fewer clients, or run more generators",
                busy * 100.0
            ),
            Self::Nothing => f.write_str("not one operation succeeded"),
        }
    }
}

/// Returns the reasons why a run is invalid. `busy` is the share of the time in which the generator
/// was busy. It is given for closed loops only, where nothing else reveals a generator that is too
/// slow.
pub(crate) fn check_validity(record: &Record, busy: Option<f64>) -> Vec<InvalidReason> {
    let (lag, latency) = (record.lag.at(LAG_QUANTILE), record.from_due.at(LAG_QUANTILE));
    let lagged = lag > LAG_ALLOWED.max(latency.mul_f64(LAG_SHARE_ALLOWED));
    let saturated = busy.filter(|busy| *busy > BUSY_ALLOWED);
    let nothing = (record.answered == 0).then_some(InvalidReason::Nothing);
    nothing
        .into_iter()
        .chain(lagged.then_some(InvalidReason::Lagged { lag, latency }))
        .chain(saturated.map(InvalidReason::Saturated))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::super::Sample;
    use super::*;
    use proptest::prelude::*;
    use synod_workload::Kind;

    /// A thousand operations that take so long, of which so many are sent late.
    fn record(service: Duration, late: u32, lag: Duration) -> Record {
        let mut record = Record::new(Duration::from_secs(1), Duration::from_secs(5));
        for number in 0..1_000 {
            let lag = if number < late { lag } else { Duration::ZERO };
            record.lag.add(lag);
            let due = Duration::from_millis(number.into());
            record.add(Sample { kind: Kind::Read, due, lag, service, failure: None });
        }
        record
    }

    proptest! {
        #[test]
        fn a_generator_that_lags_makes_a_run_invalid(
            late in 11u32..1_000, lag_ms in 2u64..1_000, service_ms in 0u64..1_000,
        ) {
            let (lag, service) = (Duration::from_millis(lag_ms), Duration::from_millis(service_ms));
            let invalid_reasons = check_validity(&record(service, late, lag), None);
            // A tenth of what is measured is allowed, and the lag is a part of that; near the
            // bound, the histogram's three digits decide.
            let share = lag.as_secs_f64() / (lag + service).as_secs_f64();
            prop_assume!((share - LAG_SHARE_ALLOWED).abs() > 0.002);
            prop_assert_eq!(!invalid_reasons.is_empty(), share > LAG_SHARE_ALLOWED);
        }

        #[test]
        fn one_late_operation_of_a_hundred_is_forgiven(late in 0u32..10, lag_ms in 0u64..1_000) {
            let record = record(Duration::from_millis(3), late, Duration::from_millis(lag_ms));
            prop_assert_eq!(check_validity(&record, Some(0.5)), []);
        }
    }

    #[test]
    fn a_generator_without_a_pause_and_a_run_without_an_answer_are_invalid() {
        let quiet = record(Duration::from_millis(1), 0, Duration::ZERO);
        assert_eq!(check_validity(&quiet, Some(0.99)), [InvalidReason::Saturated(0.99)]);
        let empty = Record::new(Duration::from_secs(1), Duration::from_secs(5));
        assert_eq!(check_validity(&empty, None), [InvalidReason::Nothing]);
    }
}
