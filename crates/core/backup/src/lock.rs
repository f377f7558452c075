//! Keeps backups from being written while old ones are removed.
//!
//! A backup relies on chunks that it found. The operating system releases a lock when its process ends.

use crate::BackupError;
use crate::files::io_error;
use std::fs::{File, OpenOptions, TryLockError};
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

/// The lock file, which stays, and has no meaning by itself.
const LOCK_FILE: &str = ".lock";

/// A backup waits for the lock so many times. Another one that begins holds it while it removes what interrupted ones have left.
const RETRIES_MAX: u32 = 100;
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Held while a backup is written. Any number of them can be written at a time.
#[derive(Debug)]
pub(crate) struct WriteLock(#[expect(dead_code, reason = "dropping it releases the lock")] File);

/// Held while chunks are removed.
#[derive(Debug)]
pub(crate) struct RemoveLock(#[expect(dead_code, reason = "dropping it releases the lock")] File);

impl WriteLock {
    pub(crate) fn acquire(directory: &Path) -> Result<Self, BackupError> {
        let file = open(directory)?;
        let mut locked = file.try_lock_shared();
        for _ in 0..RETRIES_MAX {
            if !matches!(locked, Err(TryLockError::WouldBlock)) {
                break;
            }
            sleep(RETRY_DELAY);
            locked = file.try_lock_shared();
        }
        match locked {
            Err(TryLockError::WouldBlock) => Err(BackupError::InUse { path: directory.to_owned() }),
            // Without locks, a file system still stores backups, but removes none.
            Ok(()) | Err(TryLockError::Error(_)) => Ok(Self(file)),
        }
    }
}

impl RemoveLock {
    pub(crate) fn acquire(directory: &Path) -> Result<Self, BackupError> {
        let file = open(directory)?;
        match file.try_lock() {
            Ok(()) => Ok(Self(file)),
            Err(TryLockError::WouldBlock) => Err(BackupError::InUse { path: directory.to_owned() }),
            Err(TryLockError::Error(error)) => Err(io_error("lock", directory)(error)),
        }
    }
}

fn open(directory: &Path) -> Result<File, BackupError> {
    let path = directory.join(LOCK_FILE);
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.open(&path).map_err(io_error("open", path))
}
