//! Starts a node, step by step.
//!
//! # Invariants
//! - The data directory is locked before it is read.
//! - The incarnation and the bootstrap record are durable before a peer sees them.
//! - The groups are durable in the log before they run.
//! - Before a node votes again, it has asked the others whether its data is that of a copy.
//! - Before a restored node first serves, it has asked the listed peers whether they are restores, too.
//! - A directory with chunks of files never becomes that of a founder.

mod bootstrap;
mod members;

use crate::accounts::Realms;
use crate::bootstrap::BootstrapRecord;
use crate::calls::NodeCalls;
use crate::comparison::Disputes;
use crate::config::NodeConfig;
use crate::data::{Data, check_may_found, install};
use crate::error::{StartError, StartErrorCause};
use crate::events::EventLog;
use crate::gossip::{Broadcasts, Neighbours};
use crate::groups::{CompleteServices, KnownSlots, MemberLocator, Routes};
use crate::handle::{HandleShared, NodeHandle};
use crate::identity::Identity;
use crate::join;
use crate::key_spaces::LocalKeySpaces;
use crate::migrate::migrate;
use crate::node::Node;
use crate::peer_admission::PeerAdmission;
use crate::quarantine;
use crate::recovery;
use crate::restore::check_not_restoring;
use std::net::TcpListener;
use std::sync::Arc;
use synod_access::{ClusterClock, DataLimits, Environment};
use synod_consensus::Protocol;
use synod_group_host::{CoreThread, HostConfig, OpenHost, PeerSender, random};
use synod_transport::Transport;
use tokio::sync::watch;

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
        let directory = config.data_directory.clone();
        let failed = |cause| StartError { data_directory: directory.clone(), cause };
        check_not_restoring(&directory).map_err(failed)?;
        start_node(config, peer_listeners).await.map_err(failed)
    }
}

/// Starts a node, which joins a running cluster first if that is what its configuration means.
pub(crate) async fn start_node(
    config: NodeConfig,
    peer_listeners: Vec<TcpListener>,
) -> Result<Node, StartErrorCause> {
    if quarantine::has_stopped(&config.data_directory) {
        return Err(StartErrorCause::Quarantined(quarantine::explain(
            &config.name,
            &config.data_directory,
        )));
    }
    if config.force_new_cluster {
        recovery::continue_once(&config)?;
    }
    if config.join.is_some() && join::is_newcomer(&config)? {
        join::join(&config).await?;
    }
    if config.may_bootstrap && join::is_newcomer(&config)? {
        check_may_found(&config.data_directory)?;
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
    let others = members::other_names(&config, &admission);
    migrate(&mut data.identity, &admission, &others).await?;
    let data = recovery::complete(data, &config)?;
    let mut data = data.in_newest_form(&config)?;
    if has_voted {
        members::wait_for_answers(&admission, &config, config.election_timeout).await?;
    } else if is_new_restore {
        members::rule_out_other_restores(&admission, &config).await?;
    }
    install(&mut data.identity, &mut data.log, &mut data.groups, &record)?;
    let node = run(&config, data, record, core_thread, transport)?;
    closer.keep_open();
    Ok(node)
}

/// Starts the groups, and then the tasks that manage the cluster.
fn run(
    config: &NodeConfig,
    data: Data,
    bootstrap: BootstrapRecord,
    core_thread: CoreThread,
    transport: Transport<PeerAdmission>,
) -> Result<Node, StartErrorCause> {
    let Data { lock, identity, log, groups, engines } = data;
    let host_config = host_config(config, identity.identity(), bootstrap.consensus);
    let host = OpenHost::open(host_config, engines, groups)?;
    let quarantined =
        quarantine::marked_groups(&config.data_directory).map_err(StartErrorCause::Directory)?;
    for replica in quarantined.iter().filter_map(|group| host.status().group(*group)) {
        replica.quarantine();
    }
    let realms =
        Realms::load(&host.status().meta().reader()).map_err(StartErrorCause::Unreadable)?;
    let locator = MemberLocator {
        store: identity.identity().store,
        bootstrap: bootstrap.clone(),
        transport: transport.clone(),
    };
    let host =
        host.start(log, core_thread, PeerSender::over(transport.clone()), Box::new(locator))?;
    transport.local().start_delivery(host.handle().clone());
    let shared = HandleShared {
        host: host.handle().clone(),
        transactions: host.transactions().clone(),
        name: config.name.clone(),
        data_directory: config.data_directory.clone(),
        declared_services: config.services.clone(),
        environment: Environment {
            kind: bootstrap.kind,
            clock: ClusterClock::unconfirmed(),
            memory: config.memory.clone(),
            data_limits: host.handle().config().data_limits.clone(),
            ..Environment::default()
        },
        bootstrap,
        transport,
        calls: NodeCalls::default(),
        realms,
        neighbours: Neighbours::default(),
        broadcasts: Broadcasts::default(),
        relay_policy: config.relay_policy,
        events: EventLog::default(),
        key_spaces: LocalKeySpaces::new(config.key_space_listen_hosts.clone()),
        routes: Routes::default(),
        slots: KnownSlots::default(),
        complete_services: CompleteServices::default(),
        disputes: Disputes::default(),
        quarantined: watch::Sender::new(quarantined),
        lack_of_space: watch::Sender::new(None),
        refuses_services: watch::Sender::new(false),
        serving: watch::Sender::new(0),
    };
    Ok(Node::new(NodeHandle { shared: Arc::new(shared) }, host, lock, identity, config))
}

fn host_config(config: &NodeConfig, identity: &Identity, consensus: Protocol) -> HostConfig {
    HostConfig {
        store: identity.store,
        incarnation: identity.incarnation,
        consensus,
        election_timeout: config.election_timeout,
        heartbeat_interval: config.heartbeat_interval,
        request_timeout: config.request_timeout,
        data_limits: DataLimits::new(config.auto_compaction, config.quota_bytes),
        trailing_bytes: config.trailing_bytes,
        log_memory_bytes: config.log_memory_bytes,
        key_space: config.key_space,
        journal: config.journal.clone(),
        flush_interval: config.flush_interval,
        tuning: config.tuning,
    }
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
