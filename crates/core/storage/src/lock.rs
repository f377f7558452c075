//! Keeps a second process out of a data directory.
//!
//! # Invariants
//!
//! While a [`DirectoryLock`] exists, no other process on this machine gets one for the same
//! directory. The operating system releases it when the process ends, in whatever way. The lock
//! file stays, and has no meaning by itself.

use crate::private::FILE_MODE;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The lock file in the data directory.
const LOCK_FILE: &str = "LOCK";

/// The longest process id in decimal digits; the file may contain anything.
const HOLDER_BYTES_MAX: u64 = 20;

/// Exclusive use of one data directory, released when dropped.
#[derive(Debug)]
pub struct DirectoryLock {
    _file: File,
}

/// Why a data directory could not be locked. Nothing in it was changed.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another process holds the lock.
    #[error("the data directory {directory} is in use by {}; stop that process or choose another directory",
        holder.map_or("another process".to_owned(), |pid| format!("process {pid}")))]
    InUse {
        /// The data directory.
        directory: PathBuf,
        /// The id of that process, if it has already written it.
        holder: Option<u32>,
    },
    /// The lock file cannot be opened or locked.
    #[error("cannot lock {path}: {error}; check that the directory exists and is writable")]
    Io {
        /// The lock file.
        path: PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
}

impl DirectoryLock {
    /// Acquires the lock without waiting.
    pub fn acquire(directory: &Path) -> Result<Self, LockError> {
        let path = directory.join(LOCK_FILE);
        let failed = |error| LockError::Io { path: path.clone(), error };
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(FILE_MODE)
            .open(&path)
            .map_err(failed)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let holder = read_holder(&mut file);
                return Err(LockError::InUse { directory: directory.to_owned(), holder });
            }
            Err(TryLockError::Error(error)) => return Err(failed(error)),
        }
        write_holder(&mut file).map_err(failed)?;
        Ok(Self { _file: file })
    }
}

/// Writes the process id to the lock file. It only helps the operator; the lock is the operating
/// system's.
fn write_holder(file: &mut File) -> io::Result<()> {
    file.set_len(0)?;
    file.rewind()?;
    file.write_all(std::process::id().to_string().as_bytes())
}

fn read_holder(file: &mut File) -> Option<u32> {
    let mut text = String::new();
    file.take(HOLDER_BYTES_MAX).read_to_string(&mut text).ok()?;
    text.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_holder_is_refused_and_told_who_holds_it() {
        let directory = tempfile::tempdir().unwrap();
        let first = DirectoryLock::acquire(directory.path()).unwrap();
        let refusal = DirectoryLock::acquire(directory.path()).unwrap_err();
        let own = std::process::id();
        assert!(matches!(refusal, LockError::InUse { holder: Some(pid), .. } if pid == own));
        assert!(refusal.to_string().contains(&format!("process {own}")));
        drop(first);
        DirectoryLock::acquire(directory.path()).unwrap();
    }

    #[test]
    fn a_directory_that_is_not_there_is_an_io_error() {
        let directory = tempfile::tempdir().unwrap();
        let missing = directory.path().join("missing");
        assert!(matches!(DirectoryLock::acquire(&missing), Err(LockError::Io { .. })));
    }
}
