//! The schedule with a clock, shared by a node's threads.

use crate::limits::{BULK_BYTES, LATENCY_TARGET_DEFAULT, PRESENT_FOR, SHARE_PERCENT_MIN_DEFAULT};
use crate::schedule::Schedule;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::{Duration, Instant};
use synod_consensus::GroupId;
use tokio::time::sleep;

/// The operator's settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PacerOptions {
    /// The least share of the time for bulk work, from 1 to 100. With 100, nothing waits.
    pub share_percent_min: u8,
    /// See [`LATENCY_TARGET_DEFAULT`]. With zero, every small write is late.
    pub latency_target: Duration,
}

impl Default for PacerOptions {
    fn default() -> Self {
        Self {
            share_percent_min: SHARE_PERCENT_MIN_DEFAULT,
            latency_target: LATENCY_TARGET_DEFAULT,
        }
    }
}

/// Paces the bulk work of one node. Clones share it.
#[derive(Clone, Debug)]
pub struct Pacer(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    schedule: Schedule,
    waited: Duration,
    /// Whether threads must not pause.
    is_urgent: bool,
}

/// A bulk request that is being served. Drop it at the end: its duration decides the pauses of the next requests.
#[derive(Debug)]
pub struct Turn {
    pacer: Pacer,
    group: GroupId,
    begun: Instant,
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.pacer.lock().schedule.served(self.group, self.begun.elapsed(), Instant::now());
    }
}

impl Default for Pacer {
    fn default() -> Self {
        Self::new(PacerOptions::default())
    }
}

impl Pacer {
    /// A pacer under which nothing waits yet.
    #[must_use]
    pub fn new(options: PacerOptions) -> Self {
        let share_min = f64::from(options.share_percent_min.clamp(1, 100)) / 100.0;
        let schedule = Schedule::new(share_min, options.latency_target);
        Self(Arc::new(Mutex::new(State { schedule, waited: Duration::ZERO, is_urgent: false })))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// From now on, the small writes of these groups do not slow each other's bulk work down. Replaces earlier such groups.
    pub fn count_as_one(&self, groups: impl Iterator<Item = GroupId>) {
        self.lock().schedule.count_as_one(groups.collect());
    }

    /// The share of the time that bulk work gets while it is paced, up to 1.
    #[must_use]
    pub fn share(&self) -> f64 {
        self.lock().schedule.share(Instant::now())
    }

    /// For how long requests and threads have waited so far, all together.
    #[must_use]
    pub fn waited(&self) -> Duration {
        self.lock().waited
    }

    /// Whether the bulk work of a group is paced now.
    #[must_use]
    pub fn paces(&self, group: GroupId) -> bool {
        self.lock().schedule.share_of(group, Instant::now()) < 1.0
    }

    /// How many bytes a group should write at a time, of the `bytes_max` that it writes at full speed. A small write may have to
    /// wait for one such piece.
    #[must_use]
    pub fn piece_bytes(&self, group: GroupId, bytes_max: usize) -> usize {
        (bytes_max as f64 * self.lock().schedule.share_of(group, Instant::now())) as usize
    }

    /// Reports small writes of these groups, the slowest of which `took` so long from the queue to the end of the sync.
    pub fn wrote_small(&self, groups: &[GroupId], took: Duration) {
        self.lock().schedule.wrote_small(groups, took, Instant::now());
    }

    /// Reports that this node has synced bulk data of a group.
    pub fn wrote_bulk(&self, group: GroupId) {
        self.lock().schedule.wrote_bulk(group, Instant::now());
    }

    /// Suspends the pauses of all threads, or resumes them: for when writes would otherwise have to wait for their work.
    pub fn set_urgent(&self, is_urgent: bool) {
        self.lock().is_urgent = is_urgent;
    }

    /// Waits until a request of a group may write so many bytes, at most for a second. A small request needs no turn.
    pub async fn turn(&self, group: GroupId, bytes: usize) -> Option<Turn> {
        if bytes < BULK_BYTES {
            return None;
        }
        let begun = Instant::now();
        let (mut now, end) = (begun, begun + self.lock().schedule.pause_before(group, begun));
        while now < end && self.paces(group) {
            sleep((end - now).min(PRESENT_FOR)).await;
            now = Instant::now();
        }
        self.lock().waited += now - begun;
        Some(Turn { pacer: self.clone(), group, begun: now })
    }

    /// Blocks the thread for the pause that follows `work` of a group, or until the writes that it yields to end.
    pub(crate) fn pause_after(&self, group: GroupId, work: Duration, share_max: f64) {
        let begun = Instant::now();
        let end = begun + self.lock().schedule.pause_after(group, work, share_max, begun);
        let is_paced = |now| {
            let state = self.lock();
            !state.is_urgent && state.schedule.share_of_thread(group, share_max, now) < 1.0
        };
        let mut now = begun;
        while now < end && is_paced(now) {
            std::thread::sleep((end - now).min(PRESENT_FOR));
            now = Instant::now();
        }
        self.lock().waited += now - begun;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::WAIT_MAX;

    const BULK: GroupId = GroupId(16);

    #[test]
    fn a_thread_pauses_beside_late_writes_unless_its_work_is_urgent() {
        let pacer = Pacer::default();
        let work = || {
            pacer.pause_after(BULK, Duration::from_millis(1), 1.0);
            pacer.wrote_small(&[GroupId::DEFAULT], WAIT_MAX);
            pacer.waited()
        };
        pacer.set_urgent(true);
        assert!((0..100).all(|_| work().is_zero()));
        pacer.set_urgent(false);
        // A stalled test may miss the time for which a small write counts.
        assert!((0..100).any(|_| !work().is_zero()));
    }

    #[tokio::test]
    async fn only_bulk_requests_wait_and_by_the_duration_of_earlier_ones() {
        let pacer = Pacer::default();
        let request = async |bytes| {
            let _turn = pacer.turn(BULK, bytes).await;
            pacer.wrote_bulk(BULK);
            pacer.wrote_small(&[GroupId::DEFAULT], WAIT_MAX);
        };
        for (bytes, waits) in [(BULK_BYTES - 1, false), (BULK_BYTES, true)] {
            for _ in 0..100 {
                request(bytes).await;
            }
            assert_eq!(!pacer.waited().is_zero(), waits);
        }
    }
}
