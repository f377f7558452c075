//! Rewrites all tables without what was removed, so that its space is free at once. Merges in the
//! background free it, too, but only after enough has been written.

use super::super::EngineError;
use super::blobs::GARBAGE_SHARE_MAX;
use super::{SUPERSEDED, Shared};
use lsm_tree::AbstractTree;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

/// The size of the new tables, in bytes: that of merges in the background.
const TABLE_BYTES: u64 = 64 << 20;

/// Less than this is not worth a flush and two merges.
const RECLAIMED_BYTES_MIN: u64 = 4 << 20;

/// Reclaiming rewrites the tables, so it waits until this fraction of the engine's size was removed.
const STORED_PER_RECLAIMED: u64 = 8;

/// Or this many times the size of the tables, which are small if most values are in blob files. Its two merges then add half
/// a byte to each byte that was written.
const RECLAIMED_PER_TABLES: u64 = 4;

impl Shared {
    /// Whether enough was removed that merges have not freed already.
    pub(super) fn is_worth_reclaiming(&self, removed_bytes: u64, live_bytes: u64) -> bool {
        let stored = self.tree.disk_space() + self.pacing.unflushed_bytes.load(Ordering::Relaxed);
        let least = (stored / STORED_PER_RECLAIMED).min(RECLAIMED_PER_TABLES * self.table_bytes());
        let least = least.max(RECLAIMED_BYTES_MIN);
        removed_bytes >= least && stored.saturating_sub(live_bytes) >= least
    }

    fn table_bytes(&self) -> u64 {
        self.tree.current_version().iter_tables().map(|table| table.metadata.file_size).sum()
    }

    /// Like [`Shared::rewrite`], but leaves out a merge for which there is no room.
    pub(super) fn reclaim(&self, live_bytes: u64) -> Result<(), EngineError> {
        self.flush()?;
        let merge = |is_needed: bool| {
            let needed_bytes = self.table_bytes().min(live_bytes) + self.blob_bytes_to_copy()?;
            if is_needed && self.check_room_for(needed_bytes).is_ok() {
                self.merge_all()
            } else {
                Ok(())
            }
        };
        merge(self.tree.tombstone_count() > 0)?;
        merge(self.tree.stale_blob_bytes() > 0)
    }

    /// The live values in blob files that have enough garbage for a merge to copy them.
    fn blob_bytes_to_copy(&self) -> Result<u64, EngineError> {
        let (version, mut live) = (self.tree.current_version(), BTreeMap::new());
        for table in version.iter_tables() {
            let links = table
                .list_blob_file_references()
                .map_err(|error| self.merge_failed("rewriting", &error))?;
            links
                .iter()
                .flatten()
                .for_each(|link| *live.entry(link.blob_file_id).or_default() += link.bytes);
        }
        let is_copied = |(id, live): &(u64, u64)| {
            let file = version.blob_files.get(*id).and_then(|file| file.path().metadata().ok());
            file.is_some_and(|file| *live as f32 <= file.len() as f32 * (1.0 - GARBAGE_SHARE_MAX))
        };
        Ok(live.into_iter().filter(is_copied).map(|(_, live)| live).sum())
    }

    /// Flushes, and rewrites the tables if any entry was removed.
    pub(super) fn rewrite(&self) -> Result<(), EngineError> {
        self.pacing.hurry(|| self.flush())?;
        if self.tree.tombstone_count() > 0 {
            self.merge_all()?;
        }
        // Only a merge finds out which large values are gone, and only the next one frees them.
        if self.tree.stale_blob_bytes() > 0 {
            self.merge_all()?;
        }
        Ok(())
    }

    fn merge_all(&self) -> Result<(), EngineError> {
        self.pacing.is_rewriting.store(true, Ordering::Relaxed);
        let rewritten = self.tree.major_compact(TABLE_BYTES, SUPERSEDED);
        self.pacing.is_rewriting.store(false, Ordering::Relaxed);
        rewritten.map_err(|error| self.merge_failed("rewriting", &error))?;
        self.refresh_tables();
        self.drop_replaced();
        Ok(())
    }

    /// Refuses a rewrite that could fill the disk: old and new tables exist at the same time.
    pub(super) fn check_room(&self) -> Result<(), EngineError> {
        self.check_room_for(self.tree.disk_space())
    }

    fn check_room_for(&self, needed: u64) -> Result<(), EngineError> {
        match rustix::fs::statvfs(&self.tree.tree_config().path) {
            Ok(disk) => check_room(needed, disk.f_bavail.saturating_mul(disk.f_frsize)),
            // Not every file system tells.
            Err(_) => Ok(()),
        }
    }
}

fn check_room(needed_bytes: u64, free_bytes: u64) -> Result<(), EngineError> {
    if needed_bytes <= free_bytes {
        return Ok(());
    }
    Err(EngineError(format!(
        "rewriting the data may take {needed_bytes} bytes, but the disk has only {free_bytes} left; \
         nothing was changed: make room, and try again"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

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

    #[test]
    fn a_rewrite_needs_room_for_a_copy() {
        assert!(check_room(5, 5).is_ok());
        assert!(check_room(6, 5).unwrap_err().0.contains("make room"));
    }
}
