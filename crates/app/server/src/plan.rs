//! Checks the flags and fills in defaults, before anything is touched. It reads the keys for tokens, and writes nothing.

use crate::compute_flags::ComputeFlags;
use crate::files::FilesFlags;
use crate::flags::{ClusterState, StartFlags};
use crate::listen::items;
use crate::members::{check_advertised, contradictions};
use crate::newcomers::flags_for_newcomers;
use crate::node_settings::NodeSettings;
use crate::protocols::Offer;
use crate::protocols::kafka_listeners::check_kafka_pairs;
use crate::restart::Restart;
use crate::sagas::SagaFlags;
use crate::services::{SERVICES, ServiceEntry};
use crate::settings::{ClusterSettings, OwnSettings, Settings, SettingsInForce};
use crate::timing::Timing;
use crate::tls::{TlsPlan, Urls};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use synod_access::{Live, LoginOptions};
use synod_balance::Policy;
use synod_cli::url::{HostPort, Scheme};
use synod_consensus::Protocol;
use synod_frontend::TrustedProxies;
use synod_memory::Budget;
use synod_node::{PlaceSettings, Tuning};
use synod_pacer::PacerOptions;
use synod_service::Limits;

/// For how long connections of clients wait for the file of `--apply`. If it takes longer, the cluster probably lacks its majority,
/// and an operator needs the ports to see why.
pub(crate) const CLIENTS_WAIT_MAX: Duration = Duration::from_secs(30);

/// The checked settings of a node.
#[derive(Clone, Debug)]
pub struct Plan {
    pub(crate) name: String,
    pub(crate) data_directory: PathBuf,
    pub(crate) listen_client: Vec<HostPort>,
    pub(crate) listen_peer: Vec<HostPort>,
    /// Further listeners for clients, which are not advertised.
    pub(crate) listen_client_http: Vec<HostPort>,
    /// Additional listeners for `/metrics` and `/health`.
    pub(crate) listen_metrics: Vec<HostPort>,
    /// The protocols that are served on ports of their own.
    pub(crate) protocols: Vec<Offer<HostPort>>,
    /// Where Kafka's clients are sent, if not to the URLs that the node listens on.
    pub(crate) advertise_kafka: Vec<HostPort>,
    /// The protocols that ask for no client certificate.
    pub(crate) waived_ports: Vec<String>,
    pub(crate) services: Vec<ServiceEntry>,
    pub(crate) files: FilesFlags,
    pub(crate) sagas: SagaFlags,
    pub(crate) compute: ComputeFlags,
    /// Where to serve the key spaces of teams; the ports do not count.
    pub(crate) listen_key_spaces: Vec<HostPort>,
    /// The host of these, if it is another one than that of the other client ports.
    pub(crate) key_space_host: Option<String>,
    pub(crate) place: PlaceSettings,
    pub(crate) relay_policy: Policy,
    /// Empty: the URLs that it listens on.
    pub(crate) advertise_client: Vec<String>,
    /// Empty: the URLs that it listens on.
    pub(crate) advertise_peer: Vec<String>,
    /// Name to peer URL. Empty: this node alone.
    pub(crate) initial_cluster: BTreeMap<String, String>,
    pub(crate) tls: TlsPlan,
    /// Whether ports beyond loopback may admit anybody.
    pub(crate) insecure: bool,
    pub(crate) may_bootstrap: bool,
    /// The peer address of a member through which the node joins.
    pub(crate) join: Option<String>,
    /// The file with its join token.
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) force_new_cluster: bool,
    pub(crate) auto_upgrade: bool,
    pub(crate) test_cluster: bool,
    pub(crate) cluster_token: String,
    /// `None`: the protocol of the data directory, or the default for a new one.
    pub(crate) consensus: Option<Protocol>,
    pub(crate) streams_reserve_bytes: Option<u64>,
    pub(crate) services_reserve_bytes: Option<u64>,
    pub(crate) pacing: PacerOptions,
    /// What is left of `--memory-bytes` beside SQL and MapReduce.
    pub(crate) memory: Budget,
    /// The settings that affect only speed, memory and disk space.
    pub tuning: Tuning,
    pub(crate) timing: Timing,
    /// Limits of clients' requests.
    pub(crate) limits: Live<Limits>,
    pub(crate) logins: LoginOptions,
    pub(crate) root_password_file: Option<PathBuf>,
    /// The file of `--apply`.
    pub(crate) declaration_file: Option<PathBuf>,
    /// For how long clients wait for that file. Only tests change it.
    pub(crate) clients_wait_max: Duration,
    pub(crate) journal: Option<PathBuf>,
    pub(crate) exit_with_stdin: bool,
    pub(crate) trusted_proxies: TrustedProxies,
    /// The cluster's settings, as they apply to this node.
    pub(crate) settings: SettingsInForce,
    pub(crate) own_settings: OwnSettings,
    /// What the cluster had stored at the start, as far as the node knew.
    pub(crate) stored_at_start: Settings,
    /// See [`flags_for_newcomers`].
    pub(crate) flags_for_newcomers: Settings,
    /// `None` if the node is not all that its process does.
    pub(crate) restart: Option<Restart>,
    /// What contradicts itself in `--initial-cluster`. A node with data has its members from there, so it starts nevertheless.
    pub(crate) contradictions: Vec<String>,
}

/// Maximum length of a node's name, in bytes.
const NAME_BYTES_MAX: usize = 255;

impl Plan {
    /// Whether the node is all that its process does, so that stdout is its own.
    pub(crate) fn has_own_process(&self) -> bool {
        self.restart.is_some()
    }

    /// Checks the flags.
    ///
    /// # Errors
    /// Returns a message that names the invalid flag.
    pub fn of_flags(flags: StartFlags) -> Result<Self, String> {
        let protocols = flags.protocols.clone();
        Self::with_protocols(flags, |node| protocols.offers(node))
    }

    /// The name of the node.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The file with the node's master keys for encrypted objects.
    pub fn files_key_file(&self) -> Option<&std::path::Path> {
        self.files.files_key_file.as_deref()
    }

    /// The first URL that the node advertises to clients.
    pub fn client_url(&self) -> String {
        self.advertise_client.first().cloned().unwrap_or_else(|| self.listen_client[0].to_string())
    }

    /// The first URL that the node advertises to other nodes.
    pub fn peer_url(&self) -> String {
        self.advertise_peer.first().cloned().unwrap_or_else(|| self.listen_peer[0].to_string())
    }

    /// Like [`Plan::of_flags`], for the protocols of `offers`.
    pub(crate) fn with_protocols(
        flags: StartFlags,
        offers: impl FnOnce(&NodeSettings<'_>) -> Result<Vec<Offer>, String>,
    ) -> Result<Self, String> {
        check_name("name", &flags.name)?;
        let listen_client = parse_all("listen-client-urls", &flags.listen_client_urls)?;
        let listen_client_http =
            parse_all_if_any("listen-client-http-urls", &flags.listen_client_http_urls)?;
        let listen_peer = parse_all("listen-peer-urls", &flags.listen_peer_urls)?;
        let listen_metrics = parse_all_if_any("listen-metrics-urls", &flags.listen_metrics_urls)?;
        let listen_key_spaces = key_space_addresses(&listen_client, flags.keyspace_host.as_ref());
        let advertise_client =
            parse_all_if_any("advertise-client-urls", &flags.advertise_client_urls)?;
        let advertised = "initial-advertise-peer-urls";
        let advertise_peer = parse_all_if_any(advertised, &flags.initial_advertise_peer_urls)?;
        let members = parse_members(&flags.initial_cluster)?;
        let cluster = first_urls(&members);
        if !flags.insecure {
            check_loopback("listen-client-urls", &listen_client)?;
            check_loopback("listen-client-http-urls", &listen_client_http)?;
            check_loopback("listen-peer-urls", &listen_peer)?;
            check_loopback("keyspace-host", &listen_key_spaces)?;
        }
        flags.files.check()?;
        let data_directory = flags.data_directory();
        let urls = Urls {
            listen_client: &[listen_client.as_slice(), &listen_client_http].concat(),
            advertise_client: &advertise_client,
            listen_peer: &listen_peer,
            advertise_peer: &advertise_peer,
            cluster: &cluster.values().cloned().collect::<Vec<_>>(),
        };
        let tls = TlsPlan::of_flags(&flags.tls, &data_directory, &urls)?;
        check_certificate("listen-metrics-urls", &listen_metrics, &tls)?;
        if !flags.insecure {
            crate::logins::check_peer_port(&listen_peer, &tls)?;
        }
        let contradictions = contradictions(&flags.name, &members, &urls);
        check_advertised("listen-client-urls", &listen_client, &advertise_client)?;
        check_advertised("listen-peer-urls", &listen_peer, &advertise_peer)?;
        let fits = |settings: &_| check_fit(settings, flags.tls.builtin_ca, &flags.sagas);
        let (at_start, _) = flags.settings.resolve(&flags.stored, fits)?;
        check_cert_hosts(&at_start, flags.tls.builtin_ca)?;
        let (timing, waived_ports) = (at_start.timing()?, at_start.without_client_certs.clone());
        let settings = SettingsInForce::new(at_start);
        let logins = flags.logins.login_options(&settings)?;
        let flags_for_newcomers = flags_for_newcomers(&flags);
        let node = NodeSettings {
            name: &flags.name,
            shared: &settings,
            certified_hosts: tls.builtin.as_ref().map_or(&[], |builtin| &builtin.hosts.clients),
            urls: &[urls.listen_client, &advertise_client, &listen_peer, &advertise_peer].concat(),
            data_directory: &data_directory,
            timing,
        };
        let protocols = served(offers(&node)?, flags.insecure, &tls)?;
        let advertise_kafka = advertised_kafka(&flags.protocols.advertise_kafka_urls)?;
        check_kafka_pairs(&protocols, &advertise_kafka)?;
        let (compute, memory) =
            flags.compute.within(flags.memory_bytes.map_or_else(Budget::of_machine, Budget::of));
        Ok(Self {
            data_directory,
            tls,
            insecure: flags.insecure,
            listen_client,
            listen_client_http,
            listen_peer,
            listen_metrics,
            protocols,
            services: SERVICES.to_vec(),
            advertise_kafka,
            waived_ports,
            trusted_proxies: TrustedProxies(settings.follow(|it| it.trusted_proxies.clone())),
            files: flags.files.clone(),
            sagas: flags.sagas.clone(),
            compute,
            listen_key_spaces,
            key_space_host: flags.keyspace_host.clone(),
            place: PlaceSettings { zone: flags.zone.clone(), capacity: flags.capacity },
            relay_policy: flags.relay_policy,
            advertise_client: advertise_client.iter().map(HostPort::to_string).collect(),
            advertise_peer: advertise_peer.iter().map(HostPort::to_string).collect(),
            initial_cluster: cluster.into_iter().map(|(name, at)| (name, at.to_string())).collect(),
            may_bootstrap: flags.initial_cluster_state == ClusterState::New && flags.join.is_none(),
            join: flags.join.clone(),
            token_file: flags.token_file.clone(),
            force_new_cluster: flags.force_new_cluster,
            auto_upgrade: flags.auto_upgrade,
            test_cluster: flags.test_cluster,
            cluster_token: flags.initial_cluster_token.clone(),
            consensus: flags.consensus,
            streams_reserve_bytes: flags.streams_reserve_bytes,
            services_reserve_bytes: flags.services_reserve_bytes,
            pacing: PacerOptions {
                share_percent_min: flags.bulk_share_min,
                latency_target: flags.write_latency_target,
            },
            memory,
            tuning: flags.tuning.tuning(memory),
            timing,
            limits: settings.follow(move |settings| limits(settings, timing)),
            logins,
            root_password_file: flags.logins.root_password_file,
            declaration_file: flags.declaration_file,
            clients_wait_max: CLIENTS_WAIT_MAX,
            journal: flags.journal,
            exit_with_stdin: flags.exit_with_stdin,
            settings,
            own_settings: flags.settings,
            stored_at_start: flags.stored,
            flags_for_newcomers,
            restart: None,
            contradictions,
            name: flags.name,
        })
    }
}

/// Checks the URLs of the protocols, and returns those that have any.
fn served(
    offers: Vec<Offer>,
    insecure: bool,
    tls: &TlsPlan,
) -> Result<Vec<Offer<HostPort>>, String> {
    let mut served = Vec::new();
    for Offer { flag, urls, protocol } in offers {
        let urls = parse_all_if_any(flag, &urls)?;
        if !insecure {
            check_loopback(flag, &urls)?;
        }
        check_certificate(flag, &urls, tls)?;
        if !urls.is_empty() {
            served.push(Offer { flag, urls, protocol });
        }
    }
    Ok(served)
}

fn advertised_kafka(urls: &[String]) -> Result<Vec<HostPort>, String> {
    let urls = parse_all_if_any("advertise-kafka-urls", urls)?;
    match urls.iter().find(|url| url.is_every_address() || url.port == 0) {
        Some(url) => Err(format!(
            "--advertise-kafka-urls: clients cannot connect to '{url}': name a host and a port"
        )),
        None => Ok(urls),
    }
}

fn check_certificate(flag: &str, urls: &[HostPort], tls: &TlsPlan) -> Result<(), String> {
    if urls.iter().any(|url| url.scheme == Scheme::Https) && tls.client.is_none() {
        return Err(format!("--{flag}: https needs a certificate: set --cert-file and --key-file"));
    }
    Ok(())
}

fn limits(settings: &ClusterSettings, timing: Timing) -> Limits {
    let default = Limits::default();
    Limits {
        request_bytes_max: settings.max_request_bytes,
        txn_operations_max: settings.max_txn_ops,
        watch_progress_interval: settings.watch_progress_notify_interval,
        leaderless_grace: default.leaderless_grace.max(timing.leader_wait()),
        lease_ttl_seconds_min: default.lease_ttl_seconds_min.max(timing.lease_ttl_seconds_min()),
        ..default
    }
}

/// Says why a node cannot use these settings. It may read the files for the TLS of sagas.
pub(crate) fn check_fit(
    settings: &ClusterSettings,
    has_builtin_ca: bool,
    sagas: &SagaFlags,
) -> Result<(), String> {
    check_cert_hosts(settings, has_builtin_ca)?;
    sagas.load_tls(settings)
}

fn check_cert_hosts(settings: &ClusterSettings, has_builtin_ca: bool) -> Result<(), String> {
    if !settings.cert_hosts.is_empty() && !has_builtin_ca {
        return Err(
            "--cert-hosts needs --builtin-ca: add the hosts to your own certificates".to_owned()
        );
    }
    Ok(())
}

/// Where to listen for the clients of key spaces: wherever other clients are served.
fn key_space_addresses(listen_client: &[HostPort], host: Option<&String>) -> Vec<HostPort> {
    let mut addresses: Vec<HostPort> = Vec::new();
    for url in listen_client {
        let address = HostPort { port: 0, host: host.unwrap_or(&url.host).clone(), ..url.clone() };
        if !addresses.iter().any(|known| known.host == address.host) {
            addresses.push(address);
        }
    }
    addresses
}

/// Checks the name of a node that was given with `flag`.
pub fn check_name(flag: &str, name: &str) -> Result<(), String> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(['=', ',']) {
        return Err(format!(
            "--{flag}: '{name}' is not a valid name: use 1 to {NAME_BYTES_MAX} bytes without '=' \
             and ','"
        ));
    }
    Ok(())
}

fn parse_all(flag: &str, urls: &[String]) -> Result<Vec<HostPort>, String> {
    let parsed = parse_all_if_any(flag, urls)?;
    if parsed.is_empty() {
        return Err(format!("--{flag}: at least one URL is needed, such as http://127.0.0.1:2379"));
    }
    Ok(parsed)
}

fn parse_all_if_any(flag: &str, urls: &[String]) -> Result<Vec<HostPort>, String> {
    items(urls).map(|url| HostPort::parse(flag, url)).collect()
}

fn check_loopback(flag: &str, addresses: &[HostPort]) -> Result<(), String> {
    let is_open = |address: &&HostPort| address.scheme == Scheme::Http && !address.is_loopback();
    match addresses.iter().find(is_open) {
        None => Ok(()),
        Some(address) => Err(format!(
            "--{flag}: {address} can be reached from other machines and is not encrypted. Listen on \
             127.0.0.1, use an https:// URL with a certificate (--cert-file, --peer-cert-file), or \
             add --insecure if you trust the network: anyone who can connect can read and write \
             all data"
        )),
    }
}

/// Parses `name=url,name=url`.
fn parse_members(list: &[String]) -> Result<Vec<(String, HostPort)>, String> {
    let flag = "initial-cluster";
    let parse = |item: &str| {
        let (name, url) = item
            .split_once('=')
            .ok_or_else(|| format!("--{flag}: '{item}' is not NAME=URL (n1=http://host:2380)"))?;
        check_name(flag, name)?;
        let address = HostPort::parse(flag, url)?;
        if address.port == 0 {
            return Err(format!("--{flag}: '{item}' needs a port that other nodes can connect to"));
        }
        Ok((name.to_owned(), address))
    };
    items(list).map(parse).collect()
}

/// Returns the first URL of each name.
fn first_urls(members: &[(String, HostPort)]) -> BTreeMap<String, HostPort> {
    // Of equal names, the last one stays.
    members.iter().rev().cloned().collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        flags: StartFlags,
    }

    /// The plan of these arguments of `synod start`.
    pub(crate) fn plan(arguments: &[&str]) -> Result<Plan, String> {
        let line = Line::try_parse_from([&["synod"], arguments].concat());
        Plan::of_flags(line.map_err(|error| error.to_string())?.flags)
    }

    #[test]
    fn without_flags_it_is_one_node_on_loopback() {
        let plan = plan(&[]).unwrap();
        assert_eq!(plan.listen_client[0].to_string(), "http://127.0.0.1:2379");
        assert_eq!(plan.data_directory, PathBuf::from("default.synod"));
        assert!(plan.initial_cluster.is_empty() && plan.may_bootstrap);
        assert_eq!((plan.settings.current().quota_backend_bytes, plan.consensus), (None, None));
    }

    #[test]
    fn nothing_listens_beyond_loopback_unless_it_is_said() {
        for flag in ["--listen-client-urls", "--listen-peer-urls"] {
            for url in
                ["http://0.0.0.0:2379", "http://10.0.0.1:2379", "http://[::]:1", "http://h:1"]
            {
                let error = plan(&[flag, url]).unwrap_err();
                assert!(error.contains(flag) && error.contains("--insecure"), "{error}");
                let client = "--advertise-client-urls=http://h:1";
                let peer = "--initial-advertise-peer-urls=http://h:2";
                assert!(plan(&[flag, url, "--insecure", client, peer]).is_ok());
            }
        }
    }

    #[test]
    fn a_cluster_is_read_name_by_name() {
        let list = "a=http://127.0.0.1:1,b=http://127.0.0.1:2,a=http://127.0.0.1:3";
        let plan = plan(&["--initial-cluster", list]).unwrap();
        let names: Vec<_> = plan.initial_cluster.into_iter().collect();
        let expected = [("a", "http://127.0.0.1:1"), ("b", "http://127.0.0.1:2")];
        assert_eq!(names, expected.map(|(name, url)| (name.to_owned(), url.to_owned())));
    }

    #[test]
    fn lists_may_have_spaces_and_a_trailing_comma() {
        let plan = plan(&[
            "--initial-cluster=default=http://127.0.0.1:2380, b=HTTP://127.0.0.1:2,",
            "--listen-client-urls=http://127.0.0.1:1, http://[::1]:1 ,",
        ]);
        let plan = plan.unwrap();
        assert_eq!(plan.initial_cluster["b"], "http://127.0.0.1:2");
        assert_eq!(plan.listen_client.len(), 2);
        assert_eq!(plan.contradictions, Vec::<String>::new());
    }

    #[test]
    fn limits_of_requests_are_taken_from_the_flags() {
        let flags = ["--max-txn-ops=9", "--watch-progress-notify-interval=1m30s"];
        let limits = plan(&flags).unwrap().limits.get();
        assert_eq!(limits.txn_operations_max, 9);
        assert_eq!(limits.watch_progress_interval.as_secs(), 90);
        assert!(plan(&["--max-request-bytes=2097152"]).is_ok());
        assert!(
            plan(&["--max-request-bytes=2097153"]).unwrap_err().contains("--max-request-bytes")
        );
        assert_eq!(
            plan(&["--quota-backend-bytes", "-1"]).unwrap().settings.current().quota_backend_bytes,
            Some(0)
        );
    }

    #[test]
    fn a_retention_that_cannot_be_read_is_refused() {
        let kept = plan(&["--auto-compaction-retention=2"]).unwrap();
        let history = crate::data_limits::history(&kept.settings.current(), false);
        assert_eq!(history, Some(synod_mvcc::Retention::Period(Duration::from_secs(7200))));
        for flag in ["--auto-compaction-retention=-1", "--auto-compaction-mode=daily"] {
            assert!(plan(&[flag]).unwrap_err().contains("--auto-compaction"), "{flag}");
        }
    }

    #[test]
    fn a_port_is_not_served_in_the_clear_by_mistake() {
        for flag in ["listen-metrics-urls", "listen-zookeeper-urls", "listen-s3-urls"] {
            let refused = plan(&[&format!("--{flag}=https://127.0.0.1:1")]).unwrap_err();
            assert!(refused.contains(flag) && refused.contains("--cert-file"), "{refused}");
        }
    }

    #[test]
    fn clients_wait_for_leaders_as_long_as_elections_take() {
        let default = plan(&[]).unwrap();
        assert_eq!((default.timing, default.limits.get()), (Timing::default(), Limits::default()));
        let slow = plan(&["--election-timeout=5000", "--heartbeat-interval=500"]).unwrap();
        assert_eq!(slow.timing.heartbeat_interval.as_millis(), 500);
        assert_eq!(slow.limits.get().leaderless_grace.as_secs(), 15);
        assert_eq!(slow.limits.get().lease_ttl_seconds_min, 8);
    }

    #[test]
    fn an_election_timeout_that_cannot_be_is_refused() {
        let error = plan(&["--election-timeout=1s", "--heartbeat-interval=50"]).unwrap_err();
        assert!(error.contains("--election-timeout"), "{error}");
    }

    #[test]
    fn a_list_that_cannot_be_dialled_is_refused() {
        for list in ["a", "a=127.0.0.1:1", "=http://127.0.0.1:1", "a=http://127.0.0.1:0"] {
            assert!(plan(&["--initial-cluster", list]).unwrap_err().contains("--initial-cluster"));
        }
    }
}
