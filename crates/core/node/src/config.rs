//! The configuration of a node.

use crate::cluster_version::ClusterVersion;
use crate::free_space::StreamLimits;
use crate::limits::{COMPARE_INTERVAL, REPAIR_AFTER_DEFAULT, REQUEST_TIMEOUT_DEFAULT};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use synod_access::{ClusterKind, Live};
use synod_balance::Policy;
use synod_catalog::{PlaceSettings, Service};
use synod_consensus::{ELECTION_TIMEOUT_DEFAULT, HEARTBEAT_INTERVAL_DEFAULT, Protocol};
use synod_group_host::Tuning;
use synod_memory::{Budget, Memory};
use synod_mvcc::{KeySpaceOptions, Retention};
use synod_pacer::PacerOptions;
use synod_transport::PeerTls;

/// The configuration of a node. Listening sockets are passed separately.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The node's name, unique in its cluster.
    pub name: String,
    /// The data directory. Only one process at a time may use it.
    pub data_directory: PathBuf,
    /// The services that may have groups. The same on every node of one release.
    pub services: Vec<&'static Service>,
    /// The consensus protocol of its groups; fixed when the directory is first used.
    pub consensus: Protocol,
    /// The peer URL of each node by name, this node's included. The cluster is bootstrapped with
    /// these members; later starts take only the addresses from here.
    pub initial_cluster: BTreeMap<String, String>,
    /// The highest version that a new cluster begins with.
    pub founding_version: ClusterVersion,
    /// The kind of a cluster that this node bootstraps. An existing cluster keeps its own.
    pub founding_kind: ClusterKind,
    /// Raise the cluster's version as soon as every member supports a newer one.
    pub auto_upgrade: bool,
    /// Whether this node may bootstrap the cluster. Otherwise it waits until a peer names one, and
    /// joins it if its member was added.
    pub may_bootstrap: bool,
    /// Continue the cluster with this node alone, unless that was done already: see
    /// [`crate::recovery`]. Has no effect without data.
    pub force_new_cluster: bool,
    /// How the node joins a running cluster when its data directory is first used; `None` if
    /// `initial_cluster` says so.
    pub join: Option<JoinTarget>,
    /// Distinguishes clusters that are bootstrapped at the same time with the same names.
    pub cluster_token: String,
    /// TLS for the traffic between nodes; `None` leaves it unencrypted. The same on every node.
    pub peer_tls: Option<PeerTls>,
    /// Where other nodes reach this one; published to the cluster.
    pub peer_urls: Vec<String>,
    /// Where clients reach this node; published to the cluster.
    pub client_urls: Vec<String>,
    /// On which host clients reach the key spaces of this node; `None` if it is that of `client_urls`.
    pub key_space_host: Option<String>,
    /// The hosts on which the ports of key spaces are opened. A new key space needs its port free on each.
    pub key_space_listen_hosts: Vec<String>,
    /// The node's zone and capacity; published to the cluster.
    pub place: PlaceSettings,
    /// The replicas of a member that was away for so long are recreated elsewhere. The same on every node.
    pub repair_after: Live<Duration>,
    /// The pause between two comparisons of a group's contents in the background.
    pub compare_interval: Duration,
    /// How clients of key spaces that this node does not store are spread over the members that do.
    pub relay_policy: Policy,
    /// See [`synod_consensus::Config::election_timeout`]. Nodes may differ, for example while one
    /// after the other is restarted: only [`synod_consensus::Config::lease`] needs equal values, and
    /// nodes do not use it. But a node whose timeout is shorter than the leader's heartbeat interval
    /// loses the leader again and again.
    pub election_timeout: Duration,
    /// See [`synod_consensus::Config::heartbeat_interval`]; at most a third of `election_timeout`.
    pub heartbeat_interval: Duration,
    /// A client's request fails after this time.
    pub request_timeout: Duration,
    /// Commands that add data are refused once the engine holds more than this many bytes.
    pub quota_bytes: Option<u64>,
    /// When appends to topics are refused. Messages do not count for `quota_bytes`.
    pub streams: Live<StreamLimits>,
    /// The size of [`synod_catalog::Reserve::Shared`], without the room for a rewrite; `None` for the default.
    pub services_reserve_bytes: Option<u64>,
    /// When bulk work is slowed down for small writes, and how far.
    pub pacing: PacerOptions,
    /// The pools for the connections, requests and responses of clients.
    pub memory: Memory,
    /// Settings that affect only speed, memory and disk space.
    pub tuning: Tuning,
    /// How much history of the clients' groups is kept; `None` keeps all until a client compacts it.
    /// The same on every node.
    pub auto_compaction: Option<Retention>,
    /// The release; published to the cluster.
    pub release: String,
    /// How much of the applied log is kept for followers that lag, in bytes.
    pub trailing_bytes: usize,
    /// How much of the applied log stays in memory, in bytes, for each group; tests make it small.
    pub log_memory_bytes: usize,
    /// The caches of each group's key space.
    pub key_space: KeySpaceOptions,
    /// The log's segment length in bytes; tests make it small.
    pub segment_bytes: u64,
    /// How many files the engine keeps open.
    pub engine_open_files: usize,
    /// Where recordings of the groups' inputs are written; `None` records nothing.
    pub journal: Option<PathBuf>,
    /// How often the engine is flushed when little is written; tests make it short.
    pub flush_interval: Duration,
}

/// Where and how a node joins a cluster without a list of its members.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JoinTarget {
    /// Peer addresses of members, each a `host:port` or a URL.
    pub addresses: Vec<String>,
    /// A token of [`crate::create_join_token`]; without it, an operator must have added the member.
    pub token: Option<String>,
}

impl NodeConfig {
    /// A node with these services, alone, with defaults for the rest.
    #[must_use]
    pub fn new(
        name: &str,
        data_directory: impl Into<PathBuf>,
        services: &[&'static Service],
    ) -> Self {
        Self {
            name: name.to_owned(),
            data_directory: data_directory.into(),
            services: services.to_vec(),
            consensus: Protocol::Raft,
            initial_cluster: BTreeMap::new(),
            founding_version: ClusterVersion::NEWEST,
            founding_kind: ClusterKind::New,
            auto_upgrade: false,
            may_bootstrap: true,
            force_new_cluster: false,
            join: None,
            cluster_token: "synod-cluster".to_owned(),
            peer_tls: None,
            peer_urls: Vec::new(),
            client_urls: Vec::new(),
            key_space_host: None,
            key_space_listen_hosts: Vec::new(),
            place: PlaceSettings::default(),
            repair_after: REPAIR_AFTER_DEFAULT.into(),
            compare_interval: COMPARE_INTERVAL,
            relay_policy: Policy::default(),
            election_timeout: ELECTION_TIMEOUT_DEFAULT,
            heartbeat_interval: HEARTBEAT_INTERVAL_DEFAULT,
            request_timeout: REQUEST_TIMEOUT_DEFAULT,
            quota_bytes: None,
            streams: Live::default(),
            services_reserve_bytes: None,
            pacing: PacerOptions::default(),
            memory: Memory::default(),
            tuning: Tuning::default(),
            auto_compaction: None,
            release: env!("CARGO_PKG_VERSION").to_owned(),
            trailing_bytes: crate::limits::TRAILING_BYTES,
            log_memory_bytes: crate::limits::LOG_MEMORY_BYTES,
            key_space: KeySpaceOptions::default(),
            segment_bytes: synod_storage::SEGMENT_BYTES_DEFAULT,
            engine_open_files: synod_storage::OPEN_FILES_DEFAULT,
            journal: None,
            flush_interval: crate::limits::FLUSH_INTERVAL,
        }
    }

    /// Gives a node with default sizes a memory budget, and scales its caches and write buffers to it.
    #[must_use]
    pub fn within(mut self, memory: Budget) -> Self {
        for bytes in [
            &mut self.log_memory_bytes,
            &mut self.key_space.recent_events_bytes_max,
            &mut self.key_space.value_cache_bytes_max,
            &mut self.key_space.znode_cache_bytes_max,
            &mut self.tuning.write_buffer_bytes,
        ] {
            *bytes = memory.scaled(*bytes);
        }
        for bytes in [&mut self.tuning.cache_bytes, &mut self.tuning.flush_bytes] {
            *bytes = memory.scaled(*bytes as usize) as u64;
        }
        Self { memory: Memory::new(memory), ..self }
    }
}
