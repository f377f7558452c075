//! The files of the segments, and a cache of open ones that the writer and all readers share.

use crate::error::{Failure, lacks_descriptors, lacks_space};
use crate::segment::{DIRECTORY, Segment, is_temporary, number_of, path_of, temporary_path_of};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use synod_storage::{Disk, DiskFile, Space};

/// The segments that a store keeps open, out of tens of thousands: the node has few file descriptors
/// for itself. Each read in progress can hold one more.
pub const OPEN_SEGMENTS_MAX: usize = 16;

/// The writer holds the segment that it appends to.
const CACHED_MAX: usize = OPEN_SEGMENTS_MAX - 1;

/// Open files by segment number, the most recently used one first.
type Cache = VecDeque<(u64, Arc<dyn DiskFile>)>;

#[derive(Debug)]
pub(crate) struct Segments {
    disk: Arc<dyn Disk>,
    cache: Mutex<Cache>,
    /// The length of each segment when it was last measured; 0 if it was missing.
    lengths: Mutex<BTreeMap<u64, u64>>,
}

impl Segments {
    pub(crate) fn new(disk: Arc<dyn Disk>) -> Self {
        Self { disk, cache: Mutex::default(), lengths: Mutex::default() }
    }

    pub(crate) fn space(&self) -> io::Result<Space> {
        self.disk.space()
    }

    /// Removes unfinished segments, makes the directory durable as it is, and returns the numbers of
    /// the segments in ascending order.
    pub(crate) fn recover(&self) -> io::Result<Vec<u64>> {
        self.ensure_directory()?;
        let names = self.disk.list(DIRECTORY)?;
        for name in names.iter().filter(|name| is_temporary(name)) {
            self.disk.remove(&format!("{DIRECTORY}/{name}"))?;
        }
        self.sync_directory()?;
        Ok(names.iter().filter_map(|name| number_of(name)).collect())
    }

    /// Creates a segment durably. After [`Failure::Full`], its number must not be used again.
    pub(crate) fn create(&self, segment: Segment) -> Result<Arc<dyn DiskFile>, Failure> {
        let (temporary, path) = (temporary_path_of(segment.number), path_of(segment.number));
        let create = || {
            let file = self.with_descriptor(|| self.disk.create(&temporary))?;
            file.write_at(0, &segment.encode())?;
            file.sync_data()?;
            self.disk.rename(&temporary, &path)?;
            self.sync_directory()?;
            Ok(file)
        };
        create().map_err(|error| {
            if !lacks_space(&error) && !lacks_descriptors(&error) {
                return Failure::of_disk("creating", &path, &error);
            }
            // At most one of the names exists, and a file that stays has no records.
            let _ = self.disk.remove(&temporary).or_else(|_| self.disk.remove(&path));
            Failure::Full
        })
    }

    pub(crate) fn open(&self, number: u64) -> io::Result<Arc<dyn DiskFile>> {
        if let Some(file) = use_cached(&mut self.cache(), number) {
            return Ok(file);
        }
        // Without the lock, so that a slow disk does not delay reads of open files.
        let file = self.with_descriptor(|| self.disk.open(&path_of(number)))?;
        let mut cache = self.cache();
        if use_cached(&mut cache, number).is_none() {
            cache.push_front((number, Arc::clone(&file)));
            cache.truncate(CACHED_MAX);
        }
        Ok(file)
    }

    /// Measures a segment by its name, because an open file outlives that. Returns whether it has vanished or shrunk since the last call.
    pub(crate) fn has_shrunk(&self, number: u64) -> io::Result<bool> {
        // Under the lock, so that the measurements of a growing segment are recorded in their order.
        let mut lengths = self.lengths();
        let length = self.measure(number)?;
        Ok(lengths.insert(number, length).map_or(length == 0, |before| length < before))
    }

    /// Whether a segment has at least `end` bytes. Measures it only if it had fewer the last time.
    pub(crate) fn reaches(&self, number: u64, end: u64) -> io::Result<bool> {
        let known = self.lengths().get(&number).copied();
        if known.is_some_and(|length| length >= end) {
            return Ok(true);
        }
        Ok(self.measure(number)? >= end)
    }

    /// Forgets the lengths of all segments but these, which are sorted.
    pub(crate) fn keep_lengths_of(&self, numbers: &[u64]) {
        self.lengths().retain(|number, _| numbers.binary_search(number).is_ok());
    }

    pub(crate) fn checksum_of_lengths(&self) -> u32 {
        let lengths = self.lengths();
        let numbers = lengths.iter().flat_map(|(number, length)| [number, length]);
        numbers.fold(0, |sum, number| synod_codec::extend_checksum(sum, &number.to_le_bytes()))
    }

    fn measure(&self, number: u64) -> io::Result<u64> {
        match self.with_descriptor(|| self.disk.open(&path_of(number))) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
            opened => opened?.length(),
        }
    }

    fn lengths(&self) -> MutexGuard<'_, BTreeMap<u64, u64>> {
        self.lengths.lock()
    }

    /// Creates the directory again if it has vanished.
    pub(crate) fn ensure_directory(&self) -> io::Result<()> {
        self.disk.create_directory(DIRECTORY)
    }

    /// Removes a segment if it exists. Durable only after [`Segments::sync_directory`].
    pub(crate) fn remove(&self, number: u64) -> io::Result<()> {
        self.cache().retain(|(cached, _)| *cached != number);
        match self.disk.remove(&path_of(number)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    pub(crate) fn sync_directory(&self) -> io::Result<()> {
        self.with_descriptor(|| self.disk.sync_directory(DIRECTORY))
    }

    /// Closes the cached files, each once its reads have ended.
    pub(crate) fn close_cached(&self) {
        let closed = std::mem::take(&mut *self.cache());
        drop(closed);
    }

    /// Runs an operation that needs a file descriptor. If the process has none, retries with those
    /// of the cache.
    fn with_descriptor<T>(&self, operation: impl Fn() -> io::Result<T>) -> io::Result<T> {
        match operation() {
            Err(error) if lacks_descriptors(&error) => {
                self.close_cached();
                operation()
            }
            result => result,
        }
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock()
    }
}

/// Returns a cached file, and moves it to the front.
fn use_cached(cache: &mut Cache, number: u64) -> Option<Arc<dyn DiskFile>> {
    let (_, file) = cache.remove(cache.iter().position(|(cached, _)| *cached == number)?)?;
    cache.push_front((number, Arc::clone(&file)));
    Some(file)
}
