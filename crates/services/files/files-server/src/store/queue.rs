//! Brings jobs to a disk's writer, which runs on a thread of its own. On a simulated disk nothing blocks, so there it is a task:
//! virtual time would not wait for a thread.

use super::Medium;
use super::disk::Common;
use super::writer::{Job, Writer};
use crate::Error;
use crate::error::STOPPING;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use synod_chunk_store::StoreError;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The memory budgets of those who send chunks bound its length.
#[derive(Debug)]
pub(super) enum Queue {
    ToThread(mpsc::Sender<Job>),
    ToTask(UnboundedSender<Job>),
}

impl Queue {
    /// Starts the writer. If that fails later, it ends, and tells the disk's guard.
    pub(super) fn start(common: &Arc<Common>) -> Result<Self, String> {
        let writer = Writer::open(Arc::clone(common)).map_err(cause_of)?;
        let guard = Arc::clone(&common.guard);
        let report = move |ended: Result<(), StoreError>| {
            if let Err(error) = ended {
                guard.fail(cause_of(error));
            }
        };
        match common.medium {
            Medium::Directory(_) | Medium::Guarded { .. } => {
                let (queue, jobs) = mpsc::channel();
                std::thread::Builder::new()
                    .name("chunks".to_owned())
                    .spawn(move || report(write_on_thread(writer, &jobs)))
                    .map_err(|error| format!("cannot start the thread for chunks: {error}"))?;
                Ok(Self::ToThread(queue))
            }
            Medium::Simulated(_) => {
                let (queue, jobs) = unbounded_channel();
                tokio::spawn(async move { report(write_in_task(writer, jobs).await) });
                Ok(Self::ToTask(queue))
            }
        }
    }

    /// Fails once the writer has ended.
    pub(super) fn send(&self, job: Job) -> Result<(), Error> {
        match self {
            Self::ToThread(queue) => queue.send(job).map_err(|_| STOPPING),
            Self::ToTask(queue) => queue.send(job).map_err(|_| STOPPING),
        }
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

async fn write_in_task(
    mut writer: Writer,
    mut jobs: UnboundedReceiver<Job>,
) -> Result<(), StoreError> {
    while let Some(job) = jobs.recv().await {
        if writer.run_batch(job, || jobs.try_recv().ok())?.is_break() {
            break;
        }
    }
    Ok(())
}
