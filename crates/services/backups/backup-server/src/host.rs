//! What scheduled backups need from the machine: threads, and the way to the store.

use crate::limits::NICENESS;
use std::fmt::Debug;
use std::io;
use std::pin::{Pin, pin};
use synod_backup::BackupError;
use synod_backup::repository::{Store, StoreAddress};
use tokio::runtime::Handle;
use tokio::sync::oneshot::{self, error::TryRecvError};

/// Provides threads and stores. A test has threads that virtual time waits for, and a store in memory.
pub trait Host: Debug + Send + Sync {
    /// Creates a client of the store at `address`.
    ///
    /// # Errors
    /// The address is malformed.
    fn open_store(&self, address: StoreAddress<'_>) -> Result<Store, BackupError>;

    /// Runs `work` on a new thread.
    ///
    /// # Errors
    /// No thread can be started.
    fn spawn_thread(&self, name: &str, work: Box<dyn FnOnce() + Send>) -> io::Result<()>;

    /// Blocks a thread of [`Host::spawn_thread`] until `work` is done, which uses the tasks and timers of `runtime`.
    fn block_on(&self, runtime: &Handle, work: Pin<&mut dyn Future<Output = ()>>);
}

/// The host of a node: threads of the operating system, and S3's protocol.
#[derive(Debug)]
pub(crate) struct RealHost;

impl Host for RealHost {
    fn open_store(&self, address: StoreAddress<'_>) -> Result<Store, BackupError> {
        Store::at(address)
    }

    fn spawn_thread(&self, name: &str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        std::thread::Builder::new().name(name.to_owned()).spawn(work).map(drop)
    }

    fn block_on(&self, runtime: &Handle, work: Pin<&mut dyn Future<Output = ()>>) {
        runtime.block_on(work);
    }
}

/// [`Host::block_on`] for work with a result.
pub(crate) fn block_on<T>(host: &dyn Host, runtime: &Handle, work: impl Future<Output = T>) -> T {
    let mut result = None;
    host.block_on(runtime, pin!(async { result = Some(work.await) }));
    result.expect("the host has waited until the work was done")
}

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
    pub(crate) fn spawn(
        host: &dyn Host,
        name: &str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<Self> {
        let (sender, result) = oneshot::channel();
        host.spawn_thread(name, Box::new(move || drop(sender.send(work()))))?;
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
