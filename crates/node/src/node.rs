//! A running node: its threads, and how it stops them.

use crate::accounts::follow_accounts;
use crate::cluster_version::{Support, adopt_raised_version, upgrade_automatically};
use crate::config::NodeConfig;
use crate::core::Inbox;
use crate::error::{StartError, StartErrorCause};
use crate::failure::StopReason;
use crate::flush_thread::FlushSignal;
use crate::gossip::{NodeFacts, run_gossip};
use crate::groups::follow_groups;
use crate::handle::NodeHandle;
use crate::identity::{IdentityFile, SharedIdentityFile};
use crate::join::answer_joining_nodes;
use crate::key_spaces::host_key;
use crate::log_thread::LogTask;
use crate::members::{NodeRecord, follow_members, watch_members};
use crate::peer_admission::PeerAdmission;
use crate::publish::{publish, publish_later};
use crate::queue::Queue;
use crate::requests::Requests;
use crate::snapshot_thread::SnapshotTask;
use crate::stop_signal::StopSignal;
use crate::{apply::ApplyTask, start};
use std::net::TcpListener;
use std::sync::Arc;
use std::thread::JoinHandle;
use synod_catalog::PlaceSettings;
use synod_consensus::StoreId;
use synod_storage::DirectoryLock;
use synod_transport::Transport;
use tokio::task::AbortHandle;

/// A running node. [`Node::stop`] stops it and waits for its threads; dropping it does not wait.
#[derive(Debug)]
pub struct Node {
    handle: NodeHandle,
    transport: Transport<PeerAdmission>,
    threads: Threads,
    background: Vec<AbortHandle>,
    identity: SharedIdentityFile,
    /// Released last.
    lock: Option<DirectoryLock>,
}

impl Node {
    /// Starts a node on the current tokio runtime. Returns once the cluster is bootstrapped and the
    /// node's groups run, which may be before they have a leader. Accepts peers on `peer_listeners`
    /// from the beginning.
    ///
    /// # Errors
    /// See [`StartError`]. The next start continues from the last step that became durable.
    pub async fn start(
        config: NodeConfig,
        peer_listeners: Vec<TcpListener>,
    ) -> Result<Self, StartError> {
        start::start(config, peer_listeners).await
    }

    pub(crate) fn new(
        handle: NodeHandle,
        transport: Transport<PeerAdmission>,
        threads: Threads,
        lock: DirectoryLock,
        identity: IdentityFile,
        config: &NodeConfig,
    ) -> Self {
        let own = NodeRecord {
            name: config.name.clone(),
            peer_urls: config.peer_urls.clone(),
            client_urls: config.client_urls.clone(),
            release: config.release.clone(),
        };
        let (store, incarnation) = (handle.store(), identity.identity().incarnation);
        let draw = identity.identity().starts.first().copied().unwrap_or_default();
        let support = Support::of_this_release(incarnation, draw);
        let identity = SharedIdentityFile::new(identity);
        let facts = NodeFacts {
            name: config.name.clone(),
            zone: config.place.zone.clone(),
            release: config.release.clone(),
            ..NodeFacts::default()
        };
        let tasks = &threads.stop_signal;
        let publishing = |key, value| publish(handle.clone(), key, value);
        let realm = Arc::clone(handle.shared.realms.cluster());
        let place = PlaceSettings::key(store);
        let mut background = vec![
            tasks.spawn("publishing", publishing(NodeRecord::key(store), own.encode())),
            tasks.spawn("publishing", publishing(Support::key(store), support.encode())),
            tasks.spawn("version", adopt_raised_version(handle.clone(), identity.clone())),
            tasks.spawn("membership", watch_membership(transport.clone(), handle.clone())),
            tasks.spawn("members", follow_members(handle.clone(), config.initial_cluster.clone())),
            tasks.spawn("join", answer_joining_nodes(handle.clone())),
            tasks.spawn("groups of others", handle.clone().answer_other_nodes()),
            tasks.spawn("accounts", follow_accounts(handle.clone(), realm)),
            tasks.spawn("publishing", publish_later(handle.clone(), place, config.place.encode())),
            tasks.spawn("absences", watch_members(handle.clone(), config.repair_after)),
            tasks.spawn("groups", follow_groups(handle.clone(), config.auto_compaction)),
            tasks.spawn("gossip", run_gossip(handle.clone(), facts, incarnation)),
            tasks.spawn("replicas", handle.clone().answer_about_replicas()),
            tasks.spawn("events", handle.clone().tell_events()),
        ];
        if let Some(host) = &config.key_space_host {
            let publishing = publish_later(handle.clone(), host_key(store), host.clone().into());
            background.push(tasks.spawn("publishing", publishing));
        }
        if config.auto_upgrade {
            background.push(tasks.spawn("upgrade", upgrade_automatically(handle.clone())));
        }
        Self { handle, transport, threads, background, identity, lock: Some(lock) }
    }

    /// The handle for client protocols.
    #[must_use]
    pub fn handle(&self) -> NodeHandle {
        self.handle.clone()
    }

    /// Stops the node and waits for its threads. As in a crash, only what was not acknowledged may
    /// be lost.
    pub async fn stop(mut self) {
        self.end();
        let threads = std::mem::take(&mut self.threads.running);
        let lock = self.lock.take();
        let joining = tokio::task::spawn_blocking(move || {
            threads.into_iter().for_each(|thread| {
                // A panic was reported by the thread's guard.
                let _ = thread.join();
            });
            drop(lock);
        });
        // Only a panic in the closure could fail it, and it has none.
        let _ = joining.await;
    }

    fn end(&self) {
        self.threads.stop_signal.send(StopReason::Requested);
        self.background.iter().for_each(AbortHandle::abort);
        self.transport.local().services().withdraw_all();
        self.transport.close();
        self.threads.inputs.close();
        self.identity.close();
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.end();
    }
}

/// Stops a member that its cluster refuses for good, because its disk lost what it had promised.
async fn watch_membership(transport: Transport<PeerAdmission>, handle: NodeHandle) {
    let admission = transport.local().clone();
    loop {
        let failure = admission.bootstrap().failure().cloned();
        if let Some(failure) = failure {
            let reason = if failure.is_removal() {
                StopReason::Removed
            } else {
                StopReason::Bootstrap(failure)
            };
            handle.shared.stop_signal.send(reason);
            return;
        }
        admission.progressed().await;
    }
}

/// The node's threads, and what stops them.
#[derive(Debug)]
pub(crate) struct Threads {
    store: StoreId,
    running: Vec<JoinHandle<()>>,
    stop_signal: StopSignal,
    inputs: ThreadInputs,
}

/// What the threads wait for. Closing it stops them.
#[derive(Debug)]
pub(crate) struct ThreadInputs {
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) log: Arc<Queue<LogTask>>,
    pub(crate) apply: Arc<Queue<ApplyTask>>,
    pub(crate) snapshots: Arc<Queue<SnapshotTask>>,
    pub(crate) flush: Arc<FlushSignal>,
    pub(crate) requests: Arc<Requests>,
}

impl Threads {
    pub(crate) fn new(store: StoreId, stop_signal: StopSignal, inputs: ThreadInputs) -> Self {
        Self { store, running: Vec::new(), stop_signal, inputs }
    }

    /// Adds a thread that runs already, and stops when the inbox says so.
    pub(crate) fn add(&mut self, thread: JoinHandle<()>) {
        self.running.push(thread);
    }

    pub(crate) fn spawn(
        &mut self,
        name: &'static str,
        work: impl FnOnce() + Send + 'static,
    ) -> Result<(), StartErrorCause> {
        let stop_signal = self.stop_signal.clone();
        let store = self.store;
        let guarded = move || {
            crate::trace_point::set_node(store);
            let _guard = stop_signal.watch_thread(name);
            work();
        };
        let builder = std::thread::Builder::new().name(format!("synod-{name}"));
        match builder.spawn(guarded) {
            Ok(thread) => {
                self.running.push(thread);
                Ok(())
            }
            Err(error) => {
                self.inputs.close();
                Err(StartErrorCause::System(error))
            }
        }
    }
}

impl ThreadInputs {
    /// Stops every thread, and ends every pending request.
    fn close(&self) {
        self.inbox.stop();
        self.log.close();
        self.apply.close();
        self.snapshots.close();
        self.flush.end();
        self.requests.close();
    }
}
