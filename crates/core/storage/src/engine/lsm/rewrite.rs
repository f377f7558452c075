//! Rewrites all tables without what was removed, so that its space is free at once. Merges in the
//! background free it, too, but only after enough has been written.

use super::super::EngineError;
use super::blobs::Pointer;
use super::merge::Merged;
use super::relocation::Urgency;
use super::tables::Tables;
use super::{Sequence, Shared};
use lsm_tree::{AbstractTree, ValueType};
use std::ops::Bound;
use std::sync::atomic::Ordering;

/// Less than this is not worth a flush and two merges.
pub(super) const RECLAIMED_BYTES_MIN: u64 = 4 << 20;

/// Reclaiming rewrites the tables, so it waits until this fraction of the engine's size was removed.
const STORED_PER_RECLAIMED: u64 = 8;

/// Or this many times the size of the tables, which are small if most values are in blob files. Its two merges then add half
/// a byte to each byte that was written.
const RECLAIMED_PER_TABLES: u64 = 4;

/// More frequent flushes would leave many series too little for an extent.
const REMOVED_BYTES_PER_FLUSH: u64 = 64 << 20;

/// The size of the keys and values that were not removed, in bytes.
#[derive(Clone, Copy, Default, Debug)]
struct Live {
    in_tables: u64,
    in_blob_files: u64,
}

impl Shared {
    /// Whether enough was removed that merges have not freed already.
    pub(super) fn is_worth_reclaiming(&self, removed_bytes: u64, live_bytes: u64) -> bool {
        let stored = self.tree.disk_space() + self.pacing.unflushed_bytes.load(Ordering::Relaxed);
        let least = (stored / STORED_PER_RECLAIMED).min(RECLAIMED_PER_TABLES * self.table_bytes());
        let least = least.max(RECLAIMED_BYTES_MIN);
        removed_bytes >= least && stored.saturating_sub(live_bytes) >= least
    }

    /// With extents: how much must be removed before a search for garbage, which flushes and reads the tables.
    pub(super) fn removed_bytes_per_search(&self) -> u64 {
        let stored = self.tree_bytes.load(Ordering::Relaxed) + self.segments.bytes();
        let of_tables = (RECLAIMED_PER_TABLES * self.table_bytes()).max(REMOVED_BYTES_PER_FLUSH);
        (stored / STORED_PER_RECLAIMED).min(of_tables).max(RECLAIMED_BYTES_MIN)
    }

    pub(super) fn table_bytes(&self) -> u64 {
        self.table_bytes.load(Ordering::Relaxed)
    }

    /// Like [`Shared::rewrite`], but leaves out the merges for which there is no room. At most `live_bytes` remain.
    pub(super) fn reclaim(&self, live_bytes: u64) -> Result<(), EngineError> {
        self.flush()?;
        self.remove_garbage(live_bytes).map(drop)
    }

    /// Finds out how much was removed, and reclaims it if that is worthwhile.
    pub(super) fn search_for_garbage(&self) -> Result<(), EngineError> {
        self.flush_discards()?;
        if self.tree.tombstone_count() == 0 {
            return Ok(());
        }
        let Live { in_tables, in_blob_files } = self.measure_live()?;
        // Compressed tables can be smaller than what is live in them. Then only the tombstones show garbage.
        let is_much_removed = self.tree.tombstone_count() * STORED_PER_RECLAIMED
            >= self.tree.approximate_len() as u64
            && self.table_bytes() >= RECLAIMED_BYTES_MIN;
        let is_worthwhile =
            is_much_removed || self.is_worth_reclaiming(u64::MAX, in_tables + in_blob_files);
        if is_worthwhile && self.table_bytes().min(in_tables) <= self.merges.space_bytes() {
            self.remove_garbage(in_tables)?;
        }
        Ok(())
    }

    /// Flushes, and rewrites the tables if any entry was removed. The inner error is a lack of room, which changes nothing.
    pub(super) fn rewrite(&self) -> Result<Result<(), EngineError>, EngineError> {
        self.pacing.hurry(|| self.flush_discards())?;
        Ok(match self.remove_garbage(u64::MAX)? {
            Merged::Done => Ok(()),
            Merged::NoSpace => Err(EngineError(format!(
                "rewriting the data may take {} bytes, but the disk has only {} to spare; nothing was changed: make room, \
                 and try again",
                self.table_bytes(),
                self.merges.space_bytes()
            ))),
        })
    }

    /// Returns how the merge of the tables ended.
    fn remove_garbage(&self, live_bytes: u64) -> Result<Merged, EngineError> {
        let merged = if self.tree.tombstone_count() == 0 {
            Merged::Done
        } else if self.has_space_for_tables(live_bytes)? {
            self.merge_all()?
        } else {
            Merged::NoSpace
        };
        // Only a merge finds out which large values are gone, and only the next one frees them.
        while self.collect_blob_files(Urgency::Requested)? {}
        Ok(merged)
    }

    /// Old and new tables exist at the same time.
    fn has_space_for_tables(&self, live_bytes: u64) -> Result<bool, EngineError> {
        let space_bytes = self.merges.space_bytes();
        Ok(self.table_bytes().min(live_bytes) <= space_bytes
            || self.measure_live()?.in_tables <= space_bytes)
    }

    /// Reads all tables, but no blob file.
    fn measure_live(&self) -> Result<Live, EngineError> {
        let (tables, mut live) = (Tables::of(&self.tree), Live::default());
        for found in tables.range((Bound::Unbounded, Bound::Unbounded), Sequence::MAX) {
            let found = if self.merges.is_interrupted() {
                Err(lsm_tree::Error::Unrecoverable)
            } else {
                found
            };
            let found = found.map_err(|error| self.merge_failed("rewriting", &error))?;
            if found.is_tombstone() {
                continue;
            }
            live.in_tables += (found.key.user_key.len() + found.value.len()) as u64;
            if found.key.value_type == ValueType::Indirection {
                live.in_blob_files +=
                    Pointer::decode(found.value.into()).map_or(0, |it| u64::from(it.length));
            }
        }
        Ok(live)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn reclaiming_frees_small_and_large_values_without_further_writes() {
        use crate::{Engine, LsmEngine, LsmOptions, WriteBatch};
        for (count, bytes) in [(8192_u32, 1 << 10), (128, 64 << 10)] {
            let directory = tempfile::tempdir().unwrap();
            let engine =
                LsmEngine::open(directory.path(), &LsmOptions::default().with_blobs()).unwrap();
            let write = |keys: std::ops::Range<u32>, value: Option<Vec<u8>>| {
                let change =
                    |key: u32| (key.to_be_bytes().to_vec().into(), value.clone().map(Into::into));
                engine
                    .write(WriteBatch {
                        changes: keys.map(change).collect(),
                        coalesced: Vec::new(),
                    })
                    .unwrap();
            };
            write(0..count, Some(vec![7; bytes]));
            engine.flush().unwrap();
            assert!(!engine.reclaim(0, 8 << 20), "nothing was removed");
            write(0..count / 8 * 7, None);
            assert!(engine.shared.is_worth_reclaiming(7 << 20, 1 << 20));
            engine.shared.reclaim(1 << 20).unwrap();
            assert!(engine.disk_bytes() < 2 << 20, "{} bytes are left", engine.disk_bytes());
            assert_eq!(
                engine.view().get(&(count - 1).to_be_bytes()).unwrap().unwrap().len(),
                bytes
            );
        }
    }
}
