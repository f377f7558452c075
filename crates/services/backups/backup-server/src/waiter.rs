//! How the thread that writes a point waits for the node.

use bytes::Bytes;
use std::fmt::Display;
use std::time::Duration;
use synod_access::StateChunks;
use synod_backup::BackupError;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::timeout;

/// Its calls block, and fail once the thread should stop.
pub(crate) struct Waiter {
    runtime: Handle,
    /// The owner of the thread drops the sender to stop it.
    keep_running: watch::Receiver<()>,
    /// How long a replica may send nothing, if that is limited.
    pub(crate) piece_timeout: Option<Duration>,
}

/// The error for a failure of the cluster, as opposed to one of the store.
pub(crate) fn unavailable(cause: impl Display) -> BackupError {
    BackupError::Source(cause.to_string())
}

/// The error with which a thread ends that was stopped.
pub(crate) fn replaced() -> BackupError {
    unavailable("this member no longer makes the backups")
}

impl Waiter {
    /// Call it on the node's runtime.
    pub(crate) fn new(keep_running: watch::Receiver<()>) -> Self {
        Self { runtime: Handle::current(), keep_running, piece_timeout: None }
    }

    /// Waits for work of the node's runtime.
    pub(crate) fn wait<T>(&self, work: impl Future<Output = T>) -> Result<T, BackupError> {
        self.runtime.block_on(self.unless_stopped(work))
    }

    /// Like [`Waiter::wait`], for work whose error ends the attempt.
    pub(crate) fn ask<T>(
        &self,
        work: impl Future<Output = Result<T, impl Display>>,
    ) -> Result<T, BackupError> {
        self.wait(work)?.map_err(unavailable)
    }

    /// Waits for the next piece of a pinned state. The pieces end early if the thread is stopped.
    pub(crate) fn next_piece(&self, pieces: &mut StateChunks) -> Option<Result<Bytes, String>> {
        let next = async {
            match self.piece_timeout {
                Some(limit) => timeout(limit, pieces.recv()).await,
                None => Ok(pieces.recv().await),
            }
        };
        match self.wait(next).ok()? {
            Ok(piece) => Some(piece?.map_err(|failure| failure.to_string())),
            Err(_elapsed) => Some(Err("its replica sends nothing any more".to_owned())),
        }
    }

    /// For long loops that never wait for the cluster.
    pub(crate) fn fail_if_stopped(&self) -> Result<(), BackupError> {
        self.keep_running.has_changed().map(drop).map_err(|_| replaced())
    }

    /// Runs `work` on the node's runtime once the thread should stop.
    pub(crate) fn when_stopped(&self, work: impl FnOnce() + Send + 'static) {
        let mut keep_running = self.keep_running.clone();
        self.runtime.spawn(async move {
            _ = keep_running.changed().await;
            work();
        });
    }

    async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Result<T, BackupError> {
        let mut keep_running = self.keep_running.clone();
        tokio::select! {
            biased;
            _ = keep_running.changed() => Err(replaced()),
            done = work => Ok(done),
        }
    }
}
