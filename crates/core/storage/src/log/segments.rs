//! The segment files of a log: the newest is open for writing, of the others only the length is
//! kept.

use super::segment::{self, HEADER_BYTES, SegmentHeader};
use super::{LogError, LogFault, LogIdentity, LogOptions, LogPosition};
use crate::{Disk, DiskFile};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// A batch of this many bytes takes a disk longer than the file system's journal does.
const LARGE_BATCH_BYTES: usize = 256 << 10;

/// How many zeros are preallocated after a large batch, in bytes: room for the small batches that come before the next one.
const PREALLOCATED_AFTER_LARGE_BYTES: u64 = 32 << 10;

/// Batches leave the cache in pieces of at least this many bytes. Only followers that lag far behind read them again, and
/// without that the log would push the engines' tables out of the cache.
const UNCACHED_BYTES: u64 = 1 << 20;

/// The segment files of a log.
#[derive(Debug)]
pub(super) struct Segments {
    disk: Arc<dyn Disk>,
    directory: String,
    identity: LogIdentity,
    segment_bytes: u64,
    preallocated_bytes: u64,
    skip_sync: bool,
    /// The newest segment, to which batches are appended.
    header: SegmentHeader,
    file: Arc<dyn DiskFile>,
    /// The end of the preallocated zeros: the length of the file, if that is more than the batches
    /// take.
    preallocated: u64,
    /// The newest segment has left the cache up to here.
    uncached: u64,
    /// The length of every segment by its number, including the newest.
    lengths: BTreeMap<u64, u64>,
}

/// The newest segment, as recovery found it.
pub(super) struct Newest {
    pub(super) header: SegmentHeader,
    pub(super) file: Arc<dyn DiskFile>,
}

impl Segments {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        directory: &str,
        identity: LogIdentity,
        options: &LogOptions,
        newest: Newest,
        lengths: BTreeMap<u64, u64>,
    ) -> Self {
        assert_eq!(lengths.keys().next_back(), Some(&newest.header.number));
        Self {
            disk,
            directory: directory.to_owned(),
            identity,
            segment_bytes: options.segment_bytes,
            preallocated_bytes: options.preallocated_bytes,
            skip_sync: options.injected_fault == Some(LogFault::SkipSync),
            header: newest.header,
            file: newest.file,
            preallocated: 0,
            uncached: 0,
            lengths,
        }
    }

    pub(super) fn newest(&self) -> &SegmentHeader {
        &self.header
    }

    pub(super) fn position(&self) -> LogPosition {
        let segment = self.header.number;
        LogPosition { segment, offset: self.lengths[&segment] }
    }

    pub(super) fn count(&self) -> u64 {
        self.lengths.len() as u64
    }

    pub(super) fn segment_bytes(&self) -> u64 {
        self.segment_bytes
    }

    /// Returns the total length of the segments from `first` on, in bytes.
    pub(super) fn bytes_from(&self, first: u64) -> u64 {
        self.lengths.range(first..).map(|(_, length)| length).sum()
    }

    /// Returns whether a frame fits in the newest segment. An empty segment takes a frame of any
    /// size.
    pub(super) fn has_space(&self, frame_bytes: u64) -> bool {
        let end = self.position().offset;
        end == HEADER_BYTES || end + frame_bytes <= self.segment_bytes
    }

    pub(super) fn write(&mut self, frame: &[u8]) -> Result<(), LogError> {
        let position = self.position();
        let end = position.offset + frame.len() as u64;
        let written = self.file.write_at(position.offset, frame);
        written.map_err(|error| self.newest_failed("writing", &error))?;
        self.lengths.insert(position.segment, end);
        if end > self.preallocated { self.preallocate(end, frame.len()) } else { Ok(()) }
    }

    /// Preallocates zeros for the next batches: see [`super::PREALLOCATED_BYTES_DEFAULT`]. Where batches are large, most
    /// zeros would be overwritten at once, and each sync would write twice as much: a few are enough there.
    fn preallocate(&mut self, end: u64, batch_bytes: usize) -> Result<(), LogError> {
        let is_large = batch_bytes >= LARGE_BATCH_BYTES;
        let ahead = if is_large { PREALLOCATED_AFTER_LARGE_BYTES } else { self.preallocated_bytes };
        let upto = (end + ahead.min(self.preallocated_bytes)).min(self.segment_bytes);
        if upto > end {
            let written = self.file.write_zeros(end, upto - end);
            written.map_err(|error| self.newest_failed("preallocating", &error))?;
        }
        self.preallocated = upto;
        Ok(())
    }

    /// Truncates the preallocated zeros: every segment but the newest ends with a batch.
    fn close_newest(&mut self) -> Result<(), LogError> {
        let end = self.position().offset;
        if self.preallocated > end {
            let cut = self.file.set_length(end);
            cut.map_err(|error| self.newest_failed("truncating", &error))?;
            if !self.skip_sync {
                self.sync_newest()?;
            }
        }
        (self.preallocated, self.uncached) = (0, 0);
        Ok(())
    }

    pub(super) fn sync_newest(&mut self) -> Result<(), LogError> {
        self.file.sync_data().map_err(|error| self.newest_failed("syncing", &error))?;
        let end = self.position().offset;
        if end >= self.uncached + UNCACHED_BYTES {
            // The cache keeps pieces of up to 2 MiB that reach beyond the range, so ranges overlap.
            let from = self.uncached.saturating_sub(2 * UNCACHED_BYTES);
            self.file.uncache(from, end - from);
            self.uncached = end;
        }
        Ok(())
    }

    /// Begins the next segment. The caller has synced the current one.
    pub(super) fn begin_next(&mut self, first: u64) -> Result<(), LogError> {
        self.close_newest()?;
        let position = self.position();
        let number = position.segment + 1;
        let header = SegmentHeader {
            store: self.identity.store,
            number,
            salt: segment::salt_of(self.identity.seed, number),
            previous_end: position.offset,
            first,
        };
        let begun = begin(&*self.disk, &self.directory, &header, self.skip_sync);
        let file = begun.map_err(|(operation, path, error)| failed(operation, path, &error))?;
        self.header = header;
        self.file = file;
        self.lengths.insert(number, HEADER_BYTES);
        Ok(())
    }

    /// Reads the header and contents of an older segment.
    pub(super) fn read(&self, number: u64) -> Result<(SegmentHeader, Bytes), LogError> {
        let path = segment::path_of(&self.directory, number);
        let read = self.disk.open(&path).and_then(|file| read_whole(&*file));
        let bytes = read.map_err(|error| failed("reading", path.clone(), &error))?;
        match SegmentHeader::decode(&bytes) {
            Ok(header) if header.number == number => Ok((header, bytes)),
            _ => Err(LogError::Corrupt { path, offset: 0 }),
        }
    }

    /// Opens a segment for reading.
    pub(super) fn open(&self, number: u64) -> Result<Arc<dyn DiskFile>, LogError> {
        if number == self.header.number {
            return Ok(self.file.clone());
        }
        let path = self.path(number);
        self.disk.open(&path).map_err(|error| failed("opening", path, &error))
    }

    /// Reads `length` bytes at `offset` of `file`, the file of segment `number`.
    pub(super) fn read_part(
        &self,
        number: u64,
        file: &dyn DiskFile,
        offset: u64,
        length: usize,
    ) -> Result<Bytes, LogError> {
        let read = file.read_at(offset, length);
        read.map_err(|error| failed("reading", self.path(number), &error))
    }

    pub(super) fn length(&self, number: u64) -> u64 {
        self.lengths[&number]
    }

    pub(super) fn path(&self, number: u64) -> String {
        segment::path_of(&self.directory, number)
    }

    /// See [`super::Log::find_lost_segment`].
    pub(super) fn find_lost(&self) -> Option<String> {
        self.lengths.iter().find_map(|(number, written)| {
            let path = self.path(*number);
            let is_lost = match self.disk.open(&path).and_then(|file| file.length()) {
                Ok(length) => length < *written,
                Err(error) => error.kind() == io::ErrorKind::NotFound,
            };
            is_lost.then_some(path)
        })
    }

    /// Removes all segments before `first`, the oldest first.
    pub(super) fn remove_before(&mut self, first: u64) -> Result<u64, LogError> {
        assert!(first <= self.header.number, "the newest segment is never removed");
        let kept = self.lengths.split_off(&first);
        let removed = std::mem::replace(&mut self.lengths, kept);
        for number in removed.keys() {
            let path = self.path(*number);
            let done = self.disk.remove_gradually(&path);
            done.map_err(|error| failed("removing", path, &error))?;
        }
        let done = self.disk.sync_directory(&self.directory);
        done.map_err(|error| failed("syncing", self.directory.clone(), &error))?;
        Ok(removed.len() as u64)
    }

    fn newest_failed(&self, operation: &'static str, error: &io::Error) -> LogError {
        failed(operation, self.path(self.header.number), error)
    }
}

/// A failed operation, its path, and the error of the operating system.
pub(super) type Failure = (&'static str, String, io::Error);

/// Creates a segment. The file gets its final name only once its header is durable, and the name is
/// durable when this returns.
pub(super) fn begin(
    disk: &dyn Disk,
    directory: &str,
    header: &SegmentHeader,
    skip_sync: bool,
) -> Result<Arc<dyn DiskFile>, Failure> {
    let temporary = segment::temporary_path_of(directory, header.number);
    let failed = |operation, path: &str| {
        let path = path.to_owned();
        move |error| (operation, path, error)
    };
    let file = disk.create(&temporary).map_err(failed("creating", &temporary))?;
    file.write_at(0, &header.encode()).map_err(failed("writing", &temporary))?;
    if !skip_sync {
        file.sync_data().map_err(failed("syncing", &temporary))?;
    }
    let path = segment::path_of(directory, header.number);
    disk.rename(&temporary, &path).map_err(failed("renaming", &temporary))?;
    if !skip_sync {
        disk.sync_directory(directory).map_err(failed("syncing", directory))?;
    }
    Ok(file)
}

pub(super) fn read_whole(file: &dyn DiskFile) -> io::Result<Bytes> {
    let length = usize::try_from(file.length()?).map_err(|_| io::ErrorKind::FileTooLarge)?;
    file.read_at(0, length)
}

fn failed(operation: &'static str, path: String, error: &io::Error) -> LogError {
    use io::ErrorKind::{QuotaExceeded, StorageFull};
    match error.kind() {
        StorageFull | QuotaExceeded => LogError::Full { path },
        _ => LogError::Failed { operation, path, detail: error.to_string() },
    }
}
