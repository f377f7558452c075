//! Brings jobs to a disk's writer, which runs on a thread of its own.

use super::disk::Common;
use super::writer::{Job, Writer};
use crate::Error;
use crate::error::STOPPING;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use synod_chunk_store::StoreError;

/// The memory budgets of those who send chunks bound its length.
#[derive(Debug)]
pub(super) struct Queue(mpsc::Sender<Job>);

impl Queue {
    /// Starts the writer. If that fails later, it ends, and tells the disk's guard.
    pub(super) fn start(common: &Arc<Common>) -> Result<Self, String> {
        let writer = Writer::open(Arc::clone(common)).map_err(cause_of)?;
        let guard = Arc::clone(&common.guard);
        let (queue, jobs) = mpsc::channel();
        let write = move || {
            if let Err(error) = write_on_thread(writer, &jobs) {
                guard.fail(cause_of(error));
            }
        };
        std::thread::Builder::new()
            .name("chunks".to_owned())
            .spawn(write)
            .map_err(|error| format!("cannot start the thread for chunks: {error}"))?;
        Ok(Self(queue))
    }

    /// Fails once the writer has ended.
    pub(super) fn send(&self, job: Job) -> Result<(), Error> {
        self.0.send(job).map_err(|_| STOPPING)
    }
}

fn cause_of(error: StoreError) -> String {
    match error {
        StoreError::Failed(cause) => cause,
        full @ StoreError::Full => full.to_string(),
    }
}

fn write_on_thread(mut writer: Writer, jobs: &mpsc::Receiver<Job>) -> Result<(), StoreError> {
    let write = move || {
        while let Ok(job) = jobs.recv() {
            if writer.run_batch(job, || jobs.try_recv().ok())?.is_break() {
                break;
            }
        }
        Ok(())
    };
    catch_unwind(AssertUnwindSafe(write))
        .unwrap_or_else(|_| Err(StoreError::Failed("its thread panicked".into())))
}
