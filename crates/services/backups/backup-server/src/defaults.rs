//! The durations of a schedule that the operator has not chosen.

use synod_api::synod::backup::v1::{BackupSchedule, StoredRetention};

const DAY_MS: u64 = 24 * 3600 * 1000;

const EVERY_DEFAULT_MS: u64 = 30_000;
const KEEP_DEFAULT_MS: u64 = 30 * DAY_MS;
const VERIFY_EVERY_DEFAULT_MS: u64 = 30 * DAY_MS;

/// How long every backup stays by default: mistakes of a Friday evening are found by Sunday.
const KEEP_ALL_DEFAULT_MS: u64 = 2 * DAY_MS;

/// What health allows by default beyond two intervals, for a failover or a large upload.
const WARNING_MARGIN_MS: u64 = 4 * 60 * 1000;

/// The durations for a store that the cluster does not back up to now. They keep what its `current` schedule or the store
/// keeps. `None` if neither has any.
#[must_use]
pub fn continued(
    current: Option<BackupSchedule>,
    stored: StoredRetention,
) -> Option<BackupSchedule> {
    let StoredRetention { every_ms, keep_all_ms, keep_ms, .. } = stored;
    match current {
        Some(current) => Some(BackupSchedule {
            keep_all_ms: current.keep_all_ms.max(keep_all_ms),
            keep_ms: current.keep_ms.max(keep_ms),
            ..current
        }),
        None if keep_ms == 0 => None,
        None => {
            let warn_after_ms = default_warn_after_ms(every_ms);
            Some(BackupSchedule {
                every_ms,
                keep_all_ms,
                keep_ms,
                warn_after_ms,
                ..default_schedule()
            })
        }
    }
}

/// Without a store.
#[must_use]
pub fn default_schedule() -> BackupSchedule {
    BackupSchedule {
        store: None,
        every_ms: EVERY_DEFAULT_MS,
        keep_all_ms: default_keep_all_ms(KEEP_DEFAULT_MS),
        keep_ms: KEEP_DEFAULT_MS,
        verify_every_ms: VERIFY_EVERY_DEFAULT_MS,
        warn_after_ms: default_warn_after_ms(EVERY_DEFAULT_MS),
    }
}

/// How long every backup stays, if the first of each day stays for `keep_ms`.
#[must_use]
pub fn default_keep_all_ms(keep_ms: u64) -> u64 {
    keep_ms.min(KEEP_ALL_DEFAULT_MS)
}

/// The age of the newest backup above which health warns.
#[must_use]
pub fn default_warn_after_ms(every_ms: u64) -> u64 {
    every_ms.saturating_mul(2).saturating_add(WARNING_MARGIN_MS)
}
