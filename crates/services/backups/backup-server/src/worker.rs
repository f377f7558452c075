//! The threads that read and write backups.

use crate::limits::NICENESS;
use std::io;
use tokio::sync::oneshot::{self, error::TryRecvError};

/// Lowers the priority of this thread, and of those that it starts. Only Linux has a nice value for each thread.
pub(crate) fn lower_priority() {
    if cfg!(target_os = "linux") {
        // Only latencies depend on it.
        _ = rustix::process::nice(NICENESS);
    }
}

/// A thread with a result. It goes on if this is dropped.
pub(crate) struct Worker<T>(oneshot::Receiver<T>);

const PANICKED: &str = "its thread has panicked";

impl<T: Send + 'static> Worker<T> {
    pub(crate) fn spawn(name: &str, work: impl FnOnce() -> T + Send + 'static) -> io::Result<Self> {
        let (sender, result) = oneshot::channel();
        let thread = std::thread::Builder::new().name(name.to_owned());
        thread.spawn(move || drop(sender.send(work())))?;
        Ok(Self(result))
    }

    /// Takes the result, or why there is none; `None` while the thread runs.
    pub(crate) fn try_join(&mut self) -> Option<Result<T, &'static str>> {
        match self.0.try_recv() {
            Ok(result) => Some(Ok(result)),
            Err(TryRecvError::Closed) => Some(Err(PANICKED)),
            Err(TryRecvError::Empty) => None,
        }
    }

    /// Waits for the result, or for the reason why there is none.
    pub(crate) async fn join(self) -> Result<T, &'static str> {
        self.0.await.map_err(|_| PANICKED)
    }
}
