//! Wrappers that observe the store's use of its disk, and add failures that `SimDisk` lacks.

use bytes::Bytes;
use parking_lot::Mutex;
use rustix::io::Errno;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use synod_storage::{
    Disk, DiskFile, Engine, EngineError, MemoryEngine, PUNCH_ZEROED_BYTES, SimDisk, Space, View,
    WriteBatch,
};

/// Counters and switches of a [`ProbedDisk`].
#[derive(Debug, Default)]
pub(crate) struct Probe {
    pub(crate) open_files: usize,
    pub(crate) open_files_max: Option<usize>,
    pub(crate) read_bytes: usize,
    /// The address of each buffer that was written.
    pub(crate) written_from: Vec<usize>,
    /// Reads of these offsets fail, in every file.
    pub(crate) unreadable: Range<u64>,
    pub(crate) cannot_punch: bool,
}

#[derive(Debug)]
pub(crate) struct ProbedDisk {
    pub(crate) disk: SimDisk,
    pub(crate) probe: Arc<Mutex<Probe>>,
}

impl ProbedDisk {
    fn check_descriptors(&self) -> io::Result<()> {
        let probe = self.probe.lock();
        let is_exhausted = probe.open_files_max.is_some_and(|max| probe.open_files >= max);
        if is_exhausted { Err(Errno::MFILE.into()) } else { Ok(()) }
    }

    fn wrap(&self, file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        self.probe.lock().open_files += 1;
        Arc::new(ProbedFile { file, probe: Arc::clone(&self.probe) })
    }
}

impl Disk for ProbedDisk {
    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.check_descriptors()?;
        Ok(self.wrap(self.disk.create(path)?))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.check_descriptors()?;
        Ok(self.wrap(self.disk.open(path)?))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        self.disk.list(directory)
    }

    fn create_directory(&self, directory: &str) -> io::Result<()> {
        self.disk.create_directory(directory)
    }

    fn sync_directory(&self, directory: &str) -> io::Result<()> {
        self.check_descriptors()?;
        self.disk.sync_directory(directory)
    }

    fn space(&self) -> io::Result<Space> {
        self.disk.space()
    }
}

#[derive(Debug)]
struct ProbedFile {
    file: Arc<dyn DiskFile>,
    probe: Arc<Mutex<Probe>>,
}

impl Drop for ProbedFile {
    fn drop(&mut self) {
        self.probe.lock().open_files -= 1;
    }
}

impl DiskFile for ProbedFile {
    fn read_at(&self, offset: u64, length: usize) -> io::Result<Bytes> {
        let mut probe = self.probe.lock();
        probe.read_bytes += length;
        if offset < probe.unreadable.end && probe.unreadable.start < offset + length as u64 {
            return Err(Errno::IO.into());
        }
        self.file.read_at(offset, length)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.probe.lock().written_from.push(bytes.as_ptr().addr());
        self.file.write_at(offset, bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.file.set_length(length)
    }

    fn punch(&self, offset: u64, length: u64) -> io::Result<()> {
        let cannot_punch = self.probe.lock().cannot_punch;
        self.file.punch(offset, if cannot_punch { length.min(PUNCH_ZEROED_BYTES) } else { length })
    }

    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }
}

/// An engine whose flushes are operations of a disk, so that power can fail in them.
#[derive(Debug)]
pub(crate) struct ProbedEngine {
    pub(crate) engine: MemoryEngine,
    pub(crate) disk: SimDisk,
}

impl Engine for ProbedEngine {
    fn view(&self) -> Arc<dyn View> {
        self.engine.view()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.engine.write(batch)
    }

    fn flush(&self) -> Result<(), EngineError> {
        // The root has no files, so this makes nothing else durable.
        self.disk.sync_directory("").map_err(|error| EngineError(error.to_string()))?;
        self.engine.flush()
    }

    fn unflushed_bytes(&self) -> u64 {
        self.engine.unflushed_bytes()
    }

    fn disk_bytes(&self) -> u64 {
        self.engine.disk_bytes()
    }
}
