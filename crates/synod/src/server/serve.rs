//! Starts a node and its client listeners, and stops them.

use super::audit;
use super::key_spaces::{KeySpaceOptions, serve_key_spaces};
use super::listen::listen;
use super::logins::log_state;
use super::notify::notify_ready;
use super::open_files::OpenFiles;
use super::plan::Plan;
use super::port_tls::PortTls;
use super::root_password::{self, RootPassword};
use super::root_reset::serve_resets;
use super::signals::StopRequests;
use super::url::{HostPort, Scheme};
use super::zookeeper::ZookeeperPorts;
use crate::compute::{ComputeEngine, ComputeServices};
use crate::exit::Exit;
use std::io::{self, Write};
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use synod_backend::{AccessControl, Backend, Context};
use synod_consensus::{GroupId, Protocol};
use synod_etcd::{ClientPort, DescriptorLimit, HttpOptions, Limits, Origins};
use synod_node::identity::{IDENTITY_FILE, IdentityFile};
use synod_node::{JoinTarget, Node, NodeConfig, NodeHandle, StopReason};
use synod_storage::RealDisk;
use synod_tls::ServerTls;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{info, warn};

/// Interval between the reads that test whether the node serves. Without a leader, a read fails at
/// once.
const READY_RETRY_DELAY: Duration = Duration::from_millis(20);

/// The error that ended a node, with its exit code.
#[derive(Debug)]
pub(super) struct Failed {
    pub(super) exit: Exit,
    pub(super) text: String,
}

/// Runs a node until it is asked to stop or fails.
pub(super) async fn serve(plan: Plan) -> Result<(), Failed> {
    let mut requests = StopRequests::listen(plan.exit_with_stdin)
        .map_err(|error| Failed { exit: Exit::Other, text: format!("signals: {error}") })?;
    let root_password = match plan.root_password_file.as_deref().map(root_password::read) {
        // Once the node has data, it may not need the file any more.
        Some(Err(text)) if !plan.data_directory.join(IDENTITY_FILE).exists() => {
            return Err(Failed { exit: Exit::CannotStart, text });
        }
        password => password,
    };
    let files = OpenFiles::raise_limit();
    let files = files.map_err(|text| Failed { exit: Exit::CannotStart, text })?;
    let client = Bound::bind_all("listen-client-urls", &plan.listen_client)?;
    let peer = Bound::bind_all("listen-peer-urls", &plan.listen_peer)?;
    let http = Bound::bind_all("listen-client-http-urls", &plan.listen_client_http)?;
    let metrics = Bound::bind_all("listen-metrics-urls", &plan.listen_metrics)?;
    let zookeeper = Bound::bind_all("listen-zookeeper-urls", &plan.listen_zookeeper)?;
    print_state("listening", &client.urls, &peer.urls);
    let tls = PortTls::load(&plan)?;
    let zookeeper = ZookeeperPorts::open(zookeeper.listeners, &plan, &tls, files.of_clients())
        .map_err(|text| Failed { exit: Exit::CannotStart, text })?;
    let mut config = node_config(&plan, &client.urls, &peer.urls)?;
    config.peer_tls = tls.peer.clone();
    config.engine_open_files = files.of_engine();
    info!(name = %plan.name, data = %plan.data_directory.display(), consensus = %config.consensus, "starting");
    let peer_listeners = peer.listeners.into_iter().map(|(listener, _)| listener).collect();
    let starting = Node::start(config, peer_listeners);
    let node = tokio::select! {
        started = starting => started.map_err(|error| Failed {
            exit: Exit::of_start_error(&error),
            text: error.to_string(),
        })?,
        () = requests.next() => return Ok(()),
    };
    let compute = ComputeEngine::start(&plan.data_directory, &node.handle())
        .map_err(|text| Failed { exit: Exit::CannotStart, text })?;
    let ports = ClientPorts {
        compute: &compute,
        listeners: client.listeners.into_iter().chain(http.listeners).collect(),
        metrics: metrics.listeners,
        zookeeper,
        tls: &tls,
        descriptors: files.of_clients(),
        root_password,
    };
    let ended = serve_clients(&plan, &node, ports, &peer.urls, &client.urls, &mut requests).await;
    compute.stop().await;
    node.stop().await;
    match ended? {
        StopReason::Requested => {
            info!("stopped");
            Ok(())
        }
        reason => Err(Failed { exit: Exit::of_stop(&reason), text: reason.to_string() }),
    }
}

/// Listening sockets, and their URLs with the ports that were bound.
struct Bound {
    /// One for each address of a URL's host.
    listeners: Vec<(TcpListener, Scheme)>,
    urls: Vec<String>,
}

impl Bound {
    fn bind_all(flag: &str, urls: &[HostPort]) -> Result<Self, Failed> {
        let mut bound = Self { listeners: Vec::new(), urls: Vec::new() };
        for url in urls {
            let (listeners, port) = listen(&url.host, url.port).map_err(|error| Failed {
                exit: Exit::CannotStart,
                text: bind_error(flag, url, &error),
            })?;
            let with_scheme = |listener| (listener, url.scheme);
            bound.listeners.extend(listeners.into_iter().map(with_scheme));
            bound.urls.push(url.with_port(port).to_string());
        }
        Ok(bound)
    }
}

fn bind_error(flag: &str, address: &HostPort, error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::AddrInUse {
        let port = address.port;
        format!(
            "port {port} is taken ({address}): stop what uses it, or choose another with --{flag}"
        )
    } else {
        format!("cannot listen on {address}: {error}; choose another address with --{flag}")
    }
}

fn node_config(plan: &Plan, client: &[String], peer: &[String]) -> Result<NodeConfig, Failed> {
    let or_else = |given: &[String], bound: &[String]| {
        if given.is_empty() { bound.to_vec() } else { given.to_vec() }
    };
    let peer_urls = or_else(&plan.advertise_peer, peer);
    let mut initial_cluster = plan.initial_cluster.clone();
    if initial_cluster.is_empty() {
        initial_cluster.insert(plan.name.clone(), peer_urls[0].clone());
    }
    let defaults = NodeConfig::new(&plan.name, &plan.data_directory);
    Ok(NodeConfig {
        consensus: consensus_of(plan)?,
        initial_cluster,
        may_bootstrap: plan.may_bootstrap,
        auto_upgrade: plan.auto_upgrade,
        join: join_target(plan)?,
        force_new_cluster: plan.force_new_cluster,
        cluster_token: plan.cluster_token.clone(),
        peer_urls,
        client_urls: or_else(&plan.advertise_client, client),
        key_space_host: plan.key_space_host.clone(),
        key_space_listen_hosts: plan.listen_key_spaces.iter().map(|it| it.host.clone()).collect(),
        place: plan.place.clone(),
        repair_after: plan.repair_after,
        relay_policy: plan.relay_policy,
        quota_bytes: plan.quota_bytes,
        auto_compaction: plan.auto_compaction,
        journal: plan.journal.clone(),
        release: synod_etcd::published_release(env!("CARGO_PKG_VERSION")),
        election_timeout: plan.timing.election_timeout,
        heartbeat_interval: plan.timing.heartbeat_interval,
        request_timeout: defaults.request_timeout.max(plan.timing.leader_wait()),
        ..defaults
    })
}

/// Reads the join token. A node that is a member does not need it any more, so it may be gone.
fn join_target(plan: &Plan) -> Result<Option<JoinTarget>, Failed> {
    let Some(address) = &plan.join else { return Ok(None) };
    let read = |file: &PathBuf| match synod_text::read_secret(file) {
        Ok(text) => Ok(Some(text.trim().to_owned())),
        Err(_) if plan.data_directory.join(IDENTITY_FILE).exists() => Ok(None),
        Err(error) => Err(Failed {
            exit: Exit::CannotStart,
            text: format!("--token-file: cannot read {}: {error}", file.display()),
        }),
    };
    let token = plan.token_file.as_ref().map(read).transpose()?.flatten();
    Ok(Some(JoinTarget { addresses: vec![address.clone()], token }))
}

/// Returns the protocol of the flag, else that of the data directory, else the default.
fn consensus_of(plan: &Plan) -> Result<Protocol, Failed> {
    if let Some(protocol) = plan.consensus {
        return Ok(protocol);
    }
    if !plan.data_directory.is_dir() {
        return Ok(Protocol::default());
    }
    let directory = plan.data_directory.display();
    let failed = |exit, error: &dyn std::fmt::Display| Failed {
        exit,
        text: format!("the data directory {directory}: {error}"),
    };
    let disk =
        RealDisk::open(&plan.data_directory).map_err(|error| failed(Exit::CannotStart, &error))?;
    let identity = IdentityFile::peek(&disk).map_err(|error| failed(Exit::Data, &error))?;
    Ok(identity.map_or(Protocol::default(), |identity| identity.consensus))
}

/// What the client listeners need.
struct ClientPorts<'a> {
    compute: &'a ComputeEngine,
    listeners: Vec<(TcpListener, Scheme)>,
    tls: &'a PortTls,
    metrics: Vec<(TcpListener, Scheme)>,
    zookeeper: Option<ZookeeperPorts>,
    descriptors: DescriptorLimit,
    /// If it is set, the cluster's own clients wait until it has an administrator.
    root_password: Option<RootPassword>,
}

/// Serves clients until the node fails or is asked to stop. An error means that it refuses to serve.
async fn serve_clients(
    plan: &Plan,
    node: &Node,
    ports: ClientPorts<'_>,
    peer_urls: &[String],
    client_urls: &[String],
    requests: &mut StopRequests,
) -> Result<StopReason, Failed> {
    let (closer, closing) = watch::channel(false);
    let mut servers = JoinSet::new();
    // They end with this function.
    let mut tasks = JoinSet::new();
    if let Some(tls) = ports.tls.client.clone() {
        tasks.spawn(tls.watch_files("clients"));
    }
    let audit = audit::open(&plan.data_directory);
    let key_spaces = KeySpaceOptions {
        addresses: plan.listen_key_spaces.clone(),
        tls: ports.tls.client.clone(),
        limits: plan.limits.clone(),
        logins: plan.logins.clone(),
        cors: plan.cors.clone(),
        audit: audit.clone(),
        descriptors: ports.descriptors,
    };
    servers.spawn(serve_key_spaces(node.handle(), key_spaces, closing.clone()));
    tasks.spawn(serve_resets(node.handle(), plan.data_directory.clone(), audit.clone()));
    let access_control = AccessControl::new(Arc::new(node.handle()), plan.logins.clone(), audit);
    let limits = plan.limits.clone();
    let http = HttpOptions { origins: Origins::of(&plan.cors), ..HttpOptions::default() };
    let options = || ServerOptions {
        limits: limits.clone(),
        http: http.clone(),
        closing: closing.clone(),
        descriptors: ports.descriptors,
    };
    for (listener, scheme) in ports.metrics {
        let tls = ports.tls.of_clients(scheme);
        servers.spawn(serve_pages((listener, tls), access_control.clone(), options()));
    }
    let handle = node.handle();
    let secured = async {
        let Some(password) = ports.root_password else { return Ok(()) };
        let (cost, audit) = (plan.logins.hash_cost, access_control.audit());
        root_password::secure(&handle, &password, cost, audit).await?;
        tasks.spawn(root_password::warn_if_unused(node.handle(), password));
        Ok(())
    };
    let early_end = tokio::select! {
        biased;
        reason = next_stop(&handle, requests, &mut servers) => Some(reason),
        secured = secured => secured.map(|()| None)?,
    };
    let reason = match early_end {
        Some(reason) => reason,
        None => {
            log_state(&handle);
            for (listener, scheme) in ports.listeners {
                let (tls, compute) = (ports.tls.of_clients(scheme), ports.compute.services());
                servers.spawn(serve_api(
                    (listener, tls),
                    access_control.clone(),
                    options(),
                    compute,
                ));
            }
            if let Some(zookeeper) = ports.zookeeper {
                servers.spawn(zookeeper.serve(access_control.clone(), closing.clone()));
            }
            tasks.spawn(announce_ready(node.handle(), client_urls.to_vec(), peer_urls.to_vec()));
            next_stop(&handle, requests, &mut servers).await
        }
    };
    drop(tasks);
    if reason == StopReason::Requested {
        info!("stopping: closing client connections");
    }
    closer.send_replace(true);
    tokio::select! {
        () = drain(&mut servers) => {}
        () = requests.next_signal() => warn!("second signal: not waiting for clients any longer"),
    }
    Ok(reason)
}

/// Waits until the node fails, is asked to stop, or loses a listener.
async fn next_stop(
    node: &NodeHandle,
    requests: &mut StopRequests,
    servers: &mut JoinSet<Result<(), String>>,
) -> StopReason {
    tokio::select! {
        reason = node.stopped() => reason,
        () = requests.next() => StopReason::Requested,
        Some(ended) = servers.join_next() => server_ended(ended),
    }
}

/// Settings that all client listeners share.
struct ServerOptions {
    limits: Limits,
    http: HttpOptions,
    closing: watch::Receiver<bool>,
    descriptors: DescriptorLimit,
}

async fn serve_api(
    (listener, tls): (TcpListener, Option<ServerTls>),
    access_control: AccessControl,
    options: ServerOptions,
    compute: ComputeServices,
) -> Result<(), String> {
    let listener = to_tokio(listener)?;
    let (limits, http, shutdown) =
        (options.limits, options.http, wait_until_closing(options.closing));
    let extend = |routes| compute.add_to(routes);
    let port = ClientPort::new(listener, tls).with_descriptors(options.descriptors);
    synod_etcd::serve_with(port, access_control, limits, http, extend, shutdown).await;
    Ok(())
}

async fn serve_pages(
    (listener, tls): (TcpListener, Option<ServerTls>),
    access_control: AccessControl,
    options: ServerOptions,
) -> Result<(), String> {
    let listener = to_tokio(listener)?;
    let shutdown = wait_until_closing(options.closing);
    let port = ClientPort::new(listener, tls);
    let port = port.with_descriptors(options.descriptors.for_monitoring());
    synod_etcd::serve_pages(port, access_control, options.limits, options.http, shutdown).await;
    Ok(())
}

pub(super) fn to_tokio(listener: TcpListener) -> Result<tokio::net::TcpListener, String> {
    listener.set_nonblocking(true).map_err(|error| error.to_string())?;
    tokio::net::TcpListener::from_std(listener).map_err(|error| error.to_string())
}

/// Waits for the signal to close, or until its sender is dropped.
pub(super) async fn wait_until_closing(mut closing: watch::Receiver<bool>) {
    let _ = closing.wait_for(|closing| *closing).await;
}

/// Why a client listener ended, which none does by itself.
fn server_ended(ended: Result<Result<(), String>, tokio::task::JoinError>) -> StopReason {
    match ended {
        Ok(Err(error)) => StopReason::State(error),
        // It also ends if the task that accepts its TLS connections panicked.
        Ok(Ok(())) | Err(_) => StopReason::Panicked("client listener"),
    }
}

async fn drain(servers: &mut JoinSet<Result<(), String>>) {
    while servers.join_next().await.is_some() {}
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

/// Prints a line for the parent process. Errors are ignored, because stdout may be closed.
fn print_state(what: &str, client: &[String], peer: &[String]) {
    let mut out = io::stdout();
    let line = format!("{what} client={} peer={}\n", client.join(","), peer.join(","));
    let _ = out.write_all(line.as_bytes()).and_then(|()| out.flush());
}
