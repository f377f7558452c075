//! Counts the requests of a connection for the node's metrics.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use synod_frontend::usage::Usage;
use synod_frontend::{
    Metrics, OpenConnection, Outcome, ProtocolCounters, RequestCounters, RequestDetails, RequestId,
};
use synod_metrics::Stages;
use synod_mvcc::LeaseId;
use synod_zookeeper_rules::Asked;
use synod_zookeeper_rules::wire::{ErrorCode, Operation};

/// The protocol's name in metrics.
const PROTOCOL: &str = "zookeeper";

/// The counters of all connections of a node.
#[derive(Debug)]
pub(crate) struct Counters {
    protocol: Arc<ProtocolCounters>,
    /// In the order of [`Operation::ALL`], each from its first request.
    operations: Vec<OnceLock<Arc<RequestCounters>>>,
    /// The start of the clock that says when a request arrived.
    started: Instant,
    usage: Usage,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Meter {
    counters: Arc<Counters>,
    client: IpAddr,
    wait: Mutex<Option<Wait>>,
    _open: OpenConnection,
}

/// The wait for the cluster that the next responses have shared.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wait {
    pub(crate) since: Instant,
    pub(crate) stages: Stages,
}

impl Counters {
    pub(crate) fn new(metrics: &Metrics, started: Instant) -> Arc<Self> {
        let operations = Operation::ALL.iter().map(|_| OnceLock::new()).collect();
        let (protocol, usage) = (metrics.add_protocol(PROTOCOL), metrics.usage());
        Arc::new(Self { protocol, operations, started, usage })
    }

    pub(crate) fn connect(self: &Arc<Self>, client: IpAddr) -> Meter {
        let (counters, wait) = (Arc::clone(self), Mutex::default());
        Meter { counters, client, wait, _open: self.protocol.connect() }
    }

    fn of(&self, operation: Operation) -> &RequestCounters {
        let at = Operation::ALL.iter().position(|it| *it == operation).expect("it lists all");
        self.operations[at].get_or_init(|| self.protocol.of(name(operation)))
    }
}

impl Meter {
    pub(crate) fn usage(&self) -> &Usage {
        &self.counters.usage
    }

    /// The wait of the requests that end next. A retry adds to it.
    pub(crate) fn wait(&self) -> MutexGuard<'_, Option<Wait>> {
        self.wait.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// See [`synod_zookeeper_rules::Outlet::ended`].
    pub(crate) fn count(&self, asked: Asked, session: Option<LeaseId>, error: Option<i32>) {
        let outcome = match error {
            None => Outcome::Abandoned,
            Some(0) => Outcome::Done,
            Some(error) if error == ErrorCode::SystemError.number() => Outcome::Failed,
            Some(_) => Outcome::Refused,
        };
        let since = self.counters.started + Duration::from_micros(asked.at.0);
        let details = || RequestDetails {
            id: session.map_or(RequestId::None, |it| RequestId::InSession(it.0, asked.xid)),
            client: Some(self.client),
            stages: self.stages(since),
        };
        let protocol = &self.counters.protocol;
        match asked.operation {
            // A ping waits by design, until its session is renewed together with others.
            Some(Operation::Ping) => {}
            Some(operation) => self.counters.of(operation).count(since, outcome, details),
            None if outcome == Outcome::Refused => {
                protocol.of("unsupported").count(since, outcome, details);
            }
            None => protocol.of("createSession").count(since, outcome, details),
        }
    }

    /// The time behind earlier requests of the connection counts as time in the queue.
    fn stages(&self, arrived: Instant) -> Stages {
        self.wait().map_or(Stages::ZERO, |Wait { since, stages }| Stages {
            queue: stages.queue + since.saturating_duration_since(arrived),
            ..stages
        })
    }
}

/// The name that ZooKeeper has for it.
fn name(operation: Operation) -> &'static str {
    match operation {
        Operation::Create => "create",
        Operation::Delete => "delete",
        Operation::Exists => "exists",
        Operation::GetData => "getData",
        Operation::SetData => "setData",
        Operation::GetAcl => "getACL",
        Operation::SetAcl => "setACL",
        Operation::GetChildren => "getChildren",
        Operation::Sync => "sync",
        Operation::Ping => "ping",
        Operation::GetChildrenAndStat => "getChildren2",
        Operation::Check => "check",
        Operation::Multi => "multi",
        Operation::CreateAndStat => "create2",
        Operation::Reconfig => "reconfig",
        Operation::CheckWatches => "checkWatches",
        Operation::RemoveWatches => "removeWatches",
        Operation::CreateContainer => "createContainer",
        Operation::CreateTtl => "createTTL",
        Operation::MultiRead => "multiRead",
        Operation::Auth => "auth",
        Operation::SetWatches => "setWatches",
        Operation::Sasl => "sasl",
        Operation::GetEphemerals => "getEphemerals",
        Operation::CountDescendants => "getAllChildrenNumber",
        Operation::SetWatchesAndPersistent => "setWatches2",
        Operation::AddWatch => "addWatch",
        Operation::WhoAmI => "whoAmI",
        Operation::Close => "closeSession",
    }
}
