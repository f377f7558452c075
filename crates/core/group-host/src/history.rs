//! What a state machine keeps so that replicas can be compared at one position of their log.

use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, VecDeque};
use synod_consensus::LogIndex;
use synod_mvcc::Reader;
use tokio::sync::oneshot;

/// How many digests each of the two lists keeps: 16 KiB for a group.
const DIGESTS_MAX: usize = 512;

/// The distance between the digests of the second list. It covers seconds at the highest rate of writes.
const SPARSE_STEP: u64 = 512;

/// The digest of a group's history up to an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HistoryPoint {
    /// The entry.
    pub index: LogIndex,
    /// See [`Reader::history_digest`]; 0 before the digest begins.
    pub digest: u64,
}

/// The recent digests of a replica, and the comparisons that wait for a checkpoint.
#[derive(Debug, Default)]
pub struct History(Mutex<Kept>);

#[derive(Debug, Default)]
struct Kept {
    /// Of the last entries, ascending.
    dense: VecDeque<HistoryPoint>,
    /// Of the last multiples of [`SPARSE_STEP`], ascending.
    sparse: VecDeque<HistoryPoint>,
    checkpoints: BTreeMap<u64, oneshot::Sender<Reader>>,
}

impl History {
    fn lock(&self) -> MutexGuard<'_, Kept> {
        self.0.lock()
    }

    /// Forgets the digests of a state that was replaced by this one.
    pub(crate) fn begin_with(&self, state: &Reader) {
        let mut kept = self.lock();
        kept.dense.clear();
        kept.sparse.clear();
        kept.add(state.applied(), state.history_digest());
    }

    pub(crate) fn add(&self, index: LogIndex, digest: Option<u64>) {
        self.lock().add(index, digest);
    }

    /// The newest point, and an older one that a replica which is far ahead still knows.
    pub fn newest(&self) -> Vec<HistoryPoint> {
        let kept = self.lock();
        kept.dense.back().into_iter().chain(kept.sparse.back()).copied().collect()
    }

    /// The digest up to an entry, if it is still known.
    pub fn digest_at(&self, index: LogIndex) -> Option<u64> {
        let kept = self.lock();
        let mut points = kept.dense.iter().chain(&kept.sparse);
        points.find(|point| point.index == index).map(|point| point.digest)
    }

    /// Returns the state right after the checkpoint with this id, which must be proposed after this call.
    pub fn await_checkpoint(&self, id: u64) -> oneshot::Receiver<Reader> {
        let (sender, receiver) = oneshot::channel();
        let mut kept = self.lock();
        kept.checkpoints.retain(|_, waiter| !waiter.is_closed());
        kept.checkpoints.insert(id, sender);
        receiver
    }

    pub(crate) fn reach_checkpoint(&self, id: u64, state: Reader) {
        let waiter = self.lock().checkpoints.remove(&id);
        if let Some(waiter) = waiter {
            // The comparison may have been given up.
            let _ = waiter.send(state);
        }
    }
}

impl Kept {
    fn add(&mut self, index: LogIndex, digest: Option<u64>) {
        let follows = self.dense.back().is_none_or(|last| last.index.next() == index);
        assert!(follows, "every applied entry leaves one digest, in order");
        let point = HistoryPoint { index, digest: digest.unwrap_or(0) };
        push(&mut self.dense, point);
        if index.0.is_multiple_of(SPARSE_STEP) {
            push(&mut self.sparse, point);
        }
    }
}

fn push(points: &mut VecDeque<HistoryPoint>, point: HistoryPoint) {
    if points.len() == DIGESTS_MAX {
        points.pop_front();
    }
    points.push_back(point);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn up_to(last: u64) -> History {
        let history = History::default();
        (1..=last).for_each(|index| history.add(LogIndex(index), Some(!index)));
        history
    }

    #[test]
    fn a_replica_that_is_far_ahead_still_knows_the_older_point() {
        let points = up_to(1000).newest();
        let known = |history: History| {
            let is_known =
                |point: &HistoryPoint| history.digest_at(point.index) == Some(point.digest);
            points.iter().map(is_known).collect::<Vec<_>>()
        };
        assert_eq!(known(up_to(1500)), [true, true]);
        assert_eq!(known(up_to(200_000)), [false, true]);
        assert_eq!(known(up_to(300_000)), [false, false]);
    }
}
