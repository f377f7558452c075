//! Has new tables written to the disk while they grow. The tree syncs a table once it is complete; the disk then gets
//! tens of MiB at once, and the log, on which every client waits, must wait for them.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

/// The pause between two looks at the newest table. A disk writes a few MiB in this time.
const INTERVAL: Duration = Duration::from_millis(10);

/// A table is synced once it has grown by this many bytes. Each sync makes those of the log wait, however little it writes.
const GROWTH_BYTES_MIN: u64 = 1 << 20;

/// A table by its number, and its length in bytes.
type Written = (u64, u64);

/// Does `work`, which adds files to these directories. Only the speed of the disk depends on the syncs here: the tree's own make
/// a table durable, and report errors.
pub(super) fn write_behind<T>(directories: [PathBuf; 2], work: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (working, done) = channel::<()>();
        let behind = std::thread::Builder::new().name("engine-write-behind".to_owned());
        // Without the thread, the work is done all the same.
        let _ = behind.spawn_scoped(scope, move || {
            let mut synced = [(0, 0); 2];
            while done.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                for (directory, synced) in directories.iter().zip(&mut synced) {
                    *synced = sync_newest(directory, *synced).unwrap_or(*synced);
                }
            }
        });
        let result = work();
        drop(working);
        result
    })
}

/// Tables are numbered, and the one with the highest number is being written. Returns what was synced, if anything.
fn sync_newest(directory: &Path, (last, last_length): Written) -> Option<Written> {
    let names = std::fs::read_dir(directory)
        .ok()?
        .filter_map(|item| item.ok()?.file_name().into_string().ok());
    let newest = names.filter_map(|name| name.parse::<u64>().ok()).max()?;
    let file = File::open(directory.join(newest.to_string())).ok()?;
    let length = file.metadata().ok()?.len();
    let synced_bytes = if newest == last { last_length } else { 0 };
    (length >= synced_bytes + GROWTH_BYTES_MIN && file.sync_data().is_ok())
        .then_some((newest, length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_with_the_highest_number_is_synced_when_it_has_grown() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(sync_newest(directory.path(), (0, 0)), None);
        for name in ["9", "10", "other"] {
            File::create(directory.path().join(name)).unwrap().set_len(GROWTH_BYTES_MIN).unwrap();
        }
        assert_eq!(sync_newest(directory.path(), (9, 1)), Some((10, GROWTH_BYTES_MIN)));
        assert_eq!(sync_newest(directory.path(), (10, 1)), None);
    }

    #[test]
    fn the_result_of_the_work_comes_back() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(write_behind(["a", "b"].map(|name| directory.path().join(name)), || 7), 7);
    }
}
