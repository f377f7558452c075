//! Paces flushes and merges beside the small writes of other groups. The more they fall behind, the less they pause.

use super::write_behind::WriteBehind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use synod_consensus::GroupId;
use synod_pacer::{Pacer, Slices};

/// A flush no longer pauses once this many bytes are in memory: half of the most that the host allows all engines
/// together. Within a small memory budget, the host ends all pauses earlier.
const UNFLUSHED_BYTES_URGENT: u64 = 128 << 20;

/// A flush that is not behind takes this share of the time. At full speed it would fill the disk's queue, and delay every write
/// meanwhile, for no gain.
const FLUSH_SHARE_MAX: f64 = 1.0 / 3.0;

/// Merges pause less from the first of these numbers of uncompacted runs, at which they begin, and not at all from the second,
/// which is before flushes wait for them.
const UNMERGED_RUNS_URGENT: (usize, usize) = (4, 11);

/// A rewrite keeps only a tenth of its pauses: an operator waits for it, perhaps with a group that is over its quota.
const REWRITE_BACKLOG: f64 = 0.9;

/// What an item costs besides its key and value, as a number of bytes that take as long.
const ITEM_BYTES: usize = 256;

/// The pacer of an engine, and how far its background work is behind. Clones share it.
#[derive(Clone)]
pub(super) struct Pacing {
    pacer: Pacer,
    group: GroupId,
    directory: PathBuf,
    /// Bytes written and not yet flushed.
    pub(super) unflushed_bytes: Arc<AtomicU64>,
    /// The runs that are not compacted yet. The tree knows them only under a lock that a merge may hold.
    pub(super) unmerged_runs: Arc<AtomicUsize>,
    pub(super) is_rewriting: Arc<AtomicBool>,
    /// The number of threads that wait for a flush.
    waiting: Arc<AtomicUsize>,
}

impl Pacing {
    pub(super) fn new(pacer: Pacer, group: GroupId, directory: &Path) -> Self {
        let (unflushed_bytes, unmerged_runs, is_rewriting, waiting) = Default::default();
        Self {
            pacer,
            group,
            directory: directory.to_owned(),
            unflushed_bytes,
            unmerged_runs,
            is_rewriting,
            waiting,
        }
    }

    /// Runs `work` with the pauses of the engine's flushes and merges suspended, since it may wait for them.
    pub(super) fn hurry<T>(&self, work: impl FnOnce() -> T) -> T {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let result = work();
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        result
    }

    /// Returns the function that a flush calls with the size of each item.
    pub(super) fn of_flush(&self) -> impl FnMut(usize) + Send + use<> {
        let bytes = Arc::clone(&self.unflushed_bytes);
        self.slices(FLUSH_SHARE_MAX, move || {
            bytes.load(Ordering::Relaxed) as f64 / UNFLUSHED_BYTES_URGENT as f64
        })
    }

    /// The same for a merge.
    pub(super) fn of_merge(&self) -> impl FnMut(usize) + Send + use<> {
        let (runs, (first, last)) = (Arc::clone(&self.unmerged_runs), UNMERGED_RUNS_URGENT);
        let behind = move || runs.load(Ordering::Relaxed).saturating_sub(first);
        let least = if self.is_rewriting.load(Ordering::Relaxed) { REWRITE_BACKLOG } else { 0.0 };
        self.slices(1.0, move || least.max(behind() as f64 / (last - first) as f64))
    }

    fn slices<B: Fn() -> f64 + Send>(
        &self,
        share_max: f64,
        backlog: B,
    ) -> impl FnMut(usize) + Send + use<B> {
        let mut slices = Slices::begin(self.pacer.clone(), self.group, share_max);
        let mut write_behind = WriteBehind::new(&self.directory);
        let waiting = Arc::clone(&self.waiting);
        let backlog = move || if waiting.load(Ordering::Relaxed) > 0 { 1.0 } else { backlog() };
        move |bytes| {
            // The time of the disk is part of the slice.
            write_behind.add(bytes, || if share_max < 1.0 { backlog() } else { 1.0 });
            slices.add(bytes + ITEM_BYTES, &backlog);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// The end of a snapshot's transfer waits for a flush, and its sender gives up after some seconds.
    #[test]
    fn a_flush_pauses_only_while_nobody_waits_for_it() {
        let (directory, pacer) = (tempfile::tempdir().unwrap(), Pacer::default());
        let pacing = Pacing::new(pacer.clone(), GroupId(16), directory.path());
        let mut pace = pacing.of_flush();
        let mut pauses = || {
            (0..100).any(|_| {
                pace(1 << 20);
                pacer.wrote_small(&[GroupId::DEFAULT], Duration::from_secs(1));
                !pacer.waited().is_zero()
            })
        };
        assert!(!pacing.hurry(&mut pauses));
        assert!(pauses());
    }
}
