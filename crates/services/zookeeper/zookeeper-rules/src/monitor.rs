//! What a node tells monitors. [`crate::words`] and [`crate::admin`] put it into ZooKeeper's two forms.

use crate::hub::{Client, SharedHub};
use crate::pulse::{Lifetime, MARGIN};
use crate::traffic::{Summary, Traffic};
use crate::wire::Operation;
use crate::{Moment, Options};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use synod_consensus::Instant;
use synod_mvcc::{ReadError, Reader, TREE_PREFIX};
use synod_znodes::Totals;

/// The release of ZooKeeper whose behaviour this is, and its date, in the form that clients and monitors parse.
pub const VERSION: &str = "3.9.6-synod, built on 2026-09-03 19:29 UTC";

/// What ZooKeeper says while it has no leader.
pub(crate) const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

/// Why a command that shows paths or resets counters is refused.
pub(crate) const NEEDS_LOGIN: &str =
    "this command has no login, so it is refused while authentication is on";

/// ZooKeeper's default for the mask of its trace log.
const TRACE_MASK_DEFAULT: i64 = 306;

/// Names and values, in their order.
pub(crate) type Lines = Vec<(&'static str, Value)>;

/// What is known of a node from the start of its process.
#[derive(Debug)]
pub struct Process {
    /// The port without TLS, if there is one.
    pub port: Option<u16>,
    /// The port with TLS, if there is one.
    pub secure_port: Option<u16>,
    /// The directory of the data.
    pub data_directory: String,
    /// The name of the machine.
    pub host_name: String,
    /// The release of the kernel.
    pub os_version: String,
    /// Monitors may set it and read it back. Nothing is traced.
    pub trace_mask: TraceMask,
}

/// The mask of ZooKeeper's trace log.
#[derive(Debug)]
pub struct TraceMask(AtomicI64);

impl Default for TraceMask {
    fn default() -> Self {
        Self(AtomicI64::new(TRACE_MASK_DEFAULT))
    }
}

impl TraceMask {
    pub(crate) fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn set(&self, mask: i64) -> i64 {
        self.0.store(mask, Ordering::Relaxed);
        mask
    }
}

impl Process {
    /// Some clients read the version here. What ZooKeeper says about its Java is missing.
    pub(crate) fn environment(&self) -> Lines {
        let os = match std::env::consts::OS {
            "linux" => "Linux",
            "macos" => "Mac OS X",
            other => other,
        };
        let architecture = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            other => other,
        };
        vec![
            ("zookeeper.version", VERSION.into()),
            ("host.name", self.host_name.as_str().into()),
            ("os.name", os.into()),
            ("os.arch", architecture.into()),
            ("os.version", self.os_version.as_str().into()),
        ]
    }
}

/// What only the host knows of a node that serves.
#[derive(Clone, Debug)]
pub struct Host {
    /// The members, this one included. ZooKeeper's id of each is its position, from 1.
    pub members: Vec<Member>,
    /// The position of this node among the members.
    pub own: usize,
    /// The position of the leader; `None` during an election.
    pub leader: Option<usize>,
    /// The leader's term.
    pub term: u64,
    /// Whether a client without a login may do everything.
    pub is_open: bool,
    /// The size of the data on disk.
    pub data_bytes: u64,
    /// How many file descriptors are open, and how many may be, if that is known.
    pub descriptors: Option<(u64, u64)>,
    /// For how long the node has been serving.
    pub uptime: Duration,
    /// For how long the term has lasted, as far as this node has seen.
    pub term_uptime: Duration,
    /// The present.
    pub moment: Moment,
}

/// A member of the cluster.
#[derive(Clone, Debug)]
pub struct Member {
    /// Where the others reach it: the host.
    pub host: String,
    /// Where the others reach it: the port.
    pub port: u16,
    /// Whether it has a vote.
    pub votes: bool,
    /// Whether this node has a connection to it. Only a leader finds that out.
    pub is_connected: bool,
}

impl Member {
    pub(crate) fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    pub(crate) fn role(&self) -> &'static str {
        if self.votes { "participant" } else { "observer" }
    }
}

/// What a node is among the others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Mode {
    Standalone,
    Leader,
    Follower,
    Observer,
}

impl Mode {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Standalone => "standalone",
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Observer => "observer",
        }
    }
}

impl Host {
    pub(crate) fn mode(&self) -> Mode {
        match &self.members[..] {
            [_] => Mode::Standalone,
            _ if self.leader == Some(self.own) => Mode::Leader,
            members if members[self.own].votes => Mode::Follower,
            _ => Mode::Observer,
        }
    }

    pub(crate) fn server_id(&self) -> usize {
        if self.mode() == Mode::Standalone { 0 } else { self.own + 1 }
    }

    /// The other members that are connected, with or without a vote.
    pub(crate) fn connected(&self, votes: bool) -> impl Iterator<Item = &Member> {
        let others = self.members.iter().enumerate().filter(|(at, _)| *at != self.own);
        others.map(|(_, it)| it).filter(move |it| it.is_connected && it.votes == votes)
    }
}

/// A node that serves, and is asked.
#[derive(Debug)]
pub struct Server<'a, S> {
    /// Its connections.
    pub hub: &'a S,
    /// Its state.
    pub reader: &'a Reader,
    /// What the operator decided.
    pub options: &'a Options,
    /// Its process.
    pub process: &'a Process,
    /// What only the host knows.
    pub host: &'a Host,
}

/// A response to a monitor.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply<T> {
    /// The command was carried out, or has failed.
    Done(T),
    /// The command needs a right. The host logs this for the audit.
    Refused(T),
}

/// The counters of a node at one moment.
pub(crate) struct Counters {
    pub(crate) traffic: Traffic,
    pub(crate) clients: Vec<Client>,
    pub(crate) outstanding: u64,
    pub(crate) totals: Totals,
}

impl<S: SharedHub> Server<'_, S> {
    pub(crate) fn counters(&self) -> Result<Counters, ReadError> {
        let (traffic, clients) = {
            let mut hub = self.hub.lock();
            (*hub.traffic(), hub.clients())
        };
        let mut totals = self.reader.tree_totals()?;
        if totals.znodes == 0 {
            // What the first client will find.
            totals = synod_znodes::Draft::found(0, 0).finish().growth;
        }
        // ZooKeeper counts its root twice.
        totals.znodes += 1;
        let outstanding = clients.iter().map(|client| client.outstanding).sum();
        Ok(Counters { traffic, clients, outstanding, totals })
    }

    /// The gauges of `mntr`. `askers` is 1 if the monitor's own connection counts.
    pub(crate) fn monitored(&self, askers: usize) -> Result<Lines, ReadError> {
        let Counters { traffic, clients, outstanding, totals } = self.counters()?;
        let Traffic { latency_ms, response_bytes, .. } = traffic;
        let mode = self.host.mode();
        let history = self.reader.revision().0 - self.reader.compact_revision().0.max(0);
        let mut lines = vec![
            ("version", VERSION.into()),
            ("server_state", mode.name().into()),
            ("avg_latency", latency_ms.average().into()),
            ("max_latency", latency_ms.max.unwrap_or(0).into()),
            ("min_latency", latency_ms.min.unwrap_or(0).into()),
            ("packets_received", traffic.received.into()),
            ("packets_sent", traffic.sent.into()),
            ("num_alive_connections", (clients.len() + askers).into()),
            ("outstanding_requests", outstanding.into()),
            ("znode_count", totals.znodes.into()),
            ("watch_count", self.hub.lock().watches().len().into()),
            ("ephemerals_count", totals.ephemerals.into()),
            ("approximate_data_size", totals.data_bytes.into()),
            ("global_sessions", self.reader.sessions().len().into()),
            ("local_sessions", 0.into()),
            ("last_client_response_size", size(response_bytes.last)),
            ("max_client_response_size", size(response_bytes.max)),
            ("min_client_response_size", size(response_bytes.min)),
            ("auth_failed_count", traffic.failed_logins.into()),
            ("connection_drop_probability", 0.0.into()),
            ("uptime", whole_ms(self.host.uptime).into()),
            ("synod_uncompacted_revisions", history.into()),
        ];
        if let Some((open, max)) = self.host.descriptors {
            lines.push(("open_file_descriptor_count", open.into()));
            lines.push(("max_file_descriptor_count", max.into()));
        }
        lines.extend(self.monitored_of_ensemble(mode));
        Ok(lines)
    }

    fn monitored_of_ensemble(&self, mode: Mode) -> Lines {
        let state = match mode {
            Mode::Standalone => return Vec::new(),
            Mode::Leader => "leading - broadcast",
            Mode::Follower => "following - broadcast",
            Mode::Observer => "observing - broadcast",
        };
        let voters = self.host.members.iter().filter(|member| member.votes).count();
        let mut lines = vec![("peer_state", state.into()), ("quorum_size", voters.into())];
        if mode == Mode::Leader {
            let [followers, observers] = [true, false].map(|it| self.host.connected(it).count());
            lines.extend([
                ("learners", (followers + observers).into()),
                ("synced_followers", followers.into()),
                ("synced_non_voting_followers", 0.into()),
                ("synced_observers", observers.into()),
                ("pending_syncs", 0.into()),
                ("leader_uptime", whole_ms(self.host.term_uptime).into()),
                ("last_proposal_size", size(None)),
                ("max_proposal_size", size(None)),
                ("min_proposal_size", size(None)),
            ]);
        }
        lines
    }

    /// What the operator decided, with the names of ZooKeeper's configuration file.
    pub(crate) fn configuration(&self) -> Lines {
        let port = |port: Option<u16>| port.map_or(-1, i32::from).into();
        let directory = || self.process.data_directory.as_str().into();
        vec![
            ("clientPort", port(self.process.port)),
            ("secureClientPort", port(self.process.secure_port)),
            ("dataDir", directory()),
            ("dataDirSize", self.host.data_bytes.into()),
            ("dataLogDir", directory()),
            ("dataLogSize", self.host.data_bytes.into()),
            ("tickTime", whole_ms(MARGIN).into()),
            ("maxClientCnxns", 0.into()),
            ("minSessionTimeout", whole_ms(self.options.timeout_min).into()),
            ("maxSessionTimeout", whole_ms(self.options.timeout_max).into()),
            ("clientPortListenBacklog", (-1).into()),
            ("serverId", self.host.server_id().into()),
        ]
    }

    /// All sessions, by the tick at which they expire. For those of other nodes, that is the latest possible one.
    pub(crate) fn expiries(&self) -> Result<BTreeMap<Instant, Vec<i64>>, ReadError> {
        let clients = self.hub.lock().clients();
        let own = clients.iter().filter_map(|client| client.session);
        let own: BTreeMap<_, _> = own.map(|it| (it.id, it.pulse.deadline())).collect();
        let mut all: BTreeMap<Instant, Vec<i64>> = BTreeMap::new();
        for session in self.reader.sessions() {
            let Some((_, lease_ms)) = self.reader.session(session)? else { continue };
            let timeout = Lifetime::of_lease(Duration::from_millis(lease_ms.into()), None).timeout;
            let deadline = own.get(&session).copied();
            let deadline = deadline.unwrap_or(self.host.moment.now.after(timeout));
            all.entry(next_tick(deadline)).or_default().push(session.0);
        }
        Ok(all)
    }

    /// The ephemeral znodes of each session that has some.
    pub(crate) fn ephemerals(&self) -> Result<BTreeMap<i64, Vec<String>>, ReadError> {
        let mut all: BTreeMap<i64, Vec<String>> = BTreeMap::new();
        for session in self.reader.sessions() {
            let keys = self.reader.lease_keys(session)?;
            for path in keys.iter().filter_map(|key| key.strip_prefix(TREE_PREFIX)) {
                all.entry(session.0).or_default().push(String::from_utf8_lossy(path).into_owned());
            }
        }
        Ok(all)
    }

    /// The watches on data, each with its session.
    pub(crate) fn watches(&self) -> Vec<(String, i64)> {
        let hub = self.hub.lock();
        let watches = hub.watches().on_data();
        watches.filter_map(|(path, id)| Some((path.to_owned(), hub.session(id)?.0))).collect()
    }

    /// How many connections watch how many paths, and how many watches these are.
    pub(crate) fn watch_summary(&self) -> [usize; 3] {
        let watches = self.watches();
        let sessions: BTreeSet<_> = watches.iter().map(|(_, session)| session).collect();
        let paths: BTreeSet<_> = watches.iter().map(|(path, _)| path).collect();
        [sessions.len(), paths.len(), watches.len()]
    }
}

/// Collects the values of each key.
pub(crate) fn grouped<K: Ord, V>(pairs: impl IntoIterator<Item = (K, V)>) -> BTreeMap<K, Vec<V>> {
    let mut groups: BTreeMap<K, Vec<V>> = BTreeMap::new();
    for (key, value) in pairs {
        groups.entry(key).or_default().push(value);
    }
    groups
}

/// ZooKeeper lists expiries by tick.
pub(crate) fn next_tick(instant: Instant) -> Instant {
    Instant(instant.0.next_multiple_of(whole_ms(MARGIN) * 1000))
}

pub(crate) fn whole_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A size; -1 if none was measured.
fn size(bytes: Option<u64>) -> Value {
    bytes.map_or(json!(-1), Value::from)
}

/// Sizes as the admin server has them.
pub(crate) fn buffer_sizes(bytes: Summary) -> Value {
    json!({
        "last_buffer_size": size(bytes.last),
        "min_buffer_size": size(bytes.min),
        "max_buffer_size": size(bytes.max),
    })
}

/// `name`, `separator`, `value` and a line end, for each line.
pub(crate) fn text_of(lines: &Lines, prefix: &str, separator: char) -> String {
    let line = |(name, value): &(&str, Value)| match value {
        Value::String(text) => format!("{prefix}{name}{separator}{text}\n"),
        number => format!("{prefix}{name}{separator}{number}\n"),
    };
    lines.iter().map(line).collect()
}

/// ZooKeeper's abbreviation for the last request of a connection.
pub(crate) fn last_operation(traffic: &Traffic) -> &'static str {
    let Some(last) = traffic.last else { return "NA" };
    let Some(operation) = last.operation else { return "SESS" };
    match operation {
        Operation::Create
        | Operation::CreateAndStat
        | Operation::CreateContainer
        | Operation::CreateTtl => "CREA",
        Operation::Delete => "DELE",
        Operation::Exists => "EXIS",
        Operation::GetData => "GETD",
        Operation::SetData => "SETD",
        Operation::GetAcl => "GETA",
        Operation::SetAcl => "SETA",
        Operation::GetChildren | Operation::GetChildrenAndStat => "GETC",
        Operation::Sync => "SYNC",
        Operation::Ping => "PING",
        Operation::Check => "CHEC",
        Operation::Multi => "MULT",
        Operation::MultiRead => "MLTR",
        Operation::Reconfig => "RECO",
        Operation::CheckWatches => "CHKW",
        Operation::RemoveWatches => "REMW",
        Operation::SetWatches | Operation::SetWatchesAndPersistent => "SETW",
        Operation::AddWatch => "ADDW",
        Operation::GetEphemerals => "GETE",
        Operation::CountDescendants => "GETACN",
        Operation::WhoAmI => "HOMI",
        Operation::Close => "CLOS",
        // ZooKeeper does not count a login as a request of the session.
        Operation::Auth | Operation::Sasl => "SESS",
    }
}
