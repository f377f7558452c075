//! When a node last knew the rights that each group requires.
//!
//! A confirmation counts for one group only: the local state of another one may still lag behind.

use crate::limits::{GROUPS_CONFIRMED_MAX, RIGHTS_CONFIRMED_FOR};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use synod_consensus::GroupId;

/// Times in milliseconds since the start. Every read asks, so there is no lock.
#[derive(Default)]
pub(crate) struct Confirmations([(OnceLock<GroupId>, AtomicU64); GROUPS_CONFIRMED_MAX]);

impl Confirmations {
    fn of(&self, group: GroupId) -> Option<&AtomicU64> {
        let found = self.0.iter().find(|(own, _)| *own.get_or_init(|| group) == group);
        found.map(|(_, confirmed_ms)| confirmed_ms)
    }

    /// Records that the local state of `group` has everything up to this time.
    pub(crate) fn record(&self, group: GroupId, at_ms: u64) {
        if let Some(confirmed_ms) = self.of(group) {
            confirmed_ms.fetch_max(at_ms, Ordering::Relaxed);
        }
    }

    /// Whether the last confirmation of `group` is too old.
    pub(crate) fn has_expired(&self, group: GroupId, now: Duration) -> bool {
        let confirmed_ms = self.of(group).map_or(0, |it| it.load(Ordering::Relaxed));
        now > Duration::from_millis(confirmed_ms) + RIGHTS_CONFIRMED_FOR
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confirmation_counts_for_its_own_group_and_for_a_limited_time() {
        let (confirmations, now) = (Confirmations::default(), Duration::from_secs(60));
        confirmations.record(GroupId(16), 60_000);
        assert!(!confirmations.has_expired(GroupId(16), now));
        assert!(confirmations.has_expired(GroupId::DEFAULT, now));
        assert!(confirmations.has_expired(GroupId(16), now + RIGHTS_CONFIRMED_FOR * 2));
    }
}
