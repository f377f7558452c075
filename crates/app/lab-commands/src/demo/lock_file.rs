//! A lock file as tutorials show it, with the two usual mistakes.
//!
//! Checking for the file and creating it are two steps, and an old file is assumed to be left over
//! from a crash.

use super::shared_work::add_one;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io, thread};

/// A lock file older than this is treated as left over. Most, but not all, work takes less time.
const STALE_AFTER: Duration = Duration::from_millis(60);
/// Interval at which a worker checks whether the lock is free.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Adds one `turns` times, each time under the lock file.
pub(super) fn work(number: &Path, turns: u32) -> io::Result<()> {
    for turn in 1..=turns {
        let lock = LockFile::take(number.with_extension("lock"))?;
        add_one(number, turn)?;
        lock.release();
    }
    Ok(())
}

struct LockFile(PathBuf);

impl LockFile {
    fn take(path: PathBuf) -> io::Result<Self> {
        while is_there(&path) {
            thread::sleep(POLL_INTERVAL);
        }
        fs::write(&path, std::process::id().to_string())?;
        Ok(Self(path))
    }

    fn release(self) {
        // Another worker may have removed it as left over.
        let _gone = fs::remove_file(self.0);
    }
}

/// Returns whether the lock is held. Removes a lock file that looks left over.
fn is_there(path: &Path) -> bool {
    let Ok(made) = fs::metadata(path).and_then(|it| it.modified()) else { return false };
    let age = synod_clock::machine_system_time().duration_since(made).unwrap_or_default();
    if age > STALE_AFTER {
        let _gone = fs::remove_file(path);
        return false;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alone_nothing_is_lost() {
        let directory = tempfile::tempdir().unwrap();
        let number = directory.path().join("number");
        fs::write(&number, "0\n").unwrap();
        work(&number, 5).unwrap();
        assert_eq!(fs::read_to_string(&number).unwrap(), "5\n");
    }
}
