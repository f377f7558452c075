//! What the size quotas of services share: the recent sizes by which a member admits writes, and the form of the warning.
//!
//! A topic or a table is spread over groups, so no replica knows its size. A member measures it when a write needs it.

use crate::Finding;
use crate::diagnosis::{Ranked, mebibytes, worst};
use crate::growth::Growth;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// The percentage from which writes fail, or are about to.
const FULL_PERCENT: u64 = 99;

/// The least time between two measurements of one size. Clients can exceed a quota by what they write in this time.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// Writes wait for a measurement if the last one is older. Steady writers never wait, even while a group is down.
const SIZE_AGE_MAX: Duration = Duration::from_secs(5);

/// How long they wait. A group that is down must not stop the writes to the others.
const MEASURE_WAIT: Duration = Duration::from_secs(1);

/// A size is forgotten after so long without a write, so that those of deleted topics and tables do not pile up.
const SIZE_KEPT: Duration = Duration::from_secs(600);

/// An object that has a quota.
#[derive(Clone, Debug)]
pub struct QuotaUse {
    /// Its size.
    pub used_bytes: u64,
    /// The size at which it refuses writes.
    pub quota_bytes: u64,
    /// What to report once it is near that. Its `object`, such as `topic orders`, names the size in [`Growth`].
    pub warning: Finding,
}

impl QuotaUse {
    /// Adds the share and the time left to the warning, and makes it critical if writes fail.
    fn ranked(&self, growth: &Growth) -> Option<Ranked> {
        let Finding { object, text, evidence, .. } = &self.warning;
        let fill = growth.fill(object, self.used_bytes, self.quota_bytes);
        let percent = fill.is_nearly_full().then(|| fill.percent())?;
        let share = format!("It uses {percent}% of {}. {evidence}", mebibytes(self.quota_bytes));
        let finding = Finding {
            subject: object.clone(),
            is_critical: percent >= FULL_PERCENT,
            text: format!("{text}{}", fill.forecast()),
            evidence: share.trim_end().to_owned(),
            ..self.warning.clone()
        };
        // Other users may have no right to know that the object exists.
        Some((percent, finding.for_root()))
    }
}

/// The warnings about the fullest objects of one service.
#[must_use]
pub fn nearly_full(uses: &[QuotaUse], growth: &Growth) -> Vec<Finding> {
    worst(uses.iter().filter_map(|quota_use| quota_use.ranked(growth)))
}

/// The result of asking the groups of a topic or table for its size.
#[derive(Clone, Copy, Debug)]
pub struct Measured {
    /// The sum over the groups that have responded.
    pub bytes: u64,
    /// Whether all have.
    pub is_complete: bool,
}

/// The sizes that this member has measured lately, by the id of a topic or table.
#[derive(Debug)]
pub struct RecentSizes<Id>(Mutex<BTreeMap<Id, Measurement>>);

#[derive(Clone, Debug)]
struct Measurement {
    began: Instant,
    /// Until when writes wait for its result.
    awaited_until: Instant,
    /// The previous size, and then its result. The channel closes when the measurement ends.
    bytes: watch::Receiver<u64>,
}

impl<Id> Default for RecentSizes<Id> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<Id: Ord> RecentSizes<Id> {
    /// The size to admit a write by; 0 until it is known. It runs `measure` in the background if that is due.
    pub async fn bytes<F>(&self, id: Id, measure: impl FnOnce() -> F) -> u64
    where
        F: Future<Output = Measured> + Send + 'static,
    {
        let Measurement { awaited_until, mut bytes, .. } = self.newest(id, measure);
        if Instant::now() < awaited_until {
            // After a timeout, the previous size must do.
            _ = timeout_at(awaited_until, bytes.changed()).await;
        }
        *bytes.borrow()
    }

    fn newest<F>(&self, id: Id, measure: impl FnOnce() -> F) -> Measurement
    where
        F: Future<Output = Measured> + Send + 'static,
    {
        let mut all = self.0.lock();
        let last = all.get(&id);
        if let Some(last) = last.filter(|last| !last.is_due_again()) {
            return last.clone();
        }
        let next = Measurement::begin(last, measure());
        all.retain(|_, other| other.began.elapsed() < SIZE_KEPT);
        all.insert(id, next.clone());
        next
    }
}

impl Measurement {
    fn begin(
        last: Option<&Self>,
        measuring: impl Future<Output = Measured> + Send + 'static,
    ) -> Self {
        let last_bytes = last.map_or(0, |last| *last.bytes.borrow());
        let (sender, bytes) = watch::channel(last_bytes);
        tokio::spawn(async move {
            let Measured { bytes, is_complete } = measuring.await;
            // A group that is down still has its data.
            sender.send_replace(if is_complete { bytes } else { bytes.max(last_bytes) });
        });
        let began = Instant::now();
        let is_last_recent = last.is_some_and(|last| last.began.elapsed() <= SIZE_AGE_MAX);
        let awaited_until = if is_last_recent { began } else { began + MEASURE_WAIT };
        Self { began, awaited_until, bytes }
    }

    fn is_due_again(&self) -> bool {
        let has_ended = self.bytes.has_changed().is_err();
        has_ended && self.began.elapsed() >= MEASURE_INTERVAL
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{Ready, pending, ready};
    use tokio::time::sleep;

    fn whole(bytes: u64) -> Ready<Measured> {
        ready(Measured { bytes, is_complete: true })
    }

    fn not_due() -> Ready<Measured> {
        panic!("no measurement is due")
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_write_after_a_pause_waits_for_the_measurement() {
        let sizes = RecentSizes::default();
        assert_eq!(sizes.bytes(1, || whole(10)).await, 10);
        assert_eq!(sizes.bytes(1, not_due).await, 10);
        sleep(MEASURE_INTERVAL).await;
        assert_eq!(sizes.bytes(1, || whole(20)).await, 10);
        sleep(MEASURE_INTERVAL / 2).await;
        assert_eq!(sizes.bytes(1, not_due).await, 20);
        sleep(SIZE_AGE_MAX).await;
        assert_eq!(sizes.bytes(1, || whole(5)).await, 5);
    }

    #[tokio::test(start_paused = true)]
    async fn a_group_that_is_down_neither_frees_space_nor_stops_writes() {
        let sizes = RecentSizes::default();
        assert_eq!(sizes.bytes(1, || whole(10)).await, 10);
        sleep(2 * SIZE_AGE_MAX).await;
        assert_eq!(sizes.bytes(1, || ready(Measured { bytes: 3, is_complete: false })).await, 10);
        sleep(2 * SIZE_AGE_MAX).await;
        assert_eq!(sizes.bytes(1, pending).await, 10);
        assert_eq!(sizes.bytes(1, not_due).await, 10);
    }
}
