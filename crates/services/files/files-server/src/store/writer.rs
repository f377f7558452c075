//! The single writer of a disk. What arrives during one sync is the batch of the next.

use super::disk::Common;
use crate::status::Condition;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;
use synod_chunk_store::{Chunk, ChunkStore, StoreError};
use synod_pacer::limits::BULK_BYTES;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The size at which a batch is synced although more chunks wait, in bytes. It bounds how long the first one waits.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// The size at which a batch is synced while uploads are paced, in bytes. Small writes wait for a whole batch, however long the
/// pauses between batches are.
const PACED_BATCH_BYTES_MAX: usize = 1 << 20;

/// Batches stay small for this long after the pacing has ended. They are usually why it has ended, and cost less than pauses.
const SMALL_BATCHES_FOR: Duration = Duration::from_secs(60);

/// Tells the sender of a chunk that it is synced, or why it was refused. The sender may have given up.
type Acknowledgement = oneshot::Sender<Result<(), Condition>>;

/// Gets `None` if no chunk has ever arrived.
type Work = Box<dyn FnOnce(Option<&mut ChunkStore>) -> Result<(), StoreError> + Send>;

pub(super) enum Job {
    /// Stores a chunk. With `replaces`, it first frees the copy that the store has.
    Put { chunk: Chunk, replaces: bool, stored: Acknowledgement },
    /// Runs once all earlier chunks are synced.
    Run(Work),
    /// Closes the store, and then drops the sender.
    Close(oneshot::Sender<()>),
}

pub(super) struct Writer {
    common: Arc<Common>,
    /// `None` until the first chunk arrives.
    store: Option<ChunkStore>,
    /// The chunks that wait for the next sync.
    unsynced: Vec<Acknowledgement>,
    unsynced_bytes: usize,
    /// When uploads were last found paced.
    paced_at: Option<Instant>,
}

impl Writer {
    /// Opens the store if it exists, which may take seconds.
    pub(super) fn open(common: Arc<Common>) -> Result<Self, StoreError> {
        let mut writer =
            Self { common, store: None, unsynced: Vec::new(), unsynced_bytes: 0, paced_at: None };
        if writer.common.medium.has_store() {
            writer.open_or_create_store()?;
        }
        Ok(writer)
    }

    /// Carries out `first` and the jobs that are `waiting`, until the batch is full, and syncs. Breaks once the store is closed.
    pub(super) fn run_batch(
        &mut self,
        first: Job,
        mut waiting: impl FnMut() -> Option<Job>,
    ) -> Result<ControlFlow<()>, StoreError> {
        let mut next = Some(first);
        while let Some(job) = next {
            match job {
                Job::Put { chunk, replaces, stored } => self.put(&chunk, replaces, stored)?,
                Job::Run(work) => self.run(work)?,
                Job::Close(_closed) => return self.close().map(ControlFlow::Break),
            }
            next = if self.batch_has_space() { waiting() } else { None };
        }
        self.sync_and_acknowledge()?;
        Ok(ControlFlow::Continue(()))
    }

    /// Whether the next sync may cover another chunk.
    fn batch_has_space(&mut self) -> bool {
        let policy = &self.common.policy;
        if policy.group.get().is_some_and(|group| policy.pacer.paces(*group)) {
            self.paced_at = Some(Instant::now());
        }
        let was_paced = self.paced_at.is_some_and(|at| at.elapsed() < SMALL_BATCHES_FOR);
        let bytes_max = if was_paced { PACED_BATCH_BYTES_MAX } else { BATCH_BYTES_MAX };
        self.unsynced_bytes < bytes_max
    }

    fn open_or_create_store(&mut self) -> Result<&mut ChunkStore, StoreError> {
        let store = match self.store.take() {
            Some(store) => store,
            None => self.common.medium.open_or_create_store(self.common.cache_bytes)?,
        };
        self.common.reader.get_or_init(|| store.reader());
        Ok(self.store.insert(store))
    }

    fn put(
        &mut self,
        chunk: &Chunk,
        replaces: bool,
        stored: Acknowledgement,
    ) -> Result<(), StoreError> {
        if let Some(refusal) = self.common.refusal() {
            _ = stored.send(Err(refusal));
            return Ok(());
        }
        match self.append(chunk, replaces) {
            Ok(()) => {
                self.unsynced.push(stored);
                self.unsynced_bytes += chunk.blocks.data.len();
            }
            Err(StoreError::Full) => _ = stored.send(Err(Condition::Full)),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn append(&mut self, chunk: &Chunk, replaces: bool) -> Result<(), StoreError> {
        if replaces {
            self.sync_and_acknowledge()?;
            self.open_or_create_store()?.free(&[chunk.name])?;
        }
        self.open_or_create_store()?.append(chunk)
    }

    fn run(&mut self, work: Work) -> Result<(), StoreError> {
        self.sync_and_acknowledge()?;
        match work(self.store.as_mut()) {
            // A full disk fails only this job, whose caller sees that there is no result.
            Ok(()) | Err(StoreError::Full) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn close(&mut self) -> Result<(), StoreError> {
        self.sync_and_acknowledge()?;
        self.store.take().map_or(Ok(()), ChunkStore::close)
    }

    fn sync_and_acknowledge(&mut self) -> Result<(), StoreError> {
        if self.unsynced.is_empty() {
            return Ok(());
        }
        self.store.as_mut().expect("an append has opened the store").sync()?;
        let synced_bytes = std::mem::take(&mut self.unsynced_bytes);
        if synced_bytes >= BULK_BYTES
            && let Some(group) = self.common.policy.group.get()
        {
            self.common.policy.pacer.wrote_bulk(*group);
        }
        for stored in self.unsynced.drain(..) {
            _ = stored.send(Ok(()));
        }
        Ok(())
    }
}
