//! Serves the clients of a node that has started, until it stops.

use crate::advertised::kafka_listeners;
use crate::apply::Applying;
use crate::builtin_ca::{self, Certificates};
use crate::compute::ComputeEngine;
use crate::exit::Failed;
use crate::follow_settings::Follower;
use crate::key_spaces::{KeySpaceOptions, LeftOpen, serve_key_spaces};
use crate::logins::{log_state, revoke_after_deletions};
use crate::notify::{notify_ready, print_state};
use crate::open_ports::{check_client_ports, guard_client_ports, needs_logins};
use crate::plan::Plan;
use crate::protocols::table_protection::protection;
use crate::restart::Restart;
use crate::root_password::RootPassword;
use crate::root_reset::serve_resets;
use crate::services::NodeParts;
use crate::{client_port, follow_settings, root_password, sagas, setting_rules};
use futures::future::{BoxFuture, OptionFuture};
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, AccessControl, Backend, Context, Failure};
use synod_admin_server::{Monitor, NodeFacts, ProtocolPorts, Restarter};
use synod_backup_server::ScheduledBackups;
use synod_cli::signals::StopRequests;
use synod_commit_server::Participants;
use synod_compute_service::JobsMonitor;
use synod_consensus::GroupId;
use synod_declaration::Declaration;
use synod_files_server::Files;
use synod_frontend::{
    ClientPort, DescriptorLimit, Frontend, Metrics, NamesNeedLogin, Opened, Origins, Site,
};
use synod_kafka_server::StreamsOptions;
use synod_node::{NodeHandle, StopReason};
use synod_saga_server::SagasOptions;
use synod_service::RunningServices;
use synod_tls::ServerTls;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tonic::service::Routes;
use tracing::{info, warn};

/// Interval between the reads that test whether the node serves. Without a leader, a read fails at
/// once.
const READY_RETRY_DELAY: Duration = Duration::from_millis(20);

/// How long a node that stops may take to hand over its leadership. That takes milliseconds, and an election timeout more for each
/// successor that fails.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(3);

/// The same after the clients have left, for groups that the node has begun to lead since. With the 5 s for open requests, a stop
/// stays below the 10 s after which Docker kills.
const LAST_HAND_OVER_TIMEOUT: Duration = Duration::from_secs(1);

/// What the cluster's client port serves beside gRPC and etcd's pages: the APIs of services, and the console.
const SITE: Site = Site(|frontend, calls, others| {
    RunningServices::add_pages(&frontend, synod_console::SITE.0(frontend.clone(), calls, others))
});

/// The servers of a node's ports. One that ends stops the node.
type Servers = JoinSet<Result<(), String>>;

/// The ports for clients, and what they need.
pub(crate) struct ClientPorts {
    /// For etcd's API and Synod's own.
    pub(crate) api: Vec<ClientPort>,
    pub(crate) metrics: Vec<ClientPort>,
    /// The protocols with ports of their own.
    pub(crate) protocols: Vec<Opened>,
    /// Their URLs, for clients that ask.
    pub(crate) advertised: ProtocolPorts,
    pub(crate) certificates: Option<Certificates>,
    pub(crate) tls: Option<ServerTls>,
    /// The same for ports that ask for no client certificate.
    pub(crate) anonymous_tls: Option<ServerTls>,
    pub(crate) descriptors: DescriptorLimit,
    /// The counters of all of them.
    pub(crate) counters: Metrics,
    /// What a diagnosis needs to know.
    pub(crate) facts: NodeFacts,
    pub(crate) sagas: SagasOptions,
    /// If it is set, the cluster's own clients wait until it has an administrator.
    pub(crate) root_password: Option<RootPassword>,
    /// If it is set, they also wait until it is applied.
    pub(crate) declaration: Option<Declaration>,
    /// For the line that tells that the node is ready.
    pub(crate) client_urls: Vec<String>,
    pub(crate) peer_urls: Vec<String>,
}

/// What clients reach through the ports.
pub(crate) struct Services<'a> {
    pub(crate) access_control: AccessControl,
    pub(crate) compute: &'a ComputeEngine,
    pub(crate) files: Files,
    pub(crate) tables: synod_table_server::Tables,
}

/// Serves clients until the node fails or is asked to stop. An error means that it refuses to serve.
pub(crate) async fn serve_clients(
    plan: &Plan,
    node: &NodeHandle,
    Services { access_control, compute, files, tables }: Services<'_>,
    ports: ClientPorts,
    requests: &mut StopRequests,
) -> Result<StopReason, Failed> {
    let (closer, closing) = watch::channel(false);
    let mut servers = Servers::new();
    // They end with this function, so that open requests and probes are served while the node stops.
    let (_open, never_closing) = watch::channel(false);
    let mut probes = Servers::new();
    let mut tasks = JoinSet::new();
    if let Some(tls) = ports.tls.clone() {
        tasks.spawn(tls.watch_files("clients"));
    }
    if let Some(tls) = ports.anonymous_tls {
        tasks.spawn(tls.watch_files("clients without certificates"));
    }
    let audit = access_control.audit().clone();
    let metrics = ports.counters;
    let key_spaces =
        KeySpaceOptions::new(plan, ports.tls, audit.clone(), ports.descriptors, metrics.clone());
    let key_space_ports = serve_key_spaces(node.clone(), key_spaces, closing.clone());
    tasks.spawn(serve_resets(node.clone(), plan.data_directory.clone(), audit));
    let origins = plan.settings.follow(|it| Origins::of(&it.cors));
    let mut frontend =
        Frontend { origins, metrics, ..Frontend::new(access_control, closing.into()) };
    compute.install(&mut frontend);
    let meta = frontend.as_node().in_group(GroupId::META);
    tasks.spawn(crate::kept_settings::store(
        node.clone(),
        meta.clone(),
        plan.data_directory.clone(),
    ));
    tasks.spawn(Follower::new(plan, node, &meta).run());
    if let Some(renewing) =
        ports.certificates.and_then(|it| it.install(&mut frontend, files.master_keys()))
    {
        tasks.spawn(renewing);
    }
    tasks.spawn(sagas::watch_files(ports.sagas.clone()));
    let (kafka_addresses, kafka_positions) = kafka_listeners(plan, &ports.advertised);
    frontend.extensions.insert(kafka_positions);
    let parts = NodeParts {
        node: node.clone(),
        files,
        tables,
        sagas: ports.sagas,
        streams: plan.settings.follow(|it| StreamsOptions {
            num_partitions: it.kafka_num_partitions,
            auto_create_topics: it.kafka_auto_create_topics,
            transaction_timeout_ms_max: it.kafka_transaction_max_timeout,
        }),
        kafka_addresses,
    };
    let mut services = Vec::new();
    let mut participants = Participants::default();
    for entry in &plan.services {
        let started = (entry.start)(&parts, &mut frontend);
        services.push(started.running);
        participants.0.extend(started.participant);
    }
    frontend.extensions.insert(participants);
    frontend.extensions.insert(plan.settings.follow(|it| it.commit_id_lifetime));
    tasks.spawn(synod_commit_server::expire_ids(frontend.as_node()));
    let backups = ScheduledBackups::new(&frontend.access_control, parts.files.clone());
    frontend.extensions.insert(protection(&plan.settings, &backups));
    services.push(backups);
    services.push(Arc::new(LeftOpen(node.clone())));
    tasks.spawn(revoke_after_deletions(node.clone(), parts.files.clone(), &frontend));
    services.push(Arc::new(JobsMonitor::new(compute.add_services(Routes::default()))));
    for task in RunningServices::install(&mut frontend, services) {
        tasks.spawn(task);
    }
    let pages = synod_etcd_server::pages(frontend.clone());
    let files = parts.files;
    let chunk_layout = move || files.layout().map_err(|error| Failure::Fatal(error.to_string()));
    let monitor = Monitor::new(pages, Arc::new(node.clone()), Box::new(chunk_layout), ports.facts);
    tasks.spawn(monitor.clone().serve_peers());
    frontend.extensions.insert(monitor);
    frontend.extensions.insert(ports.advertised);
    frontend.extensions.insert(SITE);
    frontend.extensions.insert(setting_rules::rules());
    frontend.extensions.insert(restarter(plan, meta));
    let mut applying = Applying::new(ports.declaration, &frontend);
    for port in ports.metrics {
        let mut frontend = Frontend { closing: never_closing.clone().into(), ..frontend.clone() };
        if needs_logins(plan) {
            frontend.extensions.insert(NamesNeedLogin);
        }
        probes.spawn(never_fails(synod_etcd_server::pages(frontend).serve(port)));
    }
    let prepared = async {
        let (cost, audit) = (plan.logins.hash_cost.get(), frontend.access_control.audit());
        builtin_ca::secure(plan, node, audit).await?;
        if let Some(password) = ports.root_password {
            root_password::secure(node, &password, cost, audit).await?;
            tasks.spawn(root_password::warn_if_unused(node.clone(), password));
        }
        applying.before_clients(plan.clients_wait_max).await?;
        check_client_ports(plan, node).await
    };
    let early_end = tokio::select! {
        biased;
        reason = next_stop(node, requests, &mut servers, &mut probes) => Some(reason),
        prepared = prepared => prepared.map(|()| None)?,
    };
    let reason = match early_end {
        Some(reason) => reason,
        None => {
            tasks.spawn(log_state(node.clone()));
            servers.spawn(key_space_ports);
            for port in ports.api {
                let extend = |routes| compute.add_services(routes);
                let (frontend, limits) = (frontend.clone(), plan.limits.clone());
                servers.spawn(never_fails(client_port::serve_with(port, frontend, limits, extend)));
            }
            for serve in ports.protocols {
                let served = serve(frontend.clone());
                servers.spawn(async { served.await.map_err(|failure| failure.to_string()) });
            }
            let announcing = async {
                applying.finish().await?;
                if plan.has_own_process() {
                    announce_ready(node.clone(), ports.client_urls, ports.peer_urls).await;
                }
                Ok(())
            };
            tokio::select! {
                Err(failed) = announcing => return Err(failed),
                failed = guard_client_ports(plan, node) => return Err(failed),
                reason = next_stop(node, requests, &mut servers, &mut probes) => {
                    plan.restart.iter().for_each(Restart::cancel);
                    reason
                }
                Some(()) = OptionFuture::from(plan.restart.as_ref().map(Restart::requested)) => {
                    info!("restarting, as an administrator has asked");
                    StopReason::Requested
                }
            }
        }
    };
    if reason != StopReason::Requested {
        // They need a node that works.
        tasks.abort_all();
    }
    tokio::select! {
        () = wind_down(node, &reason, &closer, &mut servers) => {}
        () = requests.next_signal() => {
            warn!("second signal: not waiting for clients any longer");
            plan.restart.iter().for_each(Restart::cancel);
        }
    }
    Ok(reason)
}

/// Carries out the request for a restart.
fn restarter(plan: &Plan, meta: Access) -> Restarter {
    let has_fixed_ports =
        plan.listen_client.iter().chain(&plan.listen_peer).all(|url| url.port != 0);
    let restart = plan.restart.clone().filter(|_| has_fixed_ports);
    let directory = plan.data_directory.clone();
    let requested = restart.clone();
    let ports = crate::bound::port_numbers(plan);
    let check = move || -> BoxFuture<'static, _> {
        let (restart, meta, directory) = (restart.clone(), meta.clone(), directory.clone());
        let ports = ports.clone();
        Box::pin(async move {
            let restart = restart.ok_or("it listens on port 0, so it would get other addresses")?;
            // A setting may have changed a moment ago.
            follow_settings::save(&meta, &directory).await?;
            restart.check(&ports).await
        })
    };
    let begin = move || requested.iter().for_each(Restart::request);
    Restarter { check: Arc::new(check), begin: Arc::new(begin) }
}

/// Hands over the leadership before the ports close, so that clients that lose their connection find the new leaders at once.
async fn wind_down(
    node: &NodeHandle,
    reason: &StopReason,
    closer: &watch::Sender<bool>,
    servers: &mut Servers,
) {
    let is_requested = *reason == StopReason::Requested;
    if is_requested {
        info!("stopping: handing over the leadership");
        node.hand_over_leadership(HAND_OVER_TIMEOUT).await;
        info!("stopping: closing client connections");
    }
    closer.send_replace(true);
    while servers.join_next().await.is_some() {}
    if is_requested {
        node.hand_over_leadership(LAST_HAND_OVER_TIMEOUT).await;
    }
}

async fn never_fails(server: impl Future<Output = ()>) -> Result<(), String> {
    server.await;
    Ok(())
}

/// Waits until the node fails, is asked to stop, or loses a listener.
async fn next_stop(
    node: &NodeHandle,
    requests: &mut StopRequests,
    servers: &mut Servers,
    probes: &mut Servers,
) -> StopReason {
    tokio::select! {
        reason = node.stopped() => reason,
        () = requests.next() => StopReason::Requested,
        Some(ended) = servers.join_next() => server_ended(ended),
        Some(ended) = probes.join_next() => server_ended(ended),
    }
}

/// Why a client listener ended, which none does by itself.
fn server_ended(ended: Result<Result<(), String>, tokio::task::JoinError>) -> StopReason {
    match ended {
        Ok(Err(error)) => StopReason::State(error),
        // It also ends if the task that accepts its TLS connections panicked.
        Ok(Ok(())) | Err(_) => StopReason::Panicked("client listener"),
    }
}

/// Prints the `ready` line and notifies systemd after the first linearizable read.
async fn announce_ready(node: NodeHandle, client: Vec<String>, peer: Vec<String>) {
    while node.linearize(&Context::new(GroupId::DEFAULT)).await.is_err() {
        if node.stop_reason().is_some() {
            return;
        }
        tokio::time::sleep(READY_RETRY_DELAY).await;
    }
    print_state("ready", &client, &peer);
    notify_ready();
}
