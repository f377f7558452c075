//! The engine of one node: its start and stop, and the interface for its host.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use synod_access::{AccessControl, Context, Peers, Service};
use synod_consensus::{GroupId, StoreId};
use synod_files_server::Files;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{mpsc, watch};

use crate::codec::SynodCodec;
use crate::config::EngineConfig;
use crate::executor::Worker;
use crate::executor::cleanup::TaskCleanup;
use crate::executor::resources::Resources;
use crate::executor::tasks::Tasks;
use crate::gateway::{Gateway, Serves};
use crate::jobs::{self, Inner, JobMetrics, Jobs};
use crate::limits;
use crate::mapreduce::{MapStore, Shuffle};
use crate::network::dial::Dialer;
use crate::network::pool::Connections;
use crate::network::sockets::Sockets;
use crate::scheduler::leader_term::LeaderTerm;
use crate::scheduler::leadership::LeadershipWatcher;
use crate::server::serve;
use crate::session::Sessions;
use crate::storage::Storage;
use crate::topics::TopicReader;
use crate::wire::compute_server::ComputeServer;
use crate::wire::jobs_server::JobsServer;

/// What the engine uses of its node.
#[derive(Clone)]
pub struct NodeServices {
    /// Streams to and from the other engines.
    pub peers: Arc<dyn Peers>,
    /// Decides what users may do.
    pub access_control: AccessControl,
    /// Without them, jobs use only the nodes' own disks.
    pub files: Option<Files>,
    /// The tables with items.
    pub tables: synod_table_server::Tables,
}

/// The engine of one node. Dropping it stops it, with everything that it runs.
pub struct Engine {
    gateway: Gateway,
    leader_term: watch::Receiver<Option<Arc<LeaderTerm>>>,
    tasks: Arc<Tasks>,
    cleanup: TaskCleanup,
    directory: PathBuf,
    /// `None` only while stopping.
    runtime: Option<Runtime>,
}

impl Engine {
    /// Starts the engine on its own threads.
    ///
    /// # Errors
    ///
    /// If the directory cannot be emptied, its path is too long for Unix sockets, or threads cannot
    /// be started.
    pub fn start(config: EngineConfig, node: NodeServices) -> io::Result<Self> {
        let NodeServices { peers, access_control, files, tables } = node;
        let directories = Directories::make(&config.directory)?;
        let runtime = threads()?;
        let handle = runtime.handle().clone();
        let (local, local_streams) = mpsc::channel(limits::LOCAL_STREAMS_QUEUE);
        let leader = peers.leader();
        let dialer = Dialer::new(peers.clone(), local.clone(), handle.clone());
        let as_node = access_control.as_node(Context::new(GroupId::DEFAULT));
        let availability = as_node.environment().availability.clone();
        let shuffle = Arc::new(Shuffle {
            availability: availability.clone(),
            outputs: MapStore::new(directories.maps.clone()),
            dialer: Dialer::new(peers.clone(), local, handle.clone()),
        });
        let resources =
            Resources::new(config.clone(), vec![directories.work.clone(), directories.maps]);
        let sockets = Sockets::new(directories.sockets, dialer.clone(), handle.clone())?;
        let storage = Storage::new(as_node, files.clone());
        let topics = Arc::new(TopicReader::new(&access_control, dialer.clone()));
        let codec = Arc::new(SynodCodec::default());
        let sessions = Sessions::new(
            &directories.spill,
            &config,
            &sockets,
            codec,
            storage,
            topics.clone(),
            tables,
        )
        .map_err(io::Error::other)?
        .with_extension(shuffle.clone())
        .with_extension(resources.clone());
        let (leader_term_sender, leader_term) = watch::channel(None);
        let gateway = Gateway {
            inner: Arc::new(Inner {
                runtime: handle.clone(),
                dialer: dialer.clone(),
                leader: leader.clone(),
                leader_term: leader_term.clone(),
                connections: Arc::new(Connections::new(handle.clone())),
                jobs: Jobs::new(&access_control),
                access_control,
                files,
            }),
            serves: Serves::Clients,
        };
        let store = dialer.store();
        runtime.spawn(resources.clone().watch_disk());
        let worker = Worker::new(
            &directories.work,
            resources,
            config.task_threads,
            sessions.clone(),
            dialer,
            leader.clone(),
            handle,
        )
        .map_err(io::Error::other)?;
        let executor = worker.executor.clone();
        let tasks = worker.tasks.clone();
        let cleanup = worker.cleanup.clone();
        let incoming = peers.take_streams(Service::COMPUTE);
        let for_nodes = Gateway { serves: Serves::Nodes, ..gateway.clone() };
        runtime.spawn(gateway.clone().remove_unused_map_outputs(shuffle.outputs.clone()));
        let served = serve(
            incoming,
            local_streams,
            executor,
            leader_term.clone(),
            for_nodes,
            topics,
            shuffle,
        );
        runtime.spawn(served);
        runtime.spawn(worker.run(availability));
        runtime.spawn(jobs::runner::run(gateway.inner.clone()));
        runtime.spawn(
            LeadershipWatcher { store, leader, sessions, leader_term: leader_term_sender }.run(),
        );
        let directory = config.directory;
        Ok(Self { gateway, leader_term, tasks, cleanup, directory, runtime: Some(runtime) })
    }

    /// Returns the service for the client port. It answers until the engine stops, which ends all
    /// open answers.
    pub fn service(&self) -> ComputeServer<Gateway> {
        ComputeServer::new(self.gateway.clone())
    }

    /// Returns what other protocols send their requests to.
    pub fn gateway(&self) -> Gateway {
        self.gateway.clone()
    }

    /// Returns the service for the client port that lists and cancels jobs.
    pub fn jobs_service(&self) -> JobsServer<Gateway> {
        JobsServer::new(self.gateway.clone())
    }

    /// Returns a function that reads this node's metrics.
    pub fn metrics(&self) -> impl Fn() -> JobMetrics + Send + Sync + use<> {
        let (inner, tasks) = (self.gateway.inner.clone(), self.tasks.clone());
        move || JobMetrics { tasks_running: tasks.running().len() as u64, ..inner.jobs.metrics() }
    }

    /// Returns whether this node runs the scheduler now.
    pub fn leads(&self) -> bool {
        self.leader_term.borrow().is_some()
    }

    /// Returns the number of tasks that this node runs now.
    pub fn tasks(&self) -> usize {
        self.tasks.running().len()
    }

    /// Reports that a node is gone. If this node runs the scheduler, it reassigns the lost
    /// node's work at once, instead of after [`limits::RECONNECT_TIMEOUT`] or more. A wrong report
    /// does no harm: a node that is alive gets tasks again with its next poll.
    pub fn node_lost(&self, store: StoreId) {
        let Some(leader_term) = self.leader_term.borrow().clone() else { return };
        let runtime = leader_term.runtime().clone();
        let leader_term = Arc::downgrade(&leader_term);
        runtime.spawn(async move {
            if let Some(leader_term) = leader_term.upgrade() {
                leader_term.declare_store_lost(store).await;
            }
        });
    }

    /// Stops the engine, waits until it has stopped, and removes its files. Waits at most
    /// [`limits::STOP_TIMEOUT`] for the engine's own threads, and as long again for its tasks.
    /// Blocks the thread, so it must not be called from asynchronous code.
    pub fn stop(mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_timeout(limits::STOP_TIMEOUT);
        }
        self.cleanup.remove(&self.directory);
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn threads() -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(limits::ENGINE_THREADS)
        .max_blocking_threads(limits::BLOCKING_THREADS_MAX + limits::PLANNING_THREADS_MAX)
        .thread_stack_size(limits::PLANNING_STACK_BYTES)
        .thread_name("synod-compute")
        .enable_all()
        .build()
}

/// The engine's directories.
struct Directories {
    work: PathBuf,
    maps: PathBuf,
    spill: PathBuf,
    sockets: PathBuf,
}

impl Directories {
    /// Empties the engine's directory and creates all directories except `sockets`.
    fn make(directory: &Path) -> io::Result<Self> {
        match std::fs::remove_dir_all(directory) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let directories = Self {
            work: directory.join("work"),
            maps: directory.join("maps"),
            spill: directory.join("spill"),
            sockets: directory.join("to"),
        };
        std::fs::create_dir_all(&directories.work)?;
        std::fs::create_dir_all(&directories.maps)?;
        std::fs::create_dir_all(&directories.spill)?;
        Ok(directories)
    }
}
