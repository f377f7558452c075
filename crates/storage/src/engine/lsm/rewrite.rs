//! Rewrites all tables without what was removed, so that its space is free at once. Merges in the
//! background free it, too, but only after enough has been written.

use super::super::EngineError;
use super::{SUPERSEDED, Shared};
use lsm_tree::AbstractTree;
use std::sync::atomic::Ordering;

/// The size of the new tables, in bytes: that of merges in the background.
const TABLE_BYTES: u64 = 64 << 20;

impl Shared {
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
        let needed = self.tree.disk_space();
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
    fn a_rewrite_needs_room_for_a_copy() {
        assert!(check_room(5, 5).is_ok());
        assert!(check_room(6, 5).unwrap_err().0.contains("make room"));
    }
}
