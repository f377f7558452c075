//! The durations of a schedule. An omitted one stays as it is, because a shorter retention deletes backups.

use clap::Args;
use std::time::Duration;
use synod_api::synod::backup::v1::BackupSchedule;
use synod_backup_server::defaults::{default_keep_all_ms, default_schedule, default_warn_after_ms};
use synod_cli::duration::parse_days;

#[derive(Args, Clone, Debug, Default)]
pub(super) struct DurationFlags {
    /// The interval of backups [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = parse_days)]
    every: Option<Duration>,
    /// How long the first backup of each day stays [default: 30d]
    #[arg(long, value_name = "DURATION", value_parser = parse_days)]
    keep: Option<Duration>,
    /// How long every backup stays [default: 2d, or --keep if that is less]
    #[arg(long, value_name = "DURATION", value_parser = parse_days)]
    keep_all: Option<Duration>,
    /// The period in which the cluster reads all stored bytes once [default: 30d]
    #[arg(long, value_name = "DURATION", value_parser = parse_days)]
    verify_every: Option<Duration>,
    /// Health warns if the newest complete backup is older [default: two intervals and 4m]
    #[arg(long, value_name = "DURATION", value_parser = parse_days)]
    warn_after: Option<Duration>,
}

impl DurationFlags {
    /// Whether the operator has chosen the whole retention.
    pub(super) fn has_retention(&self) -> bool {
        self.keep.is_some() && self.keep_all.is_some()
    }

    /// Changes the cluster's schedule, or the default one. A default that follows another duration goes on following it.
    pub(super) fn apply(&self, current: Option<BackupSchedule>) -> BackupSchedule {
        let mut schedule = current.unwrap_or_else(default_schedule);
        if let Some(every_ms) = self.every.map(milliseconds) {
            let is_default = schedule.warn_after_ms == default_warn_after_ms(schedule.every_ms);
            let would_warn_in_each_interval = schedule.warn_after_ms <= every_ms;
            if is_default || would_warn_in_each_interval {
                schedule.warn_after_ms = default_warn_after_ms(every_ms);
            }
            schedule.every_ms = every_ms;
        }
        if let Some(keep_ms) = self.keep.map(milliseconds) {
            if schedule.keep_all_ms == default_keep_all_ms(schedule.keep_ms) {
                schedule.keep_all_ms = default_keep_all_ms(keep_ms);
            }
            schedule.keep_ms = keep_ms;
        }
        schedule.keep_all_ms = self.keep_all.map_or(schedule.keep_all_ms, milliseconds);
        schedule.verify_every_ms = self.verify_every.map_or(schedule.verify_every_ms, milliseconds);
        schedule.warn_after_ms = self.warn_after.map_or(schedule.warn_after_ms, milliseconds);
        schedule
    }
}

fn milliseconds(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_api::synod::backup::v1::StoredRetention;
    use synod_backup_server::defaults::continued;

    const DAY_MS: u64 = 24 * 3600 * 1000;

    fn days(count: u64) -> Option<Duration> {
        Some(Duration::from_millis(count * DAY_MS))
    }

    #[test]
    fn omitted_durations_stay_as_they_are() {
        let all = DurationFlags {
            every: days(1),
            keep: days(365),
            keep_all: days(14),
            verify_every: days(7),
            warn_after: days(9),
        };
        let chosen = all.apply(None);
        assert_eq!(DurationFlags::default().apply(Some(chosen.clone())), chosen);

        let some = DurationFlags { every: days(2), keep: days(400), ..DurationFlags::default() };
        let changed = some.apply(Some(chosen.clone()));
        assert_eq!(
            changed,
            BackupSchedule { every_ms: 2 * DAY_MS, keep_ms: 400 * DAY_MS, ..chosen }
        );
    }

    #[test]
    fn a_schedule_that_moves_to_a_store_keeps_what_either_kept() {
        let current =
            DurationFlags { keep: days(90), keep_all: days(5), ..DurationFlags::default() }
                .apply(None);
        let stored = StoredRetention {
            every_ms: 1000,
            keep_all_ms: DAY_MS,
            keep_ms: 365 * DAY_MS,
            is_unknown: false,
        };
        let moved = continued(Some(current.clone()), stored);
        assert_eq!(moved, Some(BackupSchedule { keep_ms: 365 * DAY_MS, ..current }));
    }

    #[test]
    fn defaults_follow_the_interval_and_the_retention() {
        let short = DurationFlags { every: days(1), keep: days(1), ..DurationFlags::default() };
        let first = short.apply(None);
        assert_eq!(first.keep_all_ms, DAY_MS);

        let long = DurationFlags { every: days(3), keep: days(90), ..DurationFlags::default() };
        let second = long.apply(Some(first));
        assert_eq!(second.keep_all_ms, 2 * DAY_MS);
        assert_eq!(second.warn_after_ms, 6 * DAY_MS + 4 * 60 * 1000);
    }
}
