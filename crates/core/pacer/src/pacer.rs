//! The schedule with a clock, shared by a node's threads.

use crate::limits::{BULK_BYTES, SHARE_PERCENT_MIN_DEFAULT, WAIT_MAX};
use crate::schedule::Schedule;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use synod_consensus::GroupId;
use tokio::time::{sleep, timeout};

/// The requests of a group that wait for their turn hold this lock, in the order of their arrival.
type Line = tokio::sync::Mutex<()>;

/// Paces the bulk work of one node. Clones share it.
#[derive(Clone, Debug)]
pub struct Pacer(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    schedule: Schedule,
    lines: BTreeMap<GroupId, Weak<Line>>,
    waited: Duration,
    /// Whether threads must not pause.
    is_urgent: bool,
}

impl Default for Pacer {
    fn default() -> Self {
        Self::new(SHARE_PERCENT_MIN_DEFAULT)
    }
}

impl Pacer {
    /// A pacer that leaves bulk work at least this share of the time, from 1 to 100. With 100, nothing waits.
    #[must_use]
    pub fn new(share_percent_min: u8) -> Self {
        let share_min = f64::from(share_percent_min.clamp(1, 100)) / 100.0;
        let schedule = Schedule::new(share_min, RandomState::new().hash_one(()));
        Self(Arc::new(Mutex::new(State {
            schedule,
            lines: BTreeMap::new(),
            waited: Duration::ZERO,
            is_urgent: false,
        })))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// From now on, the small writes of these groups do not slow each other's bulk work down. Replaces earlier such groups.
    pub fn count_as_one(&self, groups: impl Iterator<Item = GroupId>) {
        self.lock().schedule.count_as_one(groups.collect());
    }

    /// The share of the time that bulk work gets while it is paced, up to 1.
    #[must_use]
    pub fn share(&self) -> f64 {
        self.lock().schedule.share()
    }

    /// For how long requests and threads have waited so far, all together.
    #[must_use]
    pub fn waited(&self) -> Duration {
        self.lock().waited
    }

    /// Whether the bulk work of a group is paced now.
    #[must_use]
    pub fn paces(&self, group: GroupId) -> bool {
        self.lock().schedule.paced_until(group, Instant::now()).is_some()
    }

    /// Reports small writes of these groups, the slowest of which `took` so long from the queue to the end of the sync.
    pub fn wrote_small(&self, groups: &[GroupId], took: Duration) {
        self.lock().schedule.wrote_small(groups, took, Instant::now());
    }

    /// Reports that the disk `took` so long to write and sync bulk data of a group.
    pub fn wrote_bulk(&self, group: GroupId, bytes: usize, took: Duration) {
        self.lock().schedule.wrote_bulk(group, bytes, took, Instant::now());
    }

    /// Suspends the pauses of all threads, or resumes them: for when writes would otherwise have to wait for their work.
    pub fn set_urgent(&self, is_urgent: bool) {
        self.lock().is_urgent = is_urgent;
    }

    /// Waits until a group may write so many bytes, at most for a second.
    pub async fn turn(&self, group: GroupId, bytes: usize) {
        if bytes < BULK_BYTES || !self.paces(group) {
            return;
        }
        let (line, begun) = (self.line(group), Instant::now());
        let admit = || self.lock().schedule.admit(group, bytes, Instant::now());
        let admitted = async {
            let _first = line.lock().await;
            while let Err(due) = admit() {
                sleep(due.saturating_duration_since(Instant::now())).await;
            }
        };
        // After that it goes on all the same.
        let _ = timeout(WAIT_MAX, admitted).await;
        self.lock().waited += begun.elapsed();
    }

    fn line(&self, group: GroupId) -> Arc<Line> {
        let lines = &mut self.lock().lines;
        lines.retain(|_, line| line.strong_count() > 0);
        let line = lines.get(&group).and_then(Weak::upgrade).unwrap_or_default();
        lines.insert(group, Arc::downgrade(&line));
        line
    }

    /// Blocks the thread for the pause that follows `work` of a group, or until the small writes end.
    pub(crate) fn pause_after(&self, group: GroupId, work: Duration) {
        let begun = Instant::now();
        let end = begun + self.lock().schedule.pause_after(group, work, begun);
        let mut now = begun;
        while now < end && !self.lock().is_urgent {
            let Some(paced_until) = self.lock().schedule.paced_until(group, now) else { break };
            std::thread::sleep(end.min(paced_until) - now);
            now = Instant::now();
        }
        self.lock().waited += now - begun;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicBool, Ordering};

    const BULK: GroupId = GroupId(16);

    #[test]
    fn a_thread_pauses_beside_small_writes_unless_its_work_is_urgent() {
        let pacer = Pacer::default();
        let work = || {
            pacer.wrote_small(&[GroupId::DEFAULT], Duration::from_millis(1));
            pacer.pause_after(BULK, Duration::from_millis(1));
            pacer.waited()
        };
        pacer.set_urgent(true);
        assert_eq!(work(), Duration::ZERO);
        pacer.set_urgent(false);
        // A stalled test may miss the time for which a small write counts.
        assert!((0..100).any(|_| !work().is_zero()));
    }

    /// Small writes never end, and the debt of the group is renewed all the time.
    #[tokio::test]
    async fn a_request_goes_on_in_the_end_however_much_its_group_owes() {
        let (pacer, is_over) = (Pacer::default(), AtomicBool::new(false));
        let load = async {
            while !is_over.load(Ordering::Relaxed) {
                pacer.wrote_small(&[GroupId::DEFAULT], Duration::from_millis(1));
                pacer.wrote_bulk(BULK, BULK_BYTES, WAIT_MAX);
                tokio::task::yield_now().await;
            }
        };
        let request = async {
            pacer.turn(BULK, BULK_BYTES - 1).await;
            assert_eq!(pacer.waited(), Duration::ZERO, "a small request has waited");
            while pacer.waited().is_zero() {
                pacer.turn(BULK, BULK_BYTES).await;
                tokio::task::yield_now().await;
            }
            is_over.store(true, Ordering::Relaxed);
        };
        tokio::join!(load, request);
    }
}
