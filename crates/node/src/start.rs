//! Starts a node, step by step.
//!
//! # Invariants
//! - The data directory is locked before it is read.
//! - The incarnation and the bootstrap record are durable before a peer sees them.
//! - The groups are durable in the log before they run.
//! - Before a node votes again, it has asked the others whether its data is that of a copy.
//! - Before a restored node first serves, it has asked the listed peers whether they are restores, too.

mod bootstrap;
mod data;
mod members;
mod only_voter;

use crate::accounts::Realms;
use crate::apply::ApplyThread;
use crate::clock::Clock;
use crate::config::NodeConfig;
use crate::core::{Core, CoreThread, EffectRouter, Inbox};
use crate::defragment::FreedHistory;
use crate::durations::DurationCounter;
use crate::engines::Engines;
use crate::error::{StartError, StartErrorCause};
use crate::events::EventLog;
use crate::flush_thread::{FlushSignal, FlushThread, flush_bytes};
use crate::gossip::{Broadcasts, Neighbours};
use crate::handle::{HandleShared, NodeHandle};
use crate::hosting::GroupSettings;
use crate::identity::IdentityFile;
use crate::join;
use crate::key_spaces::LocalKeySpaces;
use crate::limits::{INTENTS_MET_MAX, REQUESTS_IN_FLIGHT_MAX};
use crate::log_thread::LogThread;
use crate::node::{Node, ThreadInputs, Threads};
use crate::peer_admission::PeerAdmission;
use crate::peer_sender::PeerSender;
use crate::queue::Queue;
use crate::random;
use crate::recovery;
use crate::requests::Requests;
use crate::shared_status::SharedStatus;
use crate::snapshot_thread::SnapshotThread;
use crate::stop_signal::StopSignal;
use crate::streams::Streams;
use crate::transactions::Transactions;
pub(crate) use data::{BOOTSTRAP_GROUPS, Data};
pub(crate) use only_voter::{has_replica, make_only_voter, newest_membership};
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::sync::Arc;
use synod_catalog::LeftGroup;
use synod_consensus::GroupId;
use synod_storage::{DirectoryLock, GroupLog, Log};
use synod_transport::Transport;
use tokio::sync::{Semaphore, mpsc, watch};

/// Starts a node. Returns once the cluster is bootstrapped and the node's groups run.
pub(crate) async fn start(
    config: NodeConfig,
    peer_listeners: Vec<TcpListener>,
) -> Result<Node, StartError> {
    let directory = config.data_directory.clone();
    let failed = |cause| StartError { data_directory: directory, cause };
    start_node(config, peer_listeners).await.map_err(failed)
}

/// Starts a node, which joins a running cluster first if that is what its configuration means.
async fn start_node(
    config: NodeConfig,
    peer_listeners: Vec<TcpListener>,
) -> Result<Node, StartErrorCause> {
    if config.force_new_cluster {
        recovery::continue_once(&config)?;
    }
    if config.join.is_some() && join::is_newcomer(&config)? {
        join::join(&config).await?;
    }
    let again = peer_listeners.iter().map(TcpListener::try_clone).collect::<Result<_, _>>();
    let again = again.map_err(StartErrorCause::Listener)?;
    match start_member(config.clone(), peer_listeners).await {
        // A running cluster has no place for this node under the id that it drew.
        Err(StartErrorCause::Bootstrap(error)) if !config.may_bootstrap && error.may_join() => {
            join::join(&config).await?;
            start_member(config, again).await
        }
        outcome => outcome,
    }
}

async fn start_member(
    config: NodeConfig,
    peer_listeners: Vec<TcpListener>,
) -> Result<Node, StartErrorCause> {
    let mut data = Data::open(&config)?;
    let mut bootstrap = bootstrap::initial_bootstrap(&config, data.identity.identity())?;
    members::recall(&data, &mut bootstrap)?;
    let has_voted = data.identity.identity().installed;
    let record = data.identity.identity().bootstrap.as_ref();
    let is_new_restore =
        !has_voted && record.is_some_and(|it| it.is_restored_on(data.identity.identity().store));
    bootstrap.set_new_restore(is_new_restore);
    let admission = PeerAdmission::new(bootstrap, data.identity.identity().cluster_version);
    let core_thread = CoreThread::start().map_err(StartErrorCause::System)?;
    let transport = {
        let _links_run_there = core_thread.runtime().enter();
        start_transport(&admission, &config, peer_listeners)?
    };
    // Closes the transport if a later step fails, or if the start is cancelled.
    let closer = TransportCloser(Some(transport.clone()));
    let record = bootstrap::wait_until_bootstrapped(
        &config.data_directory,
        &admission,
        &transport,
        &mut data.identity,
    )
    .await?;
    admission.cluster_version().send_replace(data.identity.identity().cluster_version);
    if has_voted {
        members::wait_for_answers(&admission, &config, config.election_timeout).await?;
    } else if is_new_restore {
        members::rule_out_other_restores(&admission, &config).await?;
    }
    let Data { mut identity, lock, mut log, mut groups, engines } = data;
    data::install(&mut identity, &mut log, &mut groups, &record)?;
    let parts = Parts {
        core_thread,
        config,
        admission,
        transport,
        lock,
        log,
        groups,
        engines,
        store: identity.identity().store,
        incarnation: identity.identity().incarnation,
        identity,
        bootstrap: record,
    };
    let node = parts.run()?;
    closer.keep_open();
    Ok(node)
}

fn start_transport(
    admission: &PeerAdmission,
    config: &NodeConfig,
    listeners: Vec<TcpListener>,
) -> Result<Transport<PeerAdmission>, StartErrorCause> {
    let seed = random::draw().map_err(StartErrorCause::System)?;
    let into_tokio = |listener: TcpListener| {
        listener.set_nonblocking(true)?;
        tokio::net::TcpListener::from_std(listener)
    };
    let listeners = listeners.into_iter().map(into_tokio).collect::<Result<_, _>>();
    let listeners = listeners.map_err(StartErrorCause::Listener)?;
    let transport = Transport::start(admission.clone(), listeners, config.peer_tls.clone(), seed);
    transport.set_peers(&members::peer_addresses(config, admission));
    Ok(transport)
}

struct TransportCloser(Option<Transport<PeerAdmission>>);

impl TransportCloser {
    fn keep_open(mut self) {
        self.0 = None;
    }
}

impl Drop for TransportCloser {
    fn drop(&mut self) {
        if let Some(transport) = &self.0 {
            transport.close();
        }
    }
}

/// The parts of a node, before its threads run.
struct Parts {
    core_thread: CoreThread,
    config: NodeConfig,
    admission: PeerAdmission,
    transport: Transport<PeerAdmission>,
    lock: DirectoryLock,
    log: Log,
    groups: BTreeMap<GroupId, GroupLog>,
    engines: Arc<Engines>,
    identity: IdentityFile,
    store: synod_consensus::StoreId,
    incarnation: u64,
    bootstrap: crate::bootstrap::BootstrapRecord,
}

impl Parts {
    fn run(self) -> Result<Node, StartErrorCause> {
        let clock = Clock::start();
        let stop_signal = StopSignal::new();
        let inbox = Arc::new(Inbox::default());
        let requests = Arc::new(Requests::default());
        let (log_queue, apply_queue) = (Arc::new(Queue::default()), Arc::new(Queue::default()));
        let snapshot_queue = Arc::new(Queue::default());
        let flush = Arc::new(FlushSignal::default());
        let sender = PeerSender::over(self.transport.clone());
        let identity = (self.store, self.incarnation);
        let settings = GroupSettings::new(&self.config, self.bootstrap.consensus, clock, identity);
        let left = |(group, log): (&GroupId, &GroupLog)| Some((*group, LeftGroup::in_log(log)?));
        let left: BTreeMap<GroupId, LeftGroup> = self.groups.iter().filter_map(left).collect();
        let logs = self.groups.into_iter().filter(|(group, _)| !left.contains_key(group));
        let (mut newest, mut shared) = (BTreeMap::new(), BTreeMap::new());
        let (mut machines, mut groups) = (BTreeMap::new(), BTreeMap::new());
        for (group, log) in logs {
            let opened = settings.open(&self.engines, group, log, 0)?;
            newest.insert(group, opened.generation);
            shared.insert(group, Arc::clone(&opened.core.shared));
            machines.insert(group, opened.machine);
            groups.insert(group, opened.core);
        }
        for group in BOOTSTRAP_GROUPS {
            shared[&group].set_serving(true);
        }
        let status = Arc::new(SharedStatus::new(shared, left.clone()));
        let realms = Realms::load(&status.meta().reader()).map_err(StartErrorCause::Unreadable)?;
        let core = Core::new(
            clock,
            Arc::clone(&inbox),
            groups,
            EffectRouter {
                sender: sender.clone(),
                log: Arc::clone(&log_queue),
                apply: Arc::clone(&apply_queue),
                snapshots: Arc::clone(&snapshot_queue),
                requests: Arc::clone(&requests),
            },
        );
        let log_syncs = Arc::new(DurationCounter::default());
        let log_thread = LogThread {
            log: self.log,
            queue: Arc::clone(&log_queue),
            inbox: Arc::clone(&inbox),
            sender,
            stop_signal: stop_signal.clone(),
            syncs: Arc::clone(&log_syncs),
        };
        let (intents_met, intents_to_resolve) = mpsc::channel(INTENTS_MET_MAX);
        let apply_thread = ApplyThread {
            clock,
            engines: Arc::clone(&self.engines),
            queue: Arc::clone(&apply_queue),
            inbox: Arc::clone(&inbox),
            requests: Arc::clone(&requests),
            flush: Arc::clone(&flush),
            snapshots: Arc::clone(&snapshot_queue),
            stop_signal: stop_signal.clone(),
            groups: machines,
            intents_met,
            history_waiters: Vec::new(),
            is_counting: false,
        };
        let snapshot_thread = SnapshotThread {
            engines: Arc::clone(&self.engines),
            queue: Arc::clone(&snapshot_queue),
            status: Arc::clone(&status),
            inbox: Arc::clone(&inbox),
            stop_signal: stop_signal.clone(),
            newest,
            left: left.iter().map(|(group, left)| (*group, left.generation)).collect(),
        };
        let flush_thread = FlushThread {
            engines: Arc::clone(&self.engines),
            status: Arc::clone(&status),
            inbox: Arc::clone(&inbox),
            signal: Arc::clone(&flush),
            stop_signal: stop_signal.clone(),
            interval: self.config.flush_interval,
            bytes: flush_bytes(self.store),
        };
        let handle = NodeHandle {
            shared: Arc::new(HandleShared {
                name: self.config.name.clone(),
                data_directory: self.config.data_directory.clone(),
                clock,
                store: self.store,
                bootstrap: self.bootstrap.clone(),
                inbox: Arc::clone(&inbox),
                requests: Arc::clone(&requests),
                status: Arc::clone(&status),
                log: Arc::clone(&log_queue),
                log_syncs,
                apply: Arc::clone(&apply_queue),
                snapshots: Arc::clone(&snapshot_queue),
                group_settings: settings,
                freed_history: FreedHistory::default(),
                engines: Arc::downgrade(&self.engines),
                stop_signal: stop_signal.clone(),
                in_flight: Arc::new(Semaphore::new(REQUESTS_IN_FLIGHT_MAX)),
                request_timeout: self.config.request_timeout,
                quota_bytes: self.config.quota_bytes,
                transport: self.transport.clone(),
                streams: Streams::over(self.transport.clone()),
                transactions: Transactions::default(),
                realms,
                neighbours: Neighbours::default(),
                broadcasts: Broadcasts::default(),
                relay_policy: self.config.relay_policy,
                events: EventLog::default(),
                key_spaces: LocalKeySpaces::new(self.config.key_space_listen_hosts.clone()),
                serving: watch::Sender::new(0),
            }),
        };
        let inputs = ThreadInputs {
            inbox: Arc::clone(&inbox),
            log: log_queue,
            apply: apply_queue,
            snapshots: snapshot_queue,
            flush,
            requests,
        };
        let mut threads = Threads::new(self.store, stop_signal.clone(), inputs);
        threads.spawn("log", move || log_thread.run())?;
        threads.spawn("apply", move || apply_thread.run())?;
        threads.spawn("snapshot", move || snapshot_thread.run())?;
        threads.spawn("flush", move || flush_thread.run())?;
        threads.add(self.core_thread.begin(core, self.store, stop_signal.clone()));
        self.admission.start_delivery(inbox, status);
        stop_signal.spawn("intents", handle.clone().resolve_met_intents(intents_to_resolve));
        Ok(Node::new(handle, self.transport, threads, self.lock, self.identity, &self.config))
    }
}
