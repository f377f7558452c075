//! Serves each key space of a team on a port of its own, as long as the key space exists. If other members store it, its
//! clients are passed on to them.

mod left_open;

pub(crate) use left_open::LeftOpen;

use crate::bound::to_tokio;
use crate::client_port;
use crate::listen::listen;
use crate::plan::Plan;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use synod_access::{AccessControl, Audit, Backend, Context, Live, LoginOptions};
use synod_cli::url::{HostPort, Scheme};
use synod_consensus::{GroupId, StoreId};
use synod_frontend::{
    ClientPort, DescriptorLimit, Frontend, Metrics, Origins, RelayedClient, TrustedProxies,
};
use synod_node::{Introduction, KeySpacePort, KeySpaceRelay, NodeHandle};
use synod_service::Limits;
use synod_tls::{ServerTls, Stream};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use tracing::{info, warn};

/// How often a port that is taken is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// So many clients of other nodes wait for the server of their key space, which accepts them at once.
const RELAYED_WAITING_MAX: usize = 64;

/// What all ports of key spaces have in common.
pub(crate) struct KeySpaceOptions {
    /// Where to listen; only scheme and host count.
    addresses: Vec<HostPort>,
    /// For `https` addresses.
    tls: Option<ServerTls>,
    limits: Live<Limits>,
    logins: LoginOptions,
    origins: Live<Origins>,
    audit: Audit,
    descriptors: DescriptorLimit,
    proxies: TrustedProxies,
    /// Those of the default key space.
    metrics: Metrics,
}

impl KeySpaceOptions {
    pub(crate) fn new(
        plan: &Plan,
        tls: Option<ServerTls>,
        audit: Audit,
        descriptors: DescriptorLimit,
        metrics: Metrics,
    ) -> Self {
        Self {
            addresses: plan.listen_key_spaces.clone(),
            tls,
            limits: plan.limits.clone(),
            logins: plan.logins.clone(),
            origins: plan.settings.follow(|it| Origins::of(&it.cors)),
            audit,
            descriptors,
            proxies: plan.trusted_proxies.clone(),
            metrics,
        }
    }

    fn port(&self, listener: TcpListener, tls: Option<ServerTls>) -> ClientPort {
        let port = ClientPort::new(listener, tls).with_descriptors(self.descriptors);
        port.with_proxies(self.proxies.clone())
    }
}

/// The open port of a key space, on each address.
type Listeners = Vec<(std::net::TcpListener, Option<ServerTls>)>;

/// What this node has to do for a key space.
enum Task {
    Serve(KeySpacePort),
    /// Other members store it.
    Relay(KeySpaceRelay),
}

/// A key space whose port is open.
struct Open {
    name: String,
    /// The other members that store it, if this one does not serve it. There may be none.
    hosts: Option<BTreeSet<StoreId>>,
    /// The port stays open when another task takes over.
    listeners: Listeners,
    /// Takes clients that other nodes pass on.
    relayed: mpsc::Sender<RelayedClient>,
    /// Ends the servers when it is dropped.
    _closer: watch::Sender<bool>,
}

struct Ports {
    node: NodeHandle,
    options: KeySpaceOptions,
    open: BTreeMap<GroupId, Open>,
    servers: JoinSet<()>,
    /// The last problem with each port, so that it is reported once.
    problems: BTreeMap<GroupId, String>,
}

/// Runs until the node closes, and then until the last client is gone.
pub(crate) async fn serve_key_spaces(
    node: NodeHandle,
    options: KeySpaceOptions,
    mut closing: watch::Receiver<bool>,
) -> Result<(), String> {
    let (mut changed, mut relayed) = (node.key_spaces_changed(), node.relayed_clients());
    // The key spaces that exist already get their ports without waiting for a change.
    changed.mark_changed();
    let (open, servers, problems) = (BTreeMap::new(), JoinSet::new(), BTreeMap::new());
    let mut ports = Ports { node, options, open, servers, problems };
    let mut retry = interval(RETRY_INTERVAL);
    retry.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !*closing.borrow() {
        tokio::select! {
            Some((introduction, stream)) = relayed.recv() => ports.pass_on(introduction, stream),
            Some(_) = ports.servers.join_next() => {}
            _ = changed.changed() => ports.update()?,
            _ = retry.tick(), if !ports.problems.is_empty() => ports.update()?,
            _ = closing.changed() => {}
        }
    }
    ports.open.clear();
    while ports.servers.join_next().await.is_some() {}
    Ok(())
}

impl Task {
    fn place(&self) -> (GroupId, &str, u16) {
        match self {
            Self::Serve(port) => (port.group(), port.name(), port.port()),
            Self::Relay(relay) => (relay.group(), relay.name(), relay.port()),
        }
    }

    fn hosts(&self) -> Option<BTreeSet<StoreId>> {
        match self {
            Self::Serve(_) => None,
            Self::Relay(relay) => Some(relay.hosts().clone()),
        }
    }
}

impl Ports {
    /// Opens and closes ports, as group 0 asks for it.
    fn update(&mut self) -> Result<(), String> {
        let here = self.node.key_spaces_to_serve().map_err(|failure| failure.to_string())?;
        let elsewhere = self.node.key_spaces_to_relay().map_err(|failure| failure.to_string())?;
        let tasks = here.into_iter().map(Task::Serve).chain(elsewhere.into_iter().map(Task::Relay));
        let tasks: BTreeMap<GroupId, Task> = tasks.map(|task| (task.place().0, task)).collect();
        self.problems.retain(|group, _| tasks.contains_key(group));
        self.open.retain(|group, open| {
            let stays = tasks.contains_key(group);
            if !stays {
                info!(key_space = %open.name, "the port of a key space closes");
            }
            stays
        });
        for (group, task) in tasks {
            if self.open.get(&group).is_some_and(|open| open.hosts == task.hosts()) {
                continue;
            }
            let (_, name, port) = task.place();
            let name = name.to_owned();
            // Dropping what was there before ends its servers, but not the port.
            let listeners = match self.open.remove(&group) {
                Some(open) => Ok(open.listeners),
                None => self.listen(port),
            };
            match listeners.and_then(|listeners| self.begin(task, listeners)) {
                Ok(open) => {
                    info!(key_space = %name, port, "the port of a key space opens");
                    self.problems.remove(&group);
                    self.open.insert(group, open);
                }
                Err(problem) => {
                    if self.problems.insert(group, problem.clone()).as_ref() != Some(&problem) {
                        warn!(key_space = %name, port, "this node cannot serve a key space: {problem}");
                    }
                }
            }
        }
        self.node.set_port_problems(self.problems.clone());
        Ok(())
    }

    /// Passes a client of another node to the server of its key space. If there is none any more, the connection ends.
    fn pass_on(&self, introduction: Introduction, stream: Stream) {
        let Introduction { group, address, certified_name } = introduction;
        if let Some(open) = self.open.get(&group) {
            let availability = &self.node.environment().availability;
            let dismissed = Box::pin(availability.until_left_behind(group));
            let _ =
                open.relayed.try_send(RelayedClient { stream, address, certified_name, dismissed });
        }
    }

    /// Listens on the port of a key space.
    fn listen(&self, port: u16) -> Result<Listeners, String> {
        let mut listeners = Vec::new();
        for address in &self.options.addresses {
            let (bound, _) = listen(&address.host, port).map_err(|error| {
                format!("cannot listen on {}: {error}", address.with_port(port))
            })?;
            let tls = self.options.tls.clone().filter(|_| address.scheme == Scheme::Https);
            for listener in bound {
                listeners.push((listener, tls.clone()));
            }
        }
        Ok(listeners)
    }

    /// Begins to serve or to relay a key space.
    fn begin(&mut self, task: Task, listeners: Listeners) -> Result<Open, String> {
        let own = listeners.iter().map(|(listener, tls)| {
            let listener = listener.try_clone().map_err(|error| error.to_string())?;
            Ok((to_tokio(listener)?, tls.clone()))
        });
        let own = own.collect::<Result<Vec<_>, String>>()?;
        let (name, hosts) = (task.place().1.to_owned(), task.hosts());
        let (closer, closing) = watch::channel(false);
        let (relayed, clients) = mpsc::channel(RELAYED_WAITING_MAX);
        match task {
            Task::Serve(port) => self.serve(port, own, clients, &closing),
            // The only host is this node, which has just started. Clients wait in the port's backlog until it serves.
            Task::Relay(relay) if relay.hosts().is_empty() => {}
            Task::Relay(relay) => {
                for (listener, tls) in own {
                    let port = self.options.port(listener, tls);
                    let relay = relay.clone();
                    let connect = move |address, certified_name| {
                        let relay = relay.clone();
                        async move { relay.connect(address, certified_name).await }
                    };
                    self.servers.spawn(synod_frontend::relay(
                        port,
                        connect,
                        closing.clone().into(),
                    ));
                }
            }
        }
        Ok(Open { name, hosts, listeners, relayed, _closer: closer })
    }

    fn serve(
        &mut self,
        port: KeySpacePort,
        listeners: Vec<(TcpListener, Option<ServerTls>)>,
        clients: mpsc::Receiver<RelayedClient>,
        closing: &watch::Receiver<bool>,
    ) {
        let options = &self.options;
        let (group, logins) = (port.group(), options.logins.for_key_space());
        let audit = options.audit.of_key_space(port.name());
        let metrics = options.metrics.for_key_space(port.name());
        let access_control = AccessControl::new(Arc::new(port), logins, audit);
        let mut frontend = Frontend {
            context: Context::new(group),
            metrics,
            origins: options.origins.clone(),
            ..Frontend::new(access_control, closing.clone().into())
        };
        frontend.extensions.insert(synod_console::SITE);
        let mut clients = Some(clients);
        for (listener, tls) in listeners {
            let port = options.port(listener, tls).with_memory(frontend.memory.connections.clone());
            let port =
                port.with_accounting(frontend.metrics.accounting(), synod_frontend::GRPC_PROTOCOL);
            let port = match clients.take() {
                Some(clients) => port.with_relayed(clients),
                None => port,
            };
            let (frontend, limits) = (frontend.clone(), options.limits.clone());
            self.servers.spawn(client_port::serve_with(port, frontend, limits, |routes| routes));
        }
    }
}
