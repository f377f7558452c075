//! Has new files written to the disk while they grow. The tree syncs a file once it is complete; the disk then gets
//! tens of MiB at once, and the log, on which every client waits, must wait for them.
//!
//! Only the speed of the disk depends on the syncs here: the tree's own make a file durable, and report errors.

use lsm_tree::file::{BLOBS_FOLDER, TABLES_FOLDER};
use std::fs::File;
use std::path::{Path, PathBuf};

/// New files are synced after about this many bytes. A disk writes them within a millisecond, for which the log may wait.
const SYNC_BYTES: usize = 256 << 10;

/// The same for work at full speed. Syncs of some disks take milliseconds, however little they write.
const FULL_SPEED_SYNC_BYTES: usize = 1 << 20;

/// How many numbers after a known file are tried for a newer one. Listing thousands of files for each MiB would cost more
/// than writing it.
const NUMBERS_TRIED: u64 = 8;

/// A file by its number, and its length in bytes.
type Written = (u64, u64);

/// The files of one flush or merge.
pub(super) struct WriteBehind {
    /// Each with its newest file, as far as that is synced.
    directories: [(PathBuf, Option<Written>); 3],
    unsynced_bytes: usize,
}

impl WriteBehind {
    /// For the engine in `directory`.
    pub(super) fn new(directory: &Path) -> Self {
        let directories = [BLOBS_FOLDER, TABLES_FOLDER, super::extents::FOLDER]
            .map(|name| (directory.join(name), None));
        Self { directories, unsynced_bytes: 0 }
    }

    /// Counts bytes that were written, and syncs if they are enough. The greater `speed` is, up to 1, the more that takes.
    pub(super) fn add(&mut self, bytes: usize, speed: impl FnOnce() -> f64) {
        self.unsynced_bytes += bytes;
        let needed = || (FULL_SPEED_SYNC_BYTES as f64 * speed().min(1.0)) as usize;
        if self.unsynced_bytes >= SYNC_BYTES && self.unsynced_bytes >= needed() {
            self.unsynced_bytes = 0;
            for (directory, synced) in &mut self.directories {
                *synced = sync_newest(directory, *synced).or(*synced);
            }
        }
    }
}

/// Files are numbered, and the one with the highest number is being written. Syncs it if it has grown enough to be worth that.
fn sync_newest(directory: &Path, known: Option<Written>) -> Option<Written> {
    let path = |number: u64| directory.join(number.to_string());
    let is_growing = |(last, synced): &Written| {
        path(*last).metadata().is_ok_and(|it| it.len() >= synced + SYNC_BYTES as u64 / 2)
    };
    let near = || {
        known
            .and_then(|(last, _)| (last..=last + NUMBERS_TRIED).rev().find(|it| path(*it).exists()))
    };
    let growing = known.filter(is_growing).map(|(last, _)| last);
    let newest = growing.or_else(near).or_else(|| highest_number(directory))?;
    let file = File::open(path(newest)).ok()?;
    let length = file.metadata().ok()?.len();
    let synced_bytes = known.filter(|(last, _)| *last == newest).map_or(0, |(_, synced)| synced);
    let has_grown = length >= synced_bytes + SYNC_BYTES as u64 / 2;
    Some((newest, if has_grown && file.sync_data().is_ok() { length } else { synced_bytes }))
}

fn highest_number(directory: &Path) -> Option<u64> {
    let names = std::fs::read_dir(directory).ok()?;
    names.filter_map(|item| item.ok()?.file_name().to_str()?.parse().ok()).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_with_the_highest_number_is_synced_when_it_has_grown() {
        let (directory, length) = (tempfile::tempdir().unwrap(), SYNC_BYTES as u64);
        assert_eq!(sync_newest(directory.path(), None), None);
        for name in ["9", "10", "other"] {
            File::create(directory.path().join(name)).unwrap().set_len(length).unwrap();
        }
        for known in [None, Some((9, length)), Some((0, length))] {
            assert_eq!(sync_newest(directory.path(), known), Some((10, length)));
        }
        let synced = Some((10, length - 1));
        assert_eq!(sync_newest(directory.path(), synced), synced);
    }
}
