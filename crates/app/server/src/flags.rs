//! The flags of `synod start`. They have etcd's names where etcd has such a flag.

use crate::compute_flags::ComputeFlags;
use crate::files::FilesFlags;
use crate::logins::LoginFlags;
use crate::protocols::ProtocolFlags;
use crate::sagas::SagaFlags;
use crate::settings::{OwnSettings, Settings};
use crate::tls::TlsFlags;
use crate::tuning::TuningFlags;
use clap::{Args, ValueEnum};
use std::path::PathBuf;
use std::time::Duration;
use synod_balance::Policy;
use synod_cli::duration::parse_duration;
use synod_cli::exit::EXIT_CODES;
use synod_cli::logging::LogLevel;
use synod_cli::size::parse_size;
use synod_consensus::Protocol;
use synod_memory::BUDGET_BYTES_MIN;
use synod_node::{CAPACITY_MAX, ZONE_BYTES_MAX};
use synod_pacer::limits::SHARE_PERCENT_MIN_DEFAULT;

/// Notes for the help of `synod start`.
pub const HELP: &str = EXIT_CODES;

/// Checks the name of a zone.
fn zone(name: &str) -> Result<String, String> {
    if name.len() > ZONE_BYTES_MAX || name.chars().any(char::is_control) {
        return Err(format!(
            "a zone's name has at most {ZONE_BYTES_MAX} bytes, without control characters"
        ));
    }
    Ok(name.to_owned())
}

/// Whether the node may bootstrap a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum ClusterState {
    /// Bootstrap a cluster of the listed nodes, unless they belong to one already.
    New,
    /// Wait for the members of an existing cluster; never bootstrap one.
    Existing,
}

/// Flags of a node.
#[derive(Args, Clone, Debug)]
pub struct StartFlags {
    /// Name of the node, unique in its cluster
    #[arg(long, default_value = "default", value_name = "NAME")]
    pub(crate) name: String,

    /// Data directory [default: NAME.synod]
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) data_dir: Option<PathBuf>,

    /// URLs to listen on for clients; port 0 selects a free port
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "http://127.0.0.1:2379",
        value_name = "URLS"
    )]
    pub(crate) listen_client_urls: Vec<String>,

    /// Additional client URLs that are not advertised, for probes that expect a separate HTTP port.
    /// Every client port serves both HTTP and gRPC
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    pub(crate) listen_client_http_urls: Vec<String>,

    /// URLs to advertise to clients [default: --listen-client-urls]
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    pub(crate) advertise_client_urls: Vec<String>,

    /// URLs to listen on for other nodes
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "http://127.0.0.1:2380",
        value_name = "URLS"
    )]
    pub(crate) listen_peer_urls: Vec<String>,

    /// URLs to also serve /metrics, /health, /livez and /readyz on, besides the client port
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    pub(crate) listen_metrics_urls: Vec<String>,

    #[command(flatten)]
    pub(crate) protocols: ProtocolFlags,

    #[command(flatten)]
    pub(crate) files: FilesFlags,

    #[command(flatten)]
    pub(crate) sagas: SagaFlags,

    #[command(flatten)]
    pub(crate) compute: ComputeFlags,

    /// Host on which to serve the key spaces of `synod keyspace` [default: that of --listen-client-urls]. For several
    /// nodes on one machine, which cannot share the port of a key space
    #[arg(long, value_name = "HOST")]
    pub(crate) keyspace_host: Option<String>,

    /// Failure domain of this node, such as a rack or a data centre. Replicas of a key space are
    /// placed in different zones, if there are enough
    #[arg(long, default_value = "", value_name = "NAME", hide_default_value = true, value_parser = zone)]
    pub(crate) zone: String,

    /// Weight of this node in the placement of replicas, relative to the other nodes
    #[arg(long, default_value_t = 1, value_name = "NUMBER",
          value_parser = clap::value_parser!(u32).range(0..=i64::from(CAPACITY_MAX)))]
    pub(crate) capacity: u32,

    /// Load balancing policy for relaying clients of key spaces that have no replica on this node:
    /// two-choices, least-requests, round-robin, random or key
    #[arg(long, default_value_t = Policy::default(), value_name = "POLICY")]
    pub(crate) relay_policy: Policy,

    /// URLs to advertise to other nodes [default: --listen-peer-urls]
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    pub(crate) initial_advertise_peer_urls: Vec<String>,

    /// All nodes of the new cluster, including this one, with their peer URLs; the same on every
    /// node [default: this node alone]
    #[arg(long, value_delimiter = ',', value_name = "NAME=URL")]
    pub(crate) initial_cluster: Vec<String>,

    /// Join a running cluster through the member with this peer address, instead of --initial-cluster.
    /// Has no effect once the node is a member
    #[arg(long, value_name = "HOST:PORT", conflicts_with = "initial_cluster")]
    pub(crate) join: Option<String>,

    /// File with a token of `synod cluster token`, for --join
    #[arg(long, value_name = "FILE", requires = "join")]
    pub(crate) token_file: Option<PathBuf>,

    /// Whether the nodes of --initial-cluster bootstrap a new cluster
    #[arg(long, value_enum, default_value_t = ClusterState::New)]
    pub(crate) initial_cluster_state: ClusterState,

    /// Recover from permanent loss of quorum, with this node as the only member. Acts once, and is
    /// refused while a majority is reachable; see `synod recover`
    #[arg(long)]
    pub(crate) force_new_cluster: bool,

    /// Raise the cluster's version as soon as every member supports a newer one, like `synod cluster
    /// upgrade`. The previous release can then no longer take part
    #[arg(long)]
    pub(crate) auto_upgrade: bool,

    /// Create a cluster for tests, whose time `synod cluster clock step` can move ahead, and keep the
    /// log and caches small. Pass it to every node. A cluster that exists never becomes one
    #[arg(long)]
    pub(crate) test_cluster: bool,

    /// Token of the cluster; tells apart clusters whose nodes have the same names
    #[arg(long, default_value = "synod-cluster", value_name = "TOKEN")]
    pub(crate) initial_cluster_token: String,

    /// Consensus protocol, raft or paxos; fixed when the data directory is created [default: raft]
    #[arg(long, value_name = "PROTOCOL")]
    pub(crate) consensus: Option<Protocol>,

    /// Lowest level of the log lines on stderr
    #[arg(long, value_enum, default_value_t = LogLevel::Info, value_name = "LEVEL")]
    pub(crate) log_level: LogLevel,

    /// Free space of the disk, in bytes, below which producers are refused [default: 1 GiB, or a
    /// quarter of a smaller disk]
    #[arg(long, value_parser = parse_size, value_name = "BYTES")]
    pub(crate) streams_reserve_bytes: Option<u64>,

    /// Free space of the disk, in bytes, below which items and sagas are refused, so that keys keep
    /// room [default: 1 GiB, or a quarter of a smaller disk]
    #[arg(long, value_parser = parse_size, value_name = "BYTES")]
    pub(crate) services_reserve_bytes: Option<u64>,

    /// Time within which 99% of small writes should be synced on this node. While they take longer,
    /// large values, uploads, messages, flushes and merges are slowed down; 0 always slows them down
    /// beside small writes
    #[arg(long, default_value = "15ms", value_parser = parse_duration, value_name = "DURATION")]
    pub(crate) write_latency_target: Duration,

    /// Least share of the time, in percent, that this work keeps while small writes miss
    /// --write-latency-target; 100 never lets it wait
    #[arg(long, default_value_t = SHARE_PERCENT_MIN_DEFAULT, value_name = "PERCENT")]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=100))]
    pub(crate) bulk_share_min: u8,

    /// Memory that this node may use, such as 1GiB. It sizes the queues, the caches, and the pools for
    /// clients [default: three quarters of the cgroup's limit, and at most half of the machine]
    #[arg(long, value_parser = parse_memory, value_name = "BYTES")]
    pub(crate) memory_bytes: Option<u64>,

    #[command(flatten)]
    pub(crate) tuning: TuningFlags,

    #[command(flatten)]
    pub(crate) tls: TlsFlags,

    #[command(flatten)]
    pub(crate) logins: LoginFlags,

    /// File of `synod apply`, with buckets, topics, feeds, tables and users. The node applies it at
    /// each start, and is ready only afterwards
    #[arg(long = "apply", value_name = "FILE")]
    pub(crate) declaration_file: Option<PathBuf>,

    /// Allow ports beyond loopback that are not encrypted, or that admit anybody: with TLS but neither
    /// client certificates nor authentication, or with --peer-auto-tls. Anyone who can connect can
    /// then read and write all data
    #[arg(long)]
    pub(crate) insecure: bool,

    /// Record the inputs of the node's groups in this directory, for `synod replay`
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) journal: Option<PathBuf>,

    /// Stop when stdin is closed, because the parent process has ended
    #[arg(long, hide = true)]
    pub(crate) exit_with_stdin: bool,

    /// Only check the flags, and print the release
    #[arg(long, hide = true)]
    pub(crate) check_only: bool,

    #[command(flatten)]
    pub(crate) settings: OwnSettings,

    /// The cluster's settings, as far as the data directory has them
    #[arg(skip)]
    pub(crate) stored: Settings,
}

impl StartFlags {
    pub(crate) fn data_directory(&self) -> PathBuf {
        self.data_dir.clone().unwrap_or_else(|| format!("{}.synod", self.name).into())
    }
}

fn parse_memory(text: &str) -> Result<u64, String> {
    match parse_size(text)? {
        bytes @ BUDGET_BYTES_MIN.. => Ok(bytes),
        _ => Err(format!("a node needs at least {}MiB", BUDGET_BYTES_MIN >> 20)),
    }
}
