//! One disk of a store. One thread writes, so concurrent chunks share a sync; any thread reads.
//!
//! # Invariants
//! - A chunk is acknowledged only after its sync.
//! - No request of a client waits for a stalled disk. Background work waits until the disk has failed, so that it gets past a sector
//!   whose read takes seconds to fail.
//! - A chunk is hidden from the moment in which its erasure is queued.

use super::queue::Queue;
use super::writer::Job;
use super::{Guard, Health, Medium, Policy, unreadable};
use crate::Error;
use crate::limits::{
    DISK_STALLED_SECONDS, READING_THREADS_MAX, dedicated_reserve_bytes, default_reserve_bytes,
};
use crate::memory::Budget;
use crate::shared::blocking;
use crate::status::Condition;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::io;
use std::ops::Bound::Included;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use synod_chunk_store::{
    BLOCK_BYTES, Blocks, Chunk, ChunkName, ChunkReader, ChunkStore, IndexEntry, ReadError,
    StoreError, Usage, lacks_descriptors,
};
use synod_files_rules::Span;
use synod_files_rules::procedures::Admission;
use synod_storage::{Disk, Space};
use tokio::sync::oneshot;

const UNWRITABLE: Error = Error::Unavailable("the store of chunks cannot write");
const OUT_OF_SERVICE: Error = Error::Unavailable("a disk of this member does not work");

/// The space of a file system, as the store sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Room {
    /// The free space, in bytes.
    pub free_bytes: u64,
    /// The size, in bytes.
    pub total_bytes: u64,
    /// The space that the store leaves free, in bytes.
    pub reserve_bytes: u64,
}

impl Room {
    pub(crate) fn is_full(self) -> bool {
        self.free_bytes < self.reserve_bytes
    }

    /// The space that chunks may still take, in bytes.
    pub(crate) fn spare_bytes(self) -> u64 {
        self.free_bytes.saturating_sub(self.reserve_bytes)
    }
}

#[derive(Debug)]
pub(crate) struct ChunkDisk {
    jobs: Queue,
    common: Arc<Common>,
    reading: Budget,
    queued_bytes: AtomicUsize,
    /// The chunks whose erasure is queued.
    freeing: Arc<Mutex<BTreeSet<ChunkName>>>,
}

/// What the writer shares with the readers.
#[derive(Debug)]
pub(super) struct Common {
    pub(super) medium: Medium,
    pub(super) cache_bytes: u64,
    pub(super) policy: Arc<Policy>,
    pub(super) reader: OnceLock<ChunkReader>,
    takes_chunks: AtomicBool,
    /// What was measured last.
    room: Mutex<Room>,
    /// The last field: once the guard is free, the index is closed, and may be opened again.
    pub(super) guard: Arc<Guard>,
}

/// Counts a chunk as queued for as long as it exists.
struct Queued<'a> {
    total: &'a AtomicUsize,
    bytes: usize,
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        let before = self.total.fetch_sub(self.bytes, Ordering::Relaxed);
        assert!(before >= self.bytes, "a queued chunk is counted");
    }
}

impl ChunkDisk {
    /// Opens the store on the disk if there is one, which may take seconds. A later failure is reported to `guard`.
    pub(crate) fn open(
        medium: Medium,
        cache_bytes: u64,
        policy: Arc<Policy>,
        guard: Arc<Guard>,
    ) -> Result<Self, String> {
        let common = Arc::new(Common {
            medium,
            cache_bytes,
            policy,
            reader: OnceLock::new(),
            takes_chunks: AtomicBool::new(false),
            room: Mutex::default(),
            guard,
        });
        let jobs = Queue::start(&common)?;
        // If this fails, the next survey does, too, and reports it.
        let _ = common.measure();
        Ok(Self {
            jobs,
            common,
            reading: Budget::new(READING_THREADS_MAX),
            queued_bytes: AtomicUsize::new(0),
            freeing: Arc::default(),
        })
    }

    /// Ends the thread after the jobs before, and flushes the index.
    pub(crate) async fn close(&self) {
        let (closed, done) = oneshot::channel();
        if self.jobs.send(Job::Close(closed)).is_err() {
            return;
        }
        if self.is_guarded() {
            let _ = tokio::time::timeout(Duration::from_secs(DISK_STALLED_SECONDS), done).await;
        } else {
            let _ = done.await;
        }
    }

    pub(crate) fn guard(&self) -> &Arc<Guard> {
        &self.common.guard
    }

    pub(crate) fn is_guarded(&self) -> bool {
        self.device().is_some()
    }

    /// The file system of a guarded disk.
    pub(crate) fn device(&self) -> Option<u64> {
        match &self.common.medium {
            Medium::Guarded { segments, .. } => Some(segments.device()),
            Medium::Directory(_) => None,
        }
    }

    pub(super) fn has_store(&self) -> bool {
        self.common.reader.get().is_some()
    }

    pub(crate) fn takes_chunks(&self) -> bool {
        self.common.takes_chunks.load(Ordering::SeqCst)
    }

    /// Takes effect for every chunk that is not written yet. [`ChunkDisk::settle`] waits for the others.
    pub(super) fn set_takes_chunks(&self, takes_chunks: bool) {
        self.common.takes_chunks.store(takes_chunks, Ordering::SeqCst);
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.queued_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn usage(&self) -> Usage {
        self.common.reader.get().map(ChunkReader::usage).unwrap_or_default()
    }

    /// The room at the last write or survey.
    pub(crate) fn last_room(&self) -> Room {
        *self.common.room.lock()
    }

    /// The present room, unless asking for it could hang: then the last one.
    pub(crate) fn room(&self) -> io::Result<Room> {
        if self.is_guarded() { Ok(self.last_room()) } else { self.common.measure() }
    }

    /// Measures the room again, and opens a file if it exists. That shows a file system that has shut down, also while it is idle.
    pub(crate) async fn probe(&self, file: &'static str) {
        let common = Arc::clone(&self.common);
        let probe = move || {
            common.measure()?;
            let Medium::Guarded { segments, .. } = &common.medium else { return Ok(()) };
            match segments.open(file) {
                Err(error)
                    if error.kind() != io::ErrorKind::NotFound && !lacks_descriptors(&error) =>
                {
                    Err(error)
                }
                _ => Ok(()),
            }
        };
        if let Ok(Err(error)) = blocking(move || Ok::<_, Error>(probe())).await {
            self.guard().fail(error.to_string());
        }
    }

    /// Stores a verified chunk durably. With `replaces`, a copy that is there is freed first.
    pub(super) async fn put(&self, chunk: Chunk, replaces: bool) -> Result<(), Condition> {
        let bytes = chunk.blocks.data.len();
        self.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
        let _queued = Queued { total: &self.queued_bytes, bytes };
        let put = async {
            let (stored, result) = oneshot::channel();
            self.jobs.send(Job::Put { chunk, replaces, stored }).ok()?;
            result.await.ok()
        };
        self.unless_stalled(put).await.ok().flatten().unwrap_or(Err(Condition::Unreachable))
    }

    /// Runs `work` on the thread, after all earlier jobs and before all later ones, unless there is no store.
    pub(crate) async fn run(
        &self,
        work: impl FnOnce(&mut ChunkStore) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<(), Error> {
        self.unless_failed(self.enqueue(work)).await?.map_err(|_| UNWRITABLE)
    }

    /// Waits until the index has every chunk that was put before, unless it was refused.
    pub(crate) async fn settle(&self) -> Result<(), Error> {
        self.run(|_| Ok(())).await
    }

    /// Like [`ChunkDisk::settle`], but it gives up on a stalled disk.
    pub(crate) async fn settle_unless_stalled(&self) -> Result<(), Error> {
        self.unless_stalled(self.settle()).await?
    }

    /// Hides chunks, and queues their erasure. The caller holds the store's order.
    pub(super) fn free(&self, names: Vec<ChunkName>) -> oneshot::Receiver<()> {
        let freeing = Arc::clone(&self.freeing);
        // Held until the job is queued: whoever misses a chunk and puts it again must come after the erasure.
        let mut hidden = self.freeing.lock();
        hidden.extend(&names);
        self.enqueue(move |store| {
            store.free(&names)?;
            let mut hidden = freeing.lock();
            names.iter().for_each(|name| _ = hidden.remove(name));
            Ok(())
        })
    }

    /// Waits for a job. It stays queued if the disk stalls.
    pub(super) async fn completion(&self, done: oneshot::Receiver<()>) -> Result<(), Error> {
        self.unless_stalled(done).await?.map_err(|_| UNWRITABLE)
    }

    /// Whether the disk has a chunk. It reads only the index, on the caller's thread.
    pub(super) fn has(&self, name: ChunkName) -> Result<bool, Error> {
        let Some(reader) = self.common.reader.get() else { return Ok(false) };
        // In this order: a name is unhidden only after the index has lost it.
        if self.freeing.lock().contains(&name) {
            return Ok(false);
        }
        Ok(reader.find(&name).map_err(|error| unreadable(&error))?.is_some())
    }

    /// The first chunks of a span. It reads only the index, on the caller's thread.
    pub(crate) fn list(&self, span: Span, limit: usize) -> Result<Vec<IndexEntry>, Error> {
        let Some(reader) = self.common.reader.get() else { return Ok(Vec::new()) };
        let hidden: BTreeSet<_> =
            self.freeing.lock().range(span.first..=span.last).copied().collect();
        let listed = reader.list(Included(span.first), Included(span.last), limit + hidden.len());
        let listed = listed.map_err(|error| unreadable(&error))?.into_iter();
        Ok(listed.filter(|chunk| !hidden.contains(&chunk.name)).take(limit).collect())
    }

    /// Reads blocks without verifying them.
    pub(crate) async fn read(
        &self,
        name: ChunkName,
        first: u32,
        count: u32,
    ) -> Result<Result<Blocks, ReadError>, Error> {
        let read = self.access(move |reader| reader.read(&name, first, count)).await?;
        Ok(read.unwrap_or(Err(ReadError::Missing)))
    }

    /// Like [`ChunkDisk::read`], for a client.
    pub(super) async fn read_unless_stalled(
        &self,
        name: ChunkName,
        first: u32,
        count: u32,
    ) -> Result<Result<Blocks, ReadError>, Error> {
        self.unless_stalled(self.read(name, first, count)).await?
    }

    /// Reads a whole chunk, and returns whether it passes its checksums; `None` if it is not there.
    pub(crate) async fn verify(&self, chunk: IndexEntry) -> Result<Option<bool>, Error> {
        match self.read(chunk.name, 0, chunk.length.div_ceil(BLOCK_BYTES as u32)).await? {
            Ok(blocks) => {
                Ok(Some(blocks.data.len() == chunk.length as usize && blocks.is_intact()))
            }
            Err(ReadError::Missing) => Ok(None),
            Err(ReadError::Damaged(_)) => Ok(Some(false)),
            Err(error) => Err(unreadable(&error)),
        }
    }

    /// Runs `work`, which may touch the segments, on one of the disk's reading threads. `None` if there is no store.
    pub(crate) async fn access<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ChunkReader) -> T + Send + 'static,
    ) -> Result<Option<T>, Error> {
        let Some(reader) = self.common.reader.get() else { return Ok(None) };
        let accessed = async {
            let thread = self.reading.take(1).await;
            let (reader, guard) = (reader.clone(), Arc::clone(self.guard()));
            blocking(move || {
                let result = work(&reader);
                drop((reader, thread));
                // What looks like damage may be the failure of the whole disk.
                if guard.has_failed() { Err(OUT_OF_SERVICE) } else { Ok(Some(result)) }
            })
            .await
        };
        self.unless_failed(accessed).await?
    }

    /// Like [`ChunkDisk::access`], but it gives up on a stalled disk.
    pub(crate) async fn access_unless_stalled<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ChunkReader) -> T + Send + 'static,
    ) -> Result<Option<T>, Error> {
        self.unless_stalled(self.access(work)).await?
    }

    fn enqueue(
        &self,
        work: impl FnOnce(&mut ChunkStore) -> Result<(), StoreError> + Send + 'static,
    ) -> oneshot::Receiver<()> {
        let (finished, done) = oneshot::channel();
        let job = move |store: Option<&mut ChunkStore>| {
            store.map(work).transpose()?;
            let _ = finished.send(());
            Ok(())
        };
        // If the writer has ended, the receiver finds the sender gone.
        let _ = self.jobs.send(Job::Run(Box::new(job)));
        done
    }

    async fn unless_failed<T>(&self, work: impl Future<Output = T>) -> Result<T, Error> {
        tokio::select! {
            biased;
            _ = self.guard().failed() => Err(OUT_OF_SERVICE),
            result = work => Ok(result),
        }
    }

    /// `work` does not begin if the disk is stalled already.
    async fn unless_stalled<T>(&self, work: impl Future<Output = T>) -> Result<T, Error> {
        tokio::select! {
            biased;
            _ = self.guard().until(|health| *health != Health::Works) => Err(OUT_OF_SERVICE),
            result = work => Ok(result),
        }
    }
}

impl Common {
    /// Why the disk takes no chunk now.
    pub(super) fn refusal(&self) -> Option<Condition> {
        let admission = *self.policy.admission.borrow();
        if admission == Admission::Leaving {
            return Some(Condition::Leaving);
        }
        let is_open = admission == Admission::Open && self.takes_chunks.load(Ordering::SeqCst);
        match self.measure() {
            Ok(room) if room.is_full() => Some(Condition::Full),
            Ok(_) if is_open => None,
            Ok(_) | Err(_) => Some(Condition::Unreachable),
        }
    }

    fn measure(&self) -> io::Result<Room> {
        let space = match self.reader.get() {
            Some(reader) => reader.space()?,
            None => self.medium.space_without_store()?,
        };
        let Space { free_bytes, total_bytes } = space;
        let room = Room { free_bytes, total_bytes, reserve_bytes: self.reserve_bytes(space) };
        *self.room.lock() = room;
        Ok(room)
    }

    fn reserve_bytes(&self, space: Space) -> u64 {
        if let Some(configured) = self.policy.reserve_bytes {
            return configured;
        }
        if matches!(self.medium, Medium::Guarded { is_dedicated: true, .. }) {
            return dedicated_reserve_bytes(space);
        }
        default_reserve_bytes(space).max(self.policy.shared_reserve_bytes.load(Ordering::Relaxed))
    }
}
