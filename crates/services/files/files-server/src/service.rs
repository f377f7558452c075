//! Starts and stops a node's work on files.

use crate::cluster::Cluster;
use crate::limits::{KEEP_DELETED_DEFAULT, RETENTION_MAX_DEFAULT, STREAM_PIECE_BYTES};
use crate::memory::Memory;
use crate::shared::Shared;
use crate::store::Store;
use crate::stores::{Stores, serve};
use crate::{Files, MasterKeys, collect, expire, master_keys, repair, usage};
use futures::FutureExt;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{AccessControl, Context, Peers};
use synod_consensus::GroupId;
use synod_pacer::Pacer;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The name of the store's directory within a data directory.
pub const DIRECTORY: &str = "chunks";

/// The operator's settings.
#[derive(Clone, Debug)]
pub struct FilesOptions {
    /// The store's directory. It is created when the first chunk arrives.
    pub directory: PathBuf,
    /// The space that the store leaves free on its disk, in bytes; `None` for 5%, and at least 4 GiB.
    pub reserve_bytes: Option<u64>,
    /// How long a deleted object stays readable for downloads that have begun. The leader's setting counts.
    pub keep_deleted: Duration,
    /// How far from now a retention of object lock may end.
    pub retention_max: Duration,
    /// The keys of objects that the cluster encrypts; none by default.
    pub master_keys: MasterKeys,
    /// [`STREAM_PIECE_BYTES`], except in tests.
    pub stream_piece_bytes: u64,
    /// The node's pacer, which lets chunks wait for the small writes of keys.
    pub pacer: Pacer,
}

impl FilesOptions {
    /// The defaults.
    #[must_use]
    pub fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            reserve_bytes: None,
            keep_deleted: KEEP_DELETED_DEFAULT,
            retention_max: RETENTION_MAX_DEFAULT,
            master_keys: MasterKeys::default(),
            stream_piece_bytes: STREAM_PIECE_BYTES,
            pacer: Pacer::default(),
        }
    }
}

/// A node's store and its background work. Every member runs one, whether or not clients use it.
#[derive(Debug)]
pub struct FilesService {
    files: Files,
    tasks: JoinSet<()>,
    failure: watch::Sender<Option<String>>,
}

impl FilesService {
    /// Opens the store. The rest waits in the background until the cluster's version allows files. The current runtime becomes
    /// [that of the service](Files::runtime).
    ///
    /// # Errors
    /// The store cannot be opened; the text is for the operator.
    pub async fn start(
        access_control: AccessControl,
        peers: Arc<dyn Peers>,
        options: FilesOptions,
    ) -> Result<Self, String> {
        let failure = watch::Sender::new(None);
        let (opened, failed) = (options.clone(), failure.clone());
        let environment = access_control.as_node(Context::new(GroupId::META)).environment().clone();
        let shared_reserve_bytes = environment.services_reserve_bytes;
        let store =
            tokio::task::spawn_blocking(move || Store::open(&opened, shared_reserve_bytes, failed))
                .await;
        let shared = Arc::new(Shared {
            options,
            runtime: Handle::current(),
            cluster: Cluster::new(peers.store(), &access_control),
            store: store.map_err(|error| format!("cannot open the store of chunks: {error}"))??,
            stores: Stores::new(peers),
            backlog: repair::Backlog::default(),
            writers: crate::writers::Writers::default(),
            key_locks: crate::key_locks::KeyLocks::default(),
            memory: Memory::new(&environment.memory),
            tally: usage::LastTally::default(),
            expired: 0.into(),
            is_stopping: watch::Sender::new(false),
        });
        let mut service =
            Self { files: Files { shared: Arc::clone(&shared) }, tasks: JoinSet::new(), failure };
        service.spawn("serves chunks", serve(Arc::clone(&shared)));
        service.spawn("repairs chunks", repair::repair(Arc::clone(&shared)));
        service.spawn("verifies chunks", repair::scrub(Arc::clone(&shared)));
        service.spawn("watches segments", repair::watch_segments(Arc::clone(&shared)));
        service.spawn("keeps the store's note", repair::keep_note(Arc::clone(&shared)));
        service.spawn("saves the sizes of buckets", usage::keep_saved(Arc::clone(&shared)));
        service.spawn("watches the master key", master_keys::watch(Arc::clone(&shared)));
        service.spawn("watches policies", crate::principals::watch(Arc::clone(&shared)));
        service.spawn("applies lifecycle rules", expire::expire(Arc::clone(&shared)));
        service.spawn("deletes pieces", collect::collect(shared));
        Ok(service)
    }

    fn spawn(&mut self, does: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let failure = self.failure.clone();
        self.tasks.spawn(async move {
            if AssertUnwindSafe(task).catch_unwind().await.is_err() {
                failure.send_replace(Some(format!("the task that {does} panicked")));
            }
        });
    }

    /// The handle for protocols.
    #[must_use]
    pub fn files(&self) -> Files {
        self.files.clone()
    }

    /// Completes with the reason once the store cannot go on. The node must stop then.
    pub async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        let failure = failure.wait_for(Option::is_some).await.expect("this has the sender");
        failure.clone().unwrap_or_default()
    }

    /// Ends the background work, and closes the store.
    pub async fn stop(mut self) {
        self.files.shared.is_stopping.send_replace(true);
        self.tasks.shutdown().await;
        self.files.shared.store.close().await;
    }
}

impl Files {
    /// The runtime that moves chunks between members. A protocol for files should serve its connections there: a task that
    /// copies bulk data keeps its thread for milliseconds, and short requests on the same runtime would wait behind dozens of them.
    #[must_use]
    pub fn runtime(&self) -> &Handle {
        &self.shared.runtime
    }

    /// Runs a server on that runtime, until it ends or this future is dropped. Connections belong to the runtime that accepts them.
    pub async fn run(&self, server: impl Future<Output = ()> + Send + 'static) {
        let mut serving = JoinSet::new();
        serving.spawn_on(server, self.runtime());
        serving.join_next().await;
    }
}

impl Drop for FilesService {
    fn drop(&mut self) {
        self.files.shared.is_stopping.send_replace(true);
    }
}
