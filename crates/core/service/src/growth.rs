//! Follows how sizes grow, and says when a disk or a quota needs a warning, and how much time is left. Sans-IO.
//!
//! # Invariants
//! Only growth beyond the recent peak counts, and only if it goes on. Compaction and retention free space in bursts, so a size that
//! returns to where it was an hour ago does not grow. Neither does one that has jumped once.

use crate::diagnosis::{mebibytes, roughly};
use parking_lot::Mutex;
use prost::Message;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How often a member records its sizes.
pub const SAMPLE_INTERVAL: Duration = Duration::from_mins(1);

/// The periods in which a size may have grown, in samples. A short one finds a runaway client, and a long one slow growth.
const PERIODS: [usize; 4] = [2, 20, 120, 720];

/// Growth is extrapolated for this many times its period: from 12 minutes to 3 days.
const PERIODS_AHEAD: u64 = 6;

/// How many samples before a period count for the peak. Automatic compaction runs at least hourly.
const PEAK_SAMPLES: usize = 120;

const SAMPLES_MAX: usize = PERIODS[PERIODS.len() - 1] + PEAK_SAMPLES + 1;

/// How many sizes a member follows, in about 8 MB at most. Further ones get a warning without a forecast.
const SERIES_MAX: usize = 1000;

/// A size is forgotten after so many samples without it. Until then it counts as unchanged, since its group may be down.
const ABSENCES_MAX: usize = 10;

/// The percentage of a limit from which it is nearly reached, however slowly.
const NEARLY_FULL_PERCENT: u64 = 90;

/// The percentage below which a forecast causes no warning: every first load of data is steep.
const FORECAST_PERCENT_MIN: u64 = 50;

/// How a size has grown. All fields are 0 if it has not, or if that is not known yet.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Trend {
    /// The highest rate of any period.
    #[prost(uint64, tag = 1)]
    pub bytes_per_hour: u64,
    /// The most that it will gain in the time for which a period allows a forecast.
    #[prost(uint64, tag = 2)]
    pub expected_bytes: u64,
}

/// A size, and the limit at which writes are refused.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Fill {
    /// The size.
    #[prost(uint64, tag = 1)]
    pub used_bytes: u64,
    /// The limit. One of 0 refuses everything on purpose, and causes no warning.
    #[prost(uint64, tag = 2)]
    pub limit_bytes: u64,
    /// How the size has grown.
    #[prost(message, required, tag = 3)]
    pub trend: Trend,
}

impl Fill {
    /// The share of the limit that is used; 0 for a limit of 0.
    #[must_use]
    pub fn percent(self) -> u64 {
        let percent = (u128::from(self.used_bytes) * 100).checked_div(self.limit_bytes.into());
        percent.unwrap_or(0).try_into().unwrap_or(u64::MAX)
    }

    /// What still fits, in bytes.
    #[must_use]
    pub fn spare_bytes(self) -> u64 {
        self.limit_bytes.saturating_sub(self.used_bytes)
    }

    /// Whether its growth will reach the limit soon.
    #[must_use]
    pub fn is_filling(self) -> bool {
        self.percent() >= FORECAST_PERCENT_MIN && self.spare_bytes() < self.trend.expected_bytes
    }

    /// Whether it needs a warning.
    #[must_use]
    pub fn is_nearly_full(self) -> bool {
        self.percent() >= NEARLY_FULL_PERCENT || self.is_filling()
    }

    /// A sentence with the time left, after a space. Empty if the size does not grow, or has reached the limit.
    #[must_use]
    pub fn forecast(self) -> String {
        let rate = self.trend.bytes_per_hour;
        if rate == 0 || self.spare_bytes() == 0 {
            return String::new();
        }
        let left = roughly(self.spare_bytes().saturating_mul(3600) / rate);
        format!(" At {} per hour, about {left} are left.", mebibytes(rate))
    }
}

/// The recent values of sizes, by name.
#[derive(Debug, Default)]
pub struct Growth(Mutex<BTreeMap<String, Series>>);

#[derive(Debug, Default)]
struct Series {
    /// The oldest first.
    samples: VecDeque<u64>,
    absences: usize,
}

impl Growth {
    /// Takes the present sizes. Call it once in each [`SAMPLE_INTERVAL`].
    pub fn record(&self, sizes: impl IntoIterator<Item = (String, u64)>) {
        let mut all = self.0.lock();
        all.values_mut().for_each(|series| series.absences += 1);
        for (name, bytes) in sizes {
            if all.len() < SERIES_MAX || all.contains_key(&name) {
                let series = all.entry(name).or_default();
                series.absences = 0;
                series.add(bytes);
            }
        }
        all.retain(|_, series| series.absences < ABSENCES_MAX);
        for series in all.values_mut().filter(|series| series.absences > 0) {
            series.add(*series.samples.back().expect("a series begins with a sample"));
        }
    }

    /// How the size with this name has grown.
    #[must_use]
    pub fn trend(&self, name: &str) -> Trend {
        let all = self.0.lock();
        let Some(series) = all.get(name) else { return Trend::default() };
        let mut trend = Trend::default();
        for period in PERIODS {
            let gained_bytes = series.steady_gain(period);
            let period_seconds = period as u64 * SAMPLE_INTERVAL.as_secs();
            let rate = gained_bytes.saturating_mul(3600) / period_seconds;
            trend.bytes_per_hour = trend.bytes_per_hour.max(rate);
            trend.expected_bytes =
                trend.expected_bytes.max(gained_bytes.saturating_mul(PERIODS_AHEAD));
        }
        trend
    }

    /// The size with this name, which has `used_bytes` now, against a limit.
    #[must_use]
    pub fn fill(&self, name: &str, used_bytes: u64, limit_bytes: u64) -> Fill {
        Fill { used_bytes, limit_bytes, trend: self.trend(name) }
    }
}

impl Series {
    fn add(&mut self, bytes: u64) {
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(bytes);
    }

    /// Twice what the peak has gained in the slower half of the last `period` samples; 0 if there are too few.
    fn steady_gain(&self, period: usize) -> u64 {
        let Some(start) = self.samples.len().checked_sub(period + 1) else { return 0 };
        let first = start.saturating_sub(PEAK_SAMPLES);
        let peak_until = |last: usize| self.samples.range(first..=last).copied().max().unwrap_or(0);
        let [before, middle, now] = [start, start + period / 2, start + period].map(peak_until);
        (middle - before).min(now - middle).saturating_mul(2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// The size after a sample a minute, in MiB, against a limit in MiB.
    fn fill_after(samples: impl IntoIterator<Item = u64>, limit: u64) -> Fill {
        let growth = Growth::default();
        let mut last = 0;
        for sample in samples {
            last = sample * MIB;
            growth.record([("size".to_owned(), last)]);
        }
        growth.fill("size", last, limit * MIB)
    }

    #[test]
    fn without_growth_the_warning_begins_at_nine_tenths() {
        let warns = [899, 900, 2000].map(|used| fill_after([used], 1000).is_nearly_full());
        assert_eq!(warns, [false, true, true]);
        assert!(!fill_after([1], 0).is_nearly_full());
        assert_eq!(fill_after([900; 9], 1000).forecast(), "");
    }

    #[test]
    fn slow_growth_is_announced_days_ahead_and_a_runaway_client_within_minutes() {
        let slow = fill_after(4000..=6000, 10_000);
        assert!(slow.is_nearly_full());
        assert_eq!(slow.forecast(), " At 60.0 MiB per hour, about 2 days are left.");
        assert!(!fill_after(4000..=6000, 11_000).is_nearly_full());
        let runaway = fill_after([100, 100, 100, 300, 500], 1000);
        assert!(runaway.is_nearly_full());
        assert_eq!(runaway.forecast(), " At 12000.0 MiB per hour, about 2 minutes are left.");
        assert!(!fill_after([0, 200, 400], 1000).is_nearly_full(), "less than half is used");
    }

    #[test]
    fn neither_hourly_compaction_nor_a_single_jump_is_growth() {
        let between_compactions = (0..290).map(|minute| 500 + minute % 60 * 6);
        assert_eq!(fill_after(between_compactions, 1000).trend, Trend::default());
        let jump = (0..300).map(|minute| if minute < 299 { 100 } else { 800 });
        assert_eq!(fill_after(jump, 1000).trend, Trend::default());
    }

    #[test]
    fn memory_is_bounded_and_deleted_objects_are_forgotten() {
        let growth = Growth::default();
        growth.record((0..2 * SERIES_MAX).map(|number| (number.to_string(), 1)));
        assert_eq!(growth.0.lock().len(), SERIES_MAX);
        (0..2 * SAMPLES_MAX).for_each(|_| growth.record([("0".to_owned(), 1)]));
        let all = growth.0.lock();
        assert_eq!((all.len(), all["0"].samples.len()), (1, SAMPLES_MAX));
    }
}
