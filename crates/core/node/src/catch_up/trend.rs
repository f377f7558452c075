//! Estimates from the last seconds whether a follower catches up, and when. Sans-IO.

use std::collections::VecDeque;
use std::time::Duration;
use synod_group::Backlog;
use tokio::time::Instant;

/// The observations that an estimate needs. Most followers are done sooner, and need no report.
const SAMPLES_MIN: usize = 4;

/// Those that it uses at most. A follower has made no progress only if that is true of all of them.
const SAMPLES_MAX: usize = 10;

/// What will become of a follower if nothing changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Outlook {
    /// Its snapshot or its backlog of entries ends after this time.
    EndsIn(Duration),
    NoProgress,
    /// Its snapshot will be followed by another one.
    StartsOver,
}

/// The progress of one follower in one group.
#[derive(Debug, Default)]
pub(super) struct Trend {
    /// The snapshot that the samples are about; `None` for entries.
    session: Option<u64>,
    /// Each has a number that grows with the progress: bytes sent, or entries lacking with a minus sign.
    samples: VecDeque<(Instant, f64)>,
}

impl Trend {
    /// `state_bytes` is the expected size of a snapshot. Returns `None` while it is too early to tell.
    pub(super) fn observe(
        &mut self,
        now: Instant,
        backlog: Backlog,
        state_bytes: u64,
    ) -> Option<Outlook> {
        let (session, position, left) = match backlog {
            Backlog::Snapshot { session, sent_bytes, .. } => {
                (Some(session), sent_bytes as f64, state_bytes.saturating_sub(sent_bytes))
            }
            Backlog::Entries(count) => (None, -(count as f64), count),
        };
        if session != self.session {
            *self = Self { session, ..Self::default() };
        }
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back((now, position));
        if self.samples.len() < SAMPLES_MIN {
            return None;
        }
        if matches!(backlog, Backlog::Snapshot { is_outdated: true, .. }) {
            return Some(Outlook::StartsOver);
        }

        let (first_at, first_position) = self.samples[0];
        let gained = position - first_position;
        if gained <= 0.0 {
            return (self.samples.len() == SAMPLES_MAX).then_some(Outlook::NoProgress);
        }
        let seconds = (now - first_at).as_secs_f64() * left as f64 / gained;
        Some(Outlook::EndsIn(Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The outlook after one observation a second, of a state with 1,000 bytes.
    fn outlook(backlogs: impl Iterator<Item = Backlog>) -> Option<Outlook> {
        let began = Instant::now();
        let mut trend = Trend::default();
        let mut outlook = None;
        for (second, backlog) in (0..).zip(backlogs) {
            outlook = trend.observe(began + Duration::from_secs(second), backlog, 1_000);
        }
        outlook
    }

    fn snapshot(session: u64, sent_bytes: u64) -> Backlog {
        Backlog::Snapshot { session, sent_bytes, is_outdated: false }
    }

    #[test]
    fn the_time_left_follows_from_the_rate() {
        let ends_in = |seconds| Some(Outlook::EndsIn(Duration::from_secs(seconds)));
        assert_eq!(outlook((0..=20).map(|second| snapshot(1, 10 * second))), ends_in(80));
        assert_eq!(outlook((0..=5).map(|second| Backlog::Entries(100 - 4 * second))), ends_in(20));
    }

    #[test]
    fn a_gap_that_does_not_shrink_has_no_end() {
        let no_progress = Some(Outlook::NoProgress);
        assert_eq!(outlook((0..20).map(|second| Backlog::Entries(100 + second))), no_progress);
        assert_eq!(outlook((0..20).map(|second| snapshot(1, second.min(5)))), no_progress);
        let outdated = |sent_bytes| Backlog::Snapshot { session: 1, sent_bytes, is_outdated: true };
        assert_eq!(outlook((0..20).map(outdated)), Some(Outlook::StartsOver));
    }

    #[test]
    fn each_snapshot_is_judged_by_itself() {
        assert_eq!(outlook((0..22).map(|second| snapshot(second / 20, second % 20))), None);
    }
}
