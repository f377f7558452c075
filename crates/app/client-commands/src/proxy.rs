//! `synod proxy`.

use crate::proxy_reports::take_part;
use crate::service::address;
use clap::Args;
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::num::NonZero;
use std::path::PathBuf;
use std::time::Duration;
use synod_balance::Policy;
use synod_cli::Global;
use synod_cli::connection::connect;
use synod_cli::duration::parse_duration;
use synod_cli::logging::{LogLevel, set_up as set_up_log};
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::process::raise_open_files;
use synod_cli::signals::StopRequests;
use synod_client::{Client, Instance, Instances};
use synod_proxy::limits::{CONNECTIONS_MAX, SCRAPES_MAX};
use synod_proxy::{
    Check, KeySource, Mode, PathAndQuery, Proxy as Running, ServerStatus, Settings, Target,
};
use synod_tls::{Identity, ServerFiles, ServerTls, TlsError};
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::{info, warn};

/// Notes for the help of `synod proxy`.
pub(crate) const HELP: &str = "\
Forwards each request to the upstream server with the lowest expected latency. Servers that fail
(5xx, lost connections) or are slow are ejected for a while. A request that a server may have seen
is retried only if it is idempotent and has no body: GET, HEAD, OPTIONS, TRACE, PUT and DELETE.

Policies:
  two-choices     of two random servers, the one with lower latency and load
  least-requests  the one with the fewest requests in progress
  round-robin     one after the other
  random          any
  key             the same server for the same --key-from

Examples:
  synod proxy web                                         the servers registered as `web`
  synod proxy --servers 10.0.0.5:80,10.0.0.6:80           these servers; needs no cluster
  synod proxy db --tcp --listen 127.0.0.1:5432            any protocol over TCP
  synod proxy cache --policy key --key-from header:x-user each user on one server";

/// Files that are no connections: those of the threads, the log, the cluster and monitors.
const OTHER_FILES: usize = 64 + SCRAPES_MAX;
/// How often to look whether a server is left out.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after the cluster has refused to tell the servers.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Flags of `synod proxy`.
#[derive(Args, Clone, Debug)]
pub struct Proxy {
    /// Name of the service whose servers get the requests
    #[arg(required_unless_present = "servers", conflicts_with = "servers")]
    service: Option<String>,
    /// Upstream servers, separated by commas, instead of a service
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', value_parser = address)]
    servers: Vec<String>,
    /// Address to listen on for clients
    #[arg(long, default_value = "127.0.0.1:8080", value_name = "HOST:PORT")]
    listen: String,
    /// Certificate for clients, in PEM, followed by its intermediate certificates. Then clients use HTTPS
    #[arg(long, value_name = "FILE", requires = "listen_key", conflicts_with = "tcp")]
    listen_cert: Option<PathBuf>,
    /// Its private key, in PEM
    #[arg(long, value_name = "FILE", requires = "listen_cert")]
    listen_key: Option<PathBuf>,
    /// Address to serve /metrics on, for Prometheus, without TLS
    #[arg(long, value_name = "HOST:PORT")]
    listen_metrics: Option<String>,
    /// Forward TCP connections, of any protocol, instead of HTTP requests
    #[arg(long)]
    tcp: bool,
    /// Load balancing policy
    #[arg(long, default_value_t = Policy::default())]
    policy: Policy,
    /// With the policy `key`: `path`, `client` (its IP address) or `header:NAME`
    #[arg(long, default_value = "path", value_name = "SOURCE")]
    key_from: KeySource,
    /// Time limit from sending a request to the start of its response. If overloaded servers would
    /// miss it, load shedding refuses some requests at once
    #[arg(long, default_value = "30s", value_parser = deadline, value_name = "DURATION")]
    deadline: Duration,
    /// Hedge requests: if a GET, HEAD or OPTIONS exceeds the p95 latency, also send it to a second
    /// server
    #[arg(long, conflicts_with = "tcp")]
    hedge: bool,
    /// Check each server every second with a GET of this path, without TLS. One that fails twice
    /// gets no new requests. If it does not respond at all, its connections are closed
    #[arg(long, value_name = "PATH", value_parser = check_path)]
    check: Option<PathAndQuery>,
    /// Port for --check, on each server's host [default: the server's port]
    #[arg(long, value_name = "PORT", requires = "check")]
    check_port: Option<u16>,
    /// Time limit for each check
    #[arg(long, default_value = "3s", value_parser = deadline, value_name = "DURATION", requires = "check")]
    check_timeout: Duration,
    /// Number of threads [default: one per CPU]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=1024))]
    threads: Option<u16>,
}

fn deadline(text: &str) -> Result<Duration, String> {
    let deadline = parse_duration(text)?;
    if deadline.is_zero() { Err("it has to be longer than 0".into()) } else { Ok(deadline) }
}

fn check_path(text: &str) -> Result<PathAndQuery, String> {
    let path = text.parse().ok().filter(|_| text.starts_with('/'));
    path.ok_or_else(|| "it has to be the path of a URL, such as /readyz".into())
}

impl Proxy {
    pub(crate) async fn run(self, global: &Global) -> Result<Report, Problem> {
        set_up_log(LogLevel::Info);
        let usage = |text: String| Problem::Usage(text);
        let mut stop = StopRequests::listen(false)
            .map_err(|error| usage(format!("cannot listen for signals: {error}")))?;
        let listen = |address: &str| {
            TcpListener::bind(address)
                .map_err(|error| usage(format!("cannot listen on {address}: {error}")))
        };
        let listener = listen(&self.listen)?;
        let metrics = self.listen_metrics.as_deref().map(listen).transpose()?;
        let cluster = match &self.service {
            Some(service) => {
                let cluster = connect(global)?;
                let instances = cluster.instances(service).await?;
                Some((cluster, service, instances))
            }
            None => None,
        };
        let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
        let threads = self.threads.map_or(processors, usize::from);
        let tls = self.load_tls().map_err(|error| usage(error.to_string()))?;
        let watching = tls.clone();
        let cannot_start = |error| usage(format!("cannot start: {error}"));
        let mut proxy =
            Running::start(listener, self.settings(), tls, threads, std::process::id().into())
                .map_err(cannot_start)?;
        let metrics =
            metrics.map(|it| proxy.serve_metrics(it)).transpose().map_err(cannot_start)?;
        let fixed = |address: &String| Target { address: address.clone(), weight: 1 };
        proxy.set_servers(&self.servers.iter().map(fixed).collect::<Vec<_>>());
        // On stdout, like the lines of `synod start` that programs wait for.
        println!("listening on {}", proxy.address());
        if let Some(address) = metrics {
            info!(%address, "serving /metrics");
        }
        tokio::select! {
            () = stop.next() => {}
            () = follow(&proxy, cluster) => {}
            () = report(&proxy) => {}
            () = watch_files(watching) => {}
        }
        info!("stopping: requests in progress are still answered");
        tokio::select! {
            () = proxy.stop() => {}
            () = stop.next() => {}
        }
        Ok(Report::default())
    }

    fn load_tls(&self) -> Result<Option<ServerTls>, TlsError> {
        let (Some(certificate), Some(key)) = (&self.listen_cert, &self.listen_key) else {
            return Ok(None);
        };
        let identity = Identity { certificate: certificate.clone(), key: key.clone() };
        let files = ServerFiles { identity, self_signed: None, client_authorities: None };
        ServerTls::for_clients(files).map(Some)
    }

    fn settings(&self) -> Settings {
        Settings {
            mode: if self.tcp { Mode::Tcp } else { Mode::Http },
            policy: self.policy,
            key: self.key_from.clone(),
            deadline: self.deadline,
            hedges: self.hedge,
            check: self.check.clone().map(|path| Check {
                path,
                port: self.check_port,
                timeout: self.check_timeout,
            }),
            connections_max: CONNECTIONS_MAX
                .min(raise_open_files().saturating_sub(OTHER_FILES) / 2),
            ..Settings::default()
        }
    }
}

/// Uses new certificates when their files are replaced.
async fn watch_files(tls: Option<ServerTls>) {
    match tls {
        Some(tls) => tls.watch_files("proxy").await,
        None => std::future::pending().await,
    }
}

/// Follows the servers of the service, and what its other proxies say of them.
async fn follow(proxy: &Running, cluster: Option<(Client, &String, Instances)>) {
    let Some((cluster, service, instances)) = cluster else { return std::future::pending().await };
    tokio::join!(follow_servers(proxy, instances), take_part(proxy, &cluster, service));
}

/// Gives the proxy the servers of the service. If the cluster cannot be reached, it keeps those that it has.
async fn follow_servers(proxy: &Running, mut instances: Instances) {
    let mut known = Vec::new();
    loop {
        let current = instances.current();
        log_changes(&known, &current);
        let target = |it: &Instance| Target { address: it.address.clone(), weight: it.weight };
        proxy.set_servers(&current.iter().map(target).collect::<Vec<_>>());
        known = current;
        while let Err(error) = instances.changed().await {
            warn!("cannot follow the servers: {error}");
            sleep(RETRY_PAUSE).await;
        }
    }
}

fn log_changes(known: &[Instance], current: &[Instance]) {
    for server in current.iter().filter(|server| !known.contains(server)) {
        info!(server = %server.address, weight = server.weight, "a server gets requests");
    }
    let is_gone = |server: &&Instance| !current.iter().any(|it| it.address == server.address);
    for server in known.iter().filter(is_gone) {
        info!(server = %server.address, "a server is gone");
    }
    if current.is_empty() {
        warn!("there is no server; register one with `synod service register`");
    }
}

/// Logs which servers are left out.
async fn report(proxy: &Running) {
    let (mut left_out, mut refused) = (BTreeMap::new(), 0);
    let mut ticks = interval(LOOK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        for ServerStatus { address, is_left_out, latency, failures, .. } in proxy.servers() {
            let before = left_out.insert(address.clone(), is_left_out).unwrap_or(false);
            if is_left_out && !before {
                warn!(server = %address, ?latency, failures, "a server fails or is slow, and is left out for a while");
            } else if before && !is_left_out {
                info!(server = %address, "a server gets requests again");
            }
        }
        let now = proxy.refused();
        if now > refused {
            warn!("refused {} requests, because answers would come too late", now - refused);
        }
        refused = now;
    }
}
