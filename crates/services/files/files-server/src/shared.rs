//! What the requests and the background tasks of a node share.

use crate::cluster::Cluster;
use crate::disks::Disks;
use crate::error::STOPPING;
use crate::key_locks::KeyLocks;
use crate::lifecycles::LifecycleCache;
use crate::listen::Listeners;
use crate::local_node::LocalNode;
use crate::memory::Memory;
use crate::repair::Backlog;
use crate::store::Store;
use crate::stores::Stores;
use crate::usage::LastTally;
use crate::{Error, FilesOptions};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use synod_files_rules::procedures::Writers;
use synod_pacer::Turn;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::Instant;

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) options: FilesOptions,
    /// See [`crate::Files::runtime`].
    pub(crate) runtime: Handle,
    /// The moment from which procedures count their time.
    pub(crate) started: Instant,
    pub(crate) cluster: Cluster,
    pub(crate) store: Arc<Store>,
    pub(crate) disks: Disks,
    pub(crate) stores: Stores,
    pub(crate) backlog: Arc<Backlog>,
    pub(crate) writers: tokio::sync::Mutex<Writers<LocalNode>>,
    pub(crate) key_locks: KeyLocks,
    pub(crate) lifecycles: Mutex<LifecycleCache>,
    pub(crate) listeners: Listeners,
    pub(crate) memory: Memory,
    pub(crate) tally: LastTally,
    /// The number of versions and uploads that lifecycle rules have expired through this node.
    pub(crate) expired: AtomicU64,
    pub(crate) is_stopping: watch::Sender<bool>,
}

impl Shared {
    /// Waits until a chunk of this size may be sent beside the small writes of other groups.
    pub(crate) async fn turn(&self, bytes: usize) -> Result<Option<Turn>, Error> {
        let group = self.cluster.group()?;
        self.store.charge_to(group);
        Ok(self.options.pacer.turn(group, bytes).await)
    }

    /// Runs work that outlives its request, until the service stops.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let mut is_stopping = self.is_stopping.subscribe();
        self.runtime.spawn(async move {
            tokio::select! {
                () = work => {}
                _ = is_stopping.wait_for(|it| *it) => {}
            }
        });
    }
}

/// Runs work that reads the disk or computes for long, off the threads of the runtime.
pub(crate) async fn blocking<T: Send + 'static, E: Into<Error> + Send + 'static>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, Error> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result.map_err(Into::into),
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => Err(STOPPING),
    }
}

pub(crate) fn random() -> Result<u64, Error> {
    Ok(u64::from_le_bytes(synod_access::draw()?))
}
