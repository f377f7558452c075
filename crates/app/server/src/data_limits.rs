//! The retention of history and the quota of key spaces that follow from the settings.
//!
//! Their defaults wait until the node has seen the cluster's settings. Otherwise a member that has just joined would delete or
//! refuse what the settings keep.

use crate::retention;
use crate::settings::ClusterSettings;
use std::path::Path;
use std::time::Duration;
use synod_mvcc::Retention;

/// Long enough for a watcher to reconnect. Clients of ZooKeeper never compact, and few of etcd do.
pub(crate) const RETENTION_DEFAULT_HOURS: u64 = 1;

/// The most that etcd recommends. Members have equal disks, which a runaway client would fill together.
const QUOTA_BYTES_DEFAULT_MAX: u64 = 8 << 30;

/// The default quota is at most this part of the disk, which also has the log, files and messages.
const DISK_PER_QUOTA: u64 = 4;

/// The default quota of a node with this data directory.
pub(crate) fn default_quota_bytes(data_directory: &Path) -> u64 {
    let disk = rustix::fs::statvfs(data_directory).ok();
    let disk_bytes = disk.map(|disk| disk.f_blocks.saturating_mul(disk.f_frsize));
    // Some file systems report no size.
    let share = disk_bytes.map(|bytes| bytes / DISK_PER_QUOTA).filter(|bytes| *bytes > 0);
    share.unwrap_or(u64::MAX).min(QUOTA_BYTES_DEFAULT_MAX)
}

/// How much history is kept; `None` keeps all.
pub(crate) fn history(settings: &ClusterSettings, defaults_apply: bool) -> Option<Retention> {
    match settings.auto_compaction_retention {
        Some(amount) => {
            retention::of(settings.auto_compaction_mode, amount).expect("the settings were checked")
        }
        None => defaults_apply
            .then_some(Retention::Period(Duration::from_hours(RETENTION_DEFAULT_HOURS))),
    }
}

/// The quota, if there is one. `default_bytes` is `None` while the defaults wait.
pub(crate) fn quota_bytes(settings: &ClusterSettings, default_bytes: Option<u64>) -> Option<u64> {
    settings.quota_backend_bytes.or(default_bytes).filter(|bytes| *bytes > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{OwnSettings, Settings};

    const DEFAULT_BYTES: u64 = 1000;
    const NO_LIMITS: [&str; 2] = ["auto-compaction-retention=0", "quota-backend-bytes=0"];

    fn hours(count: u64) -> Option<Retention> {
        Some(Retention::Period(Duration::from_hours(count)))
    }

    fn limits(
        own: &OwnSettings,
        stored: &[&str],
        defaults_apply: bool,
    ) -> (Option<Retention>, Option<u64>) {
        let (settings, _) = own.resolve(&Settings::of_lines(stored), |_| Ok(())).unwrap();
        (
            history(&settings, defaults_apply),
            quota_bytes(&settings, defaults_apply.then_some(DEFAULT_BYTES)),
        )
    }

    #[test]
    fn a_flag_wins_over_a_setting_and_that_over_every_default() {
        let stored = ["auto-compaction-retention=2h", "quota-backend-bytes=7"];
        let given = |lines: [&str; 2]| OwnSettings {
            given: Settings::of_lines(lines),
            ..OwnSettings::default()
        };
        let etcd =
            OwnSettings { of_command: Settings::of_lines(NO_LIMITS), ..OwnSettings::default() };
        let three = given(["auto-compaction-retention=3", "quota-backend-bytes=3"]);
        assert_eq!(limits(&three, &stored, true), (hours(3), Some(3)));
        assert_eq!(limits(&given(NO_LIMITS), &stored, true), (None, None));
        assert_eq!(limits(&etcd, &stored, true), (hours(2), Some(7)));
        assert_eq!(limits(&etcd, &[], true), (None, None));
        assert_eq!(limits(&OwnSettings::default(), &[], true), (hours(1), Some(DEFAULT_BYTES)));
    }

    #[test]
    fn only_what_an_operator_has_set_counts_while_the_defaults_wait() {
        let own = OwnSettings::default();
        assert_eq!(limits(&own, &[], false), (None, None));
        assert_eq!(limits(&own, &["auto-compaction-retention=2h"], false), (hours(2), None));
    }

    #[test]
    fn a_mode_without_a_retention_keeps_an_hour() {
        assert_eq!(
            limits(&OwnSettings::default(), &["auto-compaction-mode=revision"], true).0,
            hours(1)
        );
    }
}
