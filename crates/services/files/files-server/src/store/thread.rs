//! The thread that writes chunks. What arrives during one sync is the batch of the next.

use super::{Admission, Common};
use crate::status::Condition;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use synod_chunk_store::{Chunk, ChunkStore, StoreError};
use synod_pacer::limits::BULK_BYTES;
use tokio::sync::{oneshot, watch};

/// The size at which a batch is synced although more chunks wait, in bytes. It bounds how long the first one waits.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// The same while uploads are paced. Small writes wait for a whole batch, however long the pauses between batches are.
const PACED_BATCH_BYTES_MAX: usize = 1 << 20;

/// Batches stay small for this long after the pacing has ended. They are usually why it has ended, and cost less than pauses.
const SMALL_BATCHES_FOR: Duration = Duration::from_secs(60);

type Stored = oneshot::Sender<Result<(), Condition>>;
type Work = Box<dyn FnOnce(Option<&mut ChunkStore>) -> Result<(), StoreError> + Send>;

pub(super) enum Job {
    Put { chunk: Chunk, replaces: bool, stored: Stored },
    Run(Work),
    Close(oneshot::Sender<()>),
}

struct Thread {
    common: Arc<Common>,
    store: Option<ChunkStore>,
    /// The chunks that wait for the next sync, and their size.
    unsynced: Vec<Stored>,
    unsynced_bytes: usize,
    /// When uploads were last found paced.
    paced_at: Option<Instant>,
}

pub(super) fn start(
    common: Arc<Common>,
    failed: watch::Sender<Option<String>>,
) -> Result<mpsc::Sender<Job>, String> {
    let directory = common.directory.display().to_string();
    let explain =
        move |error: &dyn std::fmt::Display| format!("the store of chunks in {directory}: {error}");
    let mut thread =
        Thread { common, store: None, unsynced: Vec::new(), unsynced_bytes: 0, paced_at: None };
    if thread.common.directory.exists() {
        thread.open().map_err(|error| explain(&error))?;
    }
    let (jobs, waiting) = mpsc::channel();
    let run = move || {
        let ended = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| thread.run(&waiting)));
        if let Err(error) =
            ended.unwrap_or_else(|_| Err(StoreError::Failed("its thread panicked".into())))
        {
            failed.send_replace(Some(explain(&error)));
        }
    };
    let spawned = std::thread::Builder::new().name("chunks".to_owned()).spawn(run);
    spawned.map(|_| jobs).map_err(|error| format!("cannot start the thread for chunks: {error}"))
}

impl Thread {
    fn run(mut self, jobs: &mpsc::Receiver<Job>) -> Result<(), StoreError> {
        loop {
            let waiting = self.has_space().then(|| jobs.try_recv().ok()).flatten();
            if !matches!(waiting, Some(Job::Put { .. })) {
                self.sync()?;
            }
            match waiting.or_else(|| jobs.recv().ok()) {
                Some(Job::Put { chunk, replaces, stored }) => self.put(&chunk, replaces, stored)?,
                Some(Job::Run(work)) => match work(self.store.as_mut()) {
                    // Its caller sees that there is no result.
                    Ok(()) | Err(StoreError::Full) => {}
                    failed => return failed,
                },
                // The one who closes learns of the end when its channel is dropped.
                Some(Job::Close(_closed)) => return self.store.map_or(Ok(()), ChunkStore::close),
                None => return Ok(()),
            }
        }
    }

    /// Whether the next sync may cover another chunk.
    fn has_space(&mut self) -> bool {
        if self.common.group.get().is_some_and(|group| self.common.pacer.paces(*group)) {
            self.paced_at = Some(Instant::now());
        }
        let was_paced = self.paced_at.is_some_and(|at| at.elapsed() < SMALL_BATCHES_FOR);
        self.unsynced_bytes < if was_paced { PACED_BATCH_BYTES_MAX } else { BATCH_BYTES_MAX }
    }

    fn open(&mut self) -> Result<&mut ChunkStore, StoreError> {
        let store = match self.store.take() {
            Some(store) => store,
            None => ChunkStore::open_directory(&self.common.directory)?,
        };
        self.common.reader.get_or_init(|| store.reader());
        Ok(self.store.insert(store))
    }

    fn put(&mut self, chunk: &Chunk, replaces: bool, stored: Stored) -> Result<(), StoreError> {
        let is_noted = *self.common.admission.borrow() != Admission::Unnoted;
        let refusal = match self.common.condition() {
            Condition::Accepts if !is_noted => Condition::Unreachable,
            Condition::Accepts => match self.append(chunk, replaces) {
                Ok(()) => {
                    self.unsynced.push(stored);
                    self.unsynced_bytes += chunk.blocks.data.len();
                    return Ok(());
                }
                Err(StoreError::Full) => Condition::Full,
                failed => return failed,
            },
            other => other,
        };
        let _ = stored.send(Err(refusal));
        Ok(())
    }

    fn append(&mut self, chunk: &Chunk, replaces: bool) -> Result<(), StoreError> {
        if replaces {
            self.sync()?;
            self.open()?.free(&[chunk.name])?;
        }
        self.open()?.append(chunk)
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        if let Some(store) = self.store.as_mut().filter(|_| !self.unsynced.is_empty()) {
            store.sync()?;
        }
        let bytes = std::mem::take(&mut self.unsynced_bytes);
        if let Some(group) = self.common.group.get().filter(|_| bytes >= BULK_BYTES) {
            self.common.pacer.wrote_bulk(*group);
        }
        for stored in self.unsynced.drain(..) {
            // Its sender may have given up.
            let _ = stored.send(Ok(()));
        }
        Ok(())
    }
}
