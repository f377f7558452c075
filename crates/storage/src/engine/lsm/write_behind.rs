//! Has new files written to the disk while they grow. The tree syncs a file once it is complete; the disk then gets
//! tens of MiB at once, and the log, on which every client waits, must wait for them.
//!
//! Only the speed of the disk depends on the syncs here: the tree's own make a file durable, and report errors.

use lsm_tree::file::{BLOBS_FOLDER, TABLES_FOLDER};
use std::fs::File;
use std::path::{Path, PathBuf};

/// New files are synced after about this many bytes. A disk writes them in a millisecond or two, for which the log may wait.
const SYNC_BYTES: usize = 1 << 20;

/// A file by its number, and its length in bytes.
type Written = (u64, u64);

/// The files of one flush or merge.
pub(super) struct WriteBehind {
    /// Each with what was synced last in it.
    directories: [(PathBuf, Written); 2],
    unsynced_bytes: usize,
}

impl WriteBehind {
    /// For the engine in `directory`.
    pub(super) fn new(directory: &Path) -> Self {
        let directories = [TABLES_FOLDER, BLOBS_FOLDER].map(|name| (directory.join(name), (0, 0)));
        Self { directories, unsynced_bytes: 0 }
    }

    /// Counts bytes that were written, and syncs if they are enough.
    pub(super) fn add(&mut self, bytes: usize) {
        self.unsynced_bytes += bytes;
        if self.unsynced_bytes >= SYNC_BYTES {
            self.unsynced_bytes = 0;
            for (directory, synced) in &mut self.directories {
                *synced = sync_newest(directory, *synced).unwrap_or(*synced);
            }
        }
    }
}

/// Files are numbered, and the one with the highest number is being written. Syncs it if it has grown enough to be worth that.
fn sync_newest(directory: &Path, (last, last_length): Written) -> Option<Written> {
    let names = std::fs::read_dir(directory)
        .ok()?
        .filter_map(|item| item.ok()?.file_name().into_string().ok());
    let newest = names.filter_map(|name| name.parse::<u64>().ok()).max()?;
    let file = File::open(directory.join(newest.to_string())).ok()?;
    let length = file.metadata().ok()?.len();
    let synced_bytes = if newest == last { last_length } else { 0 };
    let has_grown = length >= synced_bytes + SYNC_BYTES as u64 / 2;
    (has_grown && file.sync_data().is_ok()).then_some((newest, length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_with_the_highest_number_is_synced_when_it_has_grown() {
        let (directory, length) = (tempfile::tempdir().unwrap(), SYNC_BYTES as u64);
        assert_eq!(sync_newest(directory.path(), (0, 0)), None);
        for name in ["9", "10", "other"] {
            File::create(directory.path().join(name)).unwrap().set_len(length).unwrap();
        }
        assert_eq!(sync_newest(directory.path(), (9, length)), Some((10, length)));
        assert_eq!(sync_newest(directory.path(), (10, length - 1)), None);
    }
}
