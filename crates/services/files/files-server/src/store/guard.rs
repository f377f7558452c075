//! Notices a disk that hangs or is no longer mounted, and keeps every thread away from a disk that has failed.
//!
//! # Invariants
//! - After a failure, no new operation reaches the disk.
//! - No path is used unless the root is still the directory that was opened. So nothing is written below an empty mount point.

use crate::limits::{DISK_FAILED_SECONDS, DISK_STALLED_SECONDS};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use synod_storage::{Disk, DiskFile, RealDisk, Space};
use tokio::sync::watch;

/// Whether a disk may be used.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) enum Health {
    #[default]
    Works,
    /// An operation is overdue. Requests go elsewhere until it ends.
    Stalled,
    /// Final, with the cause. The disk may be opened again with another guard.
    Failed(String),
}

/// The health of a disk, from one opening until its failure. Whatever may still use the disk holds a reference to it.
#[derive(Debug, Default)]
pub(crate) struct Guard {
    health: watch::Sender<Health>,
    running: Mutex<Running>,
}

#[derive(Debug, Default)]
struct Running {
    /// Counted, not read from a clock: a process that was paused must not blame its disks.
    seconds: u64,
    next_number: u64,
    /// The second in which each running operation began, by its number.
    begun: BTreeMap<u64, u64>,
}

impl Guard {
    pub(crate) fn health(&self) -> Health {
        self.health.borrow().clone()
    }

    pub(crate) fn works(&self) -> bool {
        *self.health.borrow() == Health::Works
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(*self.health.borrow(), Health::Failed(_))
    }

    /// The first cause stays.
    pub(crate) fn fail(&self, cause: String) {
        self.set(Health::Failed(cause));
    }

    /// Completes with the cause of the failure.
    pub(crate) async fn failed(&self) -> String {
        match self.until(|health| matches!(health, Health::Failed(_))).await {
            Health::Failed(cause) => cause,
            Health::Works | Health::Stalled => unreachable!("it has waited for a failure"),
        }
    }

    pub(crate) async fn until(&self, is_awaited: impl FnMut(&Health) -> bool) -> Health {
        let mut health = self.health.subscribe();
        health.wait_for(is_awaited).await.expect("this has the sender").clone()
    }

    /// Times the operations, and completes with the cause once the disk has failed for any reason.
    pub(crate) async fn watch(&self) -> String {
        loop {
            if let Ok(cause) = tokio::time::timeout(Duration::from_secs(1), self.failed()).await {
                return cause;
            }
            self.count_second();
        }
    }

    /// Runs an operation on the disk, unless that has failed.
    pub(crate) fn time<T>(&self, operation: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        if let Health::Failed(cause) = &*self.health.borrow() {
            return Err(io::Error::other(cause.clone()));
        }
        let number = {
            let running = &mut *self.running.lock();
            running.next_number += 1;
            running.begun.insert(running.next_number, running.seconds);
            running.next_number
        };
        let result = operation();
        self.running.lock().begun.remove(&number);
        result
    }

    fn count_second(&self) {
        let oldest_seconds = {
            let running = &mut *self.running.lock();
            running.seconds += 1;
            running.begun.values().next().map_or(0, |begun| running.seconds - begun)
        };
        if oldest_seconds > DISK_FAILED_SECONDS {
            self.fail(format!("it has not responded for {DISK_FAILED_SECONDS} seconds"));
        } else if oldest_seconds > DISK_STALLED_SECONDS {
            self.set(Health::Stalled);
        } else {
            self.set(Health::Works);
        }
    }

    fn set(&self, new: Health) {
        self.health.send_if_modified(|health| {
            let changes = *health != new && !matches!(health, Health::Failed(_));
            if changes {
                *health = new;
            }
            changes
        });
    }
}

/// A directory whose operations its [`Guard`] times.
#[derive(Debug)]
pub(crate) struct GuardedDisk {
    disk: RealDisk,
    root: PathBuf,
    /// The device and the inode of the root.
    identity: (u64, u64),
    pool: u64,
    /// The open root. It holds the lock, if there is one, and keeps its inode from being reused.
    _directory: File,
    guard: Arc<Guard>,
}

impl GuardedDisk {
    /// `directory` is the open `root`.
    pub(crate) fn open(root: &Path, directory: File, guard: &Arc<Guard>) -> io::Result<Self> {
        guard.time(|| {
            let found = directory.metadata()?;
            Ok(Self {
                disk: RealDisk::open(root)?,
                root: root.to_owned(),
                identity: (found.dev(), found.ino()),
                pool: crate::disks::pool::pool_of(root)?,
                _directory: directory,
                guard: Arc::clone(guard),
            })
        })
    }

    /// A number that is equal for disks which share their free space.
    pub(crate) fn device(&self) -> u64 {
        self.pool
    }

    /// Runs an operation that takes a path.
    fn by_path<T>(&self, operation: impl FnOnce(&RealDisk) -> io::Result<T>) -> io::Result<T> {
        self.guard.time(|| {
            self.check_root()?;
            let result = operation(&self.disk);
            // The store would take the file for gone.
            if result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
                self.check_root()?;
            }
            result
        })
    }

    fn check_root(&self) -> io::Result<()> {
        let cause = match fs::metadata(&self.root) {
            Ok(found) if (found.dev(), found.ino()) == self.identity => return Ok(()),
            Ok(_) => "it is no longer mounted there".to_owned(),
            Err(error) => format!("its directory cannot be read: {error}"),
        };
        self.guard.fail(cause.clone());
        Err(io::Error::other(cause))
    }

    fn guarded(&self, file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(GuardedFile { file, guard: Arc::clone(&self.guard) })
    }
}

impl Disk for GuardedDisk {
    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.guarded(self.by_path(|disk| disk.create(path))?))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.guarded(self.by_path(|disk| disk.open(path))?))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.by_path(|disk| disk.remove(path))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.by_path(|disk| disk.rename(from, to))
    }

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        self.by_path(|disk| disk.list(directory))
    }

    fn create_directory(&self, directory: &str) -> io::Result<()> {
        self.by_path(|disk| disk.create_directory(directory))
    }

    fn sync_directory(&self, directory: &str) -> io::Result<()> {
        self.by_path(|disk| disk.sync_directory(directory))
    }

    fn space(&self) -> io::Result<Space> {
        self.by_path(RealDisk::space)
    }
}

#[derive(Debug)]
struct GuardedFile {
    file: Arc<dyn DiskFile>,
    guard: Arc<Guard>,
}

impl DiskFile for GuardedFile {
    fn read_at(&self, offset: u64, length: usize) -> io::Result<Bytes> {
        self.guard.time(|| self.file.read_at(offset, length))
    }

    fn read_into(&self, offset: u64, length: usize, buffer: &mut Vec<u8>) -> io::Result<()> {
        self.guard.time(|| self.file.read_into(offset, length, buffer))
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.guard.time(|| self.file.write_at(offset, bytes))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.guard.time(|| self.file.sync_data())
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.guard.time(|| self.file.set_length(length))
    }

    fn punch(&self, offset: u64, length: u64) -> io::Result<()> {
        self.guard.time(|| self.file.punch(offset, length))
    }

    fn length(&self) -> io::Result<u64> {
        self.guard.time(|| self.file.length())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn health_after(guard: &Guard, seconds: u64) -> Health {
        (0..seconds).for_each(|_| guard.count_second());
        guard.health()
    }

    #[test]
    fn an_overdue_operation_stalls_its_disk_until_it_ends() {
        let guard = Guard::default();
        assert_eq!(health_after(&guard, 2 * DISK_FAILED_SECONDS), Health::Works, "it is idle");
        let during =
            guard.time(|| Ok([DISK_STALLED_SECONDS, 1].map(|it| health_after(&guard, it))));
        assert_eq!(during.unwrap(), [Health::Works, Health::Stalled]);
        assert_eq!(health_after(&guard, 1), Health::Works);
    }

    #[test]
    fn a_disk_that_has_hung_for_a_minute_gets_no_more_operations() {
        let guard = Guard::default();
        guard.time(|| Ok(health_after(&guard, DISK_FAILED_SECONDS + 1))).unwrap();
        assert!(matches!(health_after(&guard, 1), Health::Failed(_)));
        assert!(guard.time(|| -> io::Result<()> { panic!("it has reached the disk") }).is_err());
    }

    #[test]
    fn nothing_is_written_to_another_directory_at_the_same_path() {
        let parent = tempfile::tempdir().unwrap();
        let (root, guard) = (parent.path().join("disk"), Arc::default());
        fs::create_dir(&root).unwrap();
        let disk = GuardedDisk::open(&root, File::open(&root).unwrap(), &guard).unwrap();
        disk.create_directory("segments").unwrap();
        fs::rename(&root, parent.path().join("unmounted")).unwrap();
        fs::create_dir(&root).unwrap();
        assert!(disk.create_directory("segments").is_err());
        assert_eq!(fs::read_dir(&root).unwrap().count(), 0);
        assert_eq!(guard.health(), Health::Failed("it is no longer mounted there".into()));
    }
}
