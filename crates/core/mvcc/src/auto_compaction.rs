//! Decides when history is compacted automatically, and up to which revision: as
//! `etcdserver/api/v3compactor` of etcd 3.7.
//!
//! # Invariants
//! - History that the retention covers is never compacted.
//! - A compaction that was not reported as done is due again at the next call.

use crate::Revision;
use std::collections::VecDeque;
use std::time::Duration;
use synod_consensus::Instant;

/// How much history automatic compactions keep.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Retention {
    /// The history of this time.
    Period(Duration),
    /// This many revisions before the newest.
    Revisions(i64),
}

/// A longer period is also compacted this often. etcd's value, as those below.
const PERIODIC_INTERVAL_MAX: Duration = Duration::from_secs(60 * 60);

/// How often revisions are sampled between two periodic compactions.
const SAMPLES_PER_INTERVAL: u32 = 10;

/// How often the number of revisions is checked.
const REVISIONS_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// The shortest time between two samples: shorter ones would keep an idle node busy. etcd has no
/// such limit.
const SAMPLE_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// Decides on the automatic compactions of one key space. Every node has one, so that a new leader
/// knows the revisions of the past.
#[derive(Debug)]
pub struct AutoCompactor {
    retention: Retention,
    /// The newest revision at each of the last calls within the period, oldest first.
    samples: VecDeque<Revision>,
    /// The revision of this node's last compaction.
    compacted: Option<Revision>,
    /// When that was done; before the first one, when sampling began.
    compacted_at: Instant,
}

impl AutoCompactor {
    /// Begins with the newest revision.
    #[must_use]
    pub fn new(retention: Retention, now: Instant, newest: Revision) -> Self {
        Self { retention, samples: [newest].into(), compacted: None, compacted_at: now }
    }

    /// The time between two calls of [`AutoCompactor::poll`].
    #[must_use]
    pub fn interval(&self) -> Duration {
        match self.retention {
            Retention::Revisions(_) => REVISIONS_INTERVAL,
            Retention::Period(period) => {
                let interval = period.min(PERIODIC_INTERVAL_MAX) / SAMPLES_PER_INTERVAL;
                interval.max(SAMPLE_INTERVAL_MIN)
            }
        }
    }

    /// Takes the newest revision, and returns the one to compact if a compaction is due. Only the
    /// leader compacts.
    pub fn poll(&mut self, now: Instant, newest: Revision, leads: bool) -> Option<Revision> {
        let due = match self.retention {
            Retention::Revisions(kept) => Some(Revision(newest.0.saturating_sub(kept))),
            Retention::Period(period) => {
                let oldest = self.sample(newest, period);
                oldest.filter(|_| now.since(self.compacted_at) >= self.pause(period))
            }
        };
        due.filter(|revision| leads && revision.0 > 0 && Some(*revision) != self.compacted)
    }

    /// Reports that the history up to `revision` is compacted, by this node or another one.
    pub fn compacted(&mut self, now: Instant, revision: Revision) {
        self.compacted = Some(revision);
        self.compacted_at = now;
    }

    /// Adds a sample. Returns the oldest one before it, which is a period old once there are enough.
    fn sample(&mut self, newest: Revision, period: Duration) -> Option<Revision> {
        let oldest = self.samples.front().copied();
        self.samples.push_back(newest);
        let kept = period.as_nanos() / self.interval().as_nanos() + 1;
        if self.samples.len() as u128 > kept {
            self.samples.pop_front();
        }
        oldest
    }

    /// The time between two compactions. The first one waits for the whole period.
    fn pause(&self, period: Duration) -> Duration {
        if self.compacted.is_none() { period } else { period.min(PERIODIC_INTERVAL_MAX) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// Polls a leader for `minutes`. The first revision is 1, and each minute adds one. Returns the
    /// minute and the revision of each compaction.
    fn run(retention: Retention, minutes: u32) -> Vec<(u32, i64)> {
        let mut compactor = AutoCompactor::new(retention, Instant::default(), Revision(1));
        let mut compactions = Vec::new();
        let every = u32::try_from(compactor.interval().as_secs() / 60).unwrap();
        for minute in (every..=minutes).step_by(every as usize) {
            let now = Instant::default().after(MINUTE * minute);
            if let Some(revision) = compactor.poll(now, Revision(i64::from(minute) + 1), true) {
                compactor.compacted(now, revision);
                compactions.push((minute, revision.0));
            }
        }
        compactions
    }

    #[test]
    fn an_hour_of_history_is_compacted_every_hour() {
        let compactions = run(Retention::Period(60 * MINUTE), 200);
        assert_eq!(compactions, [(60, 1), (120, 55), (180, 115)]);
    }

    #[test]
    fn a_day_of_history_is_compacted_every_hour_after_the_first_day() {
        let day = 24 * 60;
        let compactions = run(Retention::Period(day * MINUTE), day + 130);
        assert_eq!(compactions, [(day, 1), (day + 60, 55), (day + 120, 115)]);
    }

    #[test]
    fn revisions_are_counted_every_five_minutes() {
        assert_eq!(run(Retention::Revisions(100), 110), [(100, 1), (105, 6), (110, 11)]);
    }

    #[test]
    fn nothing_is_compacted_twice() {
        for retention in [Retention::Revisions(100), Retention::Period(MINUTE)] {
            let mut compactor = AutoCompactor::new(retention, Instant::default(), Revision(200));
            let mut poll = |minute| {
                let now = Instant::default().after(MINUTE * minute);
                let due = compactor.poll(now, Revision(200), true);
                due.inspect(|revision| compactor.compacted(now, *revision))
            };
            assert!(poll(1).is_some());
            assert_eq!((poll(2), poll(30)), (None, None));
        }
    }

    #[test]
    fn a_failed_compaction_is_due_again_and_a_follower_never_compacts() {
        for retention in [Retention::Revisions(1), Retention::Period(MINUTE)] {
            let mut compactor = AutoCompactor::new(retention, Instant::default(), Revision(5));
            let mut poll = |minute, leads| {
                compactor.poll(Instant::default().after(MINUTE * minute), Revision(6), leads)
            };
            assert_eq!(poll(1, false), None);
            assert_eq!(poll(2, true), Some(Revision(5)));
            assert_eq!(poll(3, true), Some(Revision(5)));
        }
    }

    #[test]
    fn a_tiny_period_does_not_keep_the_node_busy() {
        let compactor = AutoCompactor::new(
            Retention::Period(Duration::from_nanos(1)),
            Instant::default(),
            Revision(1),
        );
        assert_eq!(compactor.interval(), SAMPLE_INTERVAL_MIN);
    }
}
