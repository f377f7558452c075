//! Starts and stops a node's work on files.

use crate::cluster::Cluster;
use crate::disks::{self, Disks};
use crate::key_locks::KeyLocks;
use crate::limits::{KEEP_DELETED_DEFAULT, RETENTION_MAX_DEFAULT, STREAM_PIECE_BYTES};
use crate::listen::{Listeners, note_revisions};
use crate::memory::Memory;
use crate::shared::Shared;
use crate::store::Store;
use crate::stores::{Stores, serve};
use crate::{Files, MasterKeys, collect, expire, master_keys, principals, repair, usage};
use futures::FutureExt;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{AccessControl, Context, Live, Peers};
use synod_consensus::GroupId;
use synod_pacer::Pacer;
use synod_service::{Leader, while_leading};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The name of the store's directory within a data directory.
pub const DIRECTORY: &str = "chunks";

/// The operator's settings.
#[derive(Clone, Debug)]
pub struct FilesOptions {
    /// The store's directory. It is created when the first chunk arrives.
    pub directory: PathBuf,
    /// The directories of further disks, as [`disk_path`](crate::disk_path) returns them. Those that are new are added.
    pub disks: Vec<PathBuf>,
    /// The cluster's id, which marks its disks.
    pub cluster: u64,
    /// The id of the cluster that this one continues, whose disks it may take.
    pub recovered_from: Option<u64>,
    /// The space that the store leaves free on each disk, in bytes; `None` for the defaults in [`limits`](crate::limits).
    pub reserve_bytes: Option<u64>,
    /// How long a deleted object stays readable for downloads that have begun. The leader's setting counts.
    pub keep_deleted: Live<Duration>,
    /// How far from now a retention of object lock may end.
    pub retention_max: Live<Duration>,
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
            disks: Vec::new(),
            cluster: 0,
            recovered_from: None,
            reserve_bytes: None,
            keep_deleted: KEEP_DELETED_DEFAULT.into(),
            retention_max: RETENTION_MAX_DEFAULT.into(),
            master_keys: MasterKeys::default(),
            stream_piece_bytes: STREAM_PIECE_BYTES,
            pacer: Pacer::default(),
        }
    }
}

/// Takes the reason why the service cannot go on.
pub(crate) type Failure = watch::Sender<Option<String>>;

/// A node's store and its background work. Every member runs one, whether or not clients use it.
#[derive(Debug)]
pub struct FilesService {
    files: Files,
    tasks: JoinSet<()>,
    failure: Failure,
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
        let failure = Failure::new(None);
        let environment = access_control.as_node(Context::new(GroupId::META)).environment().clone();
        let store = Arc::new(Store::new(&options, Arc::clone(&environment.services_reserve_bytes)));
        let start_disks = {
            let options = options.clone();
            let store = Arc::clone(&store);
            let memory = environment.memory.budget;
            move || {
                let disks = Disks::start(&options, memory, &store)?;
                let checkpoint = disks.take_checkpoint().and_then(repair::Checkpoint::decode);
                Ok::<_, String>((disks, checkpoint))
            }
        };
        let (disks, checkpoint) = tokio::task::spawn_blocking(start_disks)
            .await
            .map_err(|error| format!("cannot open the store of chunks: {error}"))??;
        let shared = Arc::new(Shared {
            options,
            runtime: Handle::current(),
            started: Instant::now(),
            cluster: Cluster::new(peers.store(), &access_control),
            store,
            disks,
            stores: Stores::new(peers),
            backlog: Arc::default(),
            writers: tokio::sync::Mutex::default(),
            key_locks: KeyLocks::default(),
            lifecycles: parking_lot::Mutex::default(),
            listeners: Listeners::new(&environment.memory),
            memory: Memory::new(&environment.memory),
            tally: usage::LastTally::default(),
            expired: 0.into(),
            is_stopping: watch::Sender::new(false),
        });
        let mut service = Self { files: Files { shared }, tasks: JoinSet::new(), failure };
        service.spawn_tasks(checkpoint);
        Ok(service)
    }

    fn spawn_tasks(&mut self, checkpoint: Option<repair::Checkpoint>) {
        let shared = Arc::clone(&self.files.shared);
        self.spawn("serves chunks", serve(Arc::clone(&shared)));
        self.spawn("repairs chunks", repair::repair(Arc::clone(&shared), checkpoint));
        self.spawn("keeps the disks", disks::keep(Arc::clone(&shared), self.failure.clone()));
        self.spawn("watches segments", repair::watch_segments(Arc::clone(&shared)));
        self.spawn("keeps the store's note", repair::keep_note(Arc::clone(&shared)));
        self.spawn("watches the master key", master_keys::watch(Arc::clone(&shared)));
        self.spawn("notes revisions for listeners", note_revisions(Arc::clone(&shared)));
        self.spawn("leads the files", lead_when_elected(shared, self.failure.clone()));
    }

    fn spawn(&mut self, does: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(fail_on_panic(self.failure.clone(), does, task));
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
        let shared = Arc::clone(&self.files.shared);
        shared.store.close_writers().await;
        let checkpoint = repair::checkpoint(&shared).await;
        shared.store.release_disks();
        if let Some(checkpoint) = checkpoint {
            let _ = tokio::task::spawn_blocking(move || shared.disks.write_checkpoint(&checkpoint))
                .await;
        }
    }
}

/// Runs the tasks of the leader in each term in which this node leads the group of files.
async fn lead_when_elected(shared: Arc<Shared>, failure: Failure) {
    let node = shared.cluster.node_once_ready().await;
    let save_sizes = usage::keep_saved(&shared, node);
    tokio::join!(
        while_leading(node, |leader| lead(&shared, leader, &failure)),
        fail_on_panic(failure.clone(), "saves the sizes of buckets", save_sizes),
    );
}

async fn lead(shared: &Arc<Shared>, leader: Leader, failure: &Failure) {
    let watch_policies = principals::watch(shared);
    let expire = expire::expire(shared, &leader);
    let collect = collect::collect(shared, &leader);
    tokio::join!(
        fail_on_panic(failure.clone(), "watches policies", watch_policies),
        fail_on_panic(failure.clone(), "applies lifecycle rules", expire),
        fail_on_panic(failure.clone(), "deletes pieces", collect),
    );
}

/// Runs a task without which the node must not go on. `does` completes "the task that".
async fn fail_on_panic(failure: Failure, does: &'static str, task: impl Future<Output = ()>) {
    if AssertUnwindSafe(task).catch_unwind().await.is_err() {
        failure.send_replace(Some(format!("the task that {does} panicked")));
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
