//! Counts the requests of a connection for the node's metrics and its accounting.

use parking_lot::{Mutex, MutexGuard};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use synod_access::Access;
use synod_frontend::accounting::{
    Accounting, Cause, Held, Object, Part, RequestError, Resource, Throttle,
};
use synod_frontend::usage::Usage;
use synod_frontend::{
    Metrics, OpenConnection, Outcome, ProtocolCounters, RequestCounters, RequestDetails, RequestId,
};
use synod_metrics::Stages;
use synod_mvcc::LeaseId;
use synod_zookeeper_rules::wire::{ErrorCode, Operation};
use synod_zookeeper_rules::{Asked, Responded};

/// The protocol's name in metrics.
const PROTOCOL: &str = "zookeeper";

/// The longest answer that ZooKeeper's clients accept by default.
pub(crate) const ANSWER_BYTES_ACCEPTED: usize = 1 << 20;

/// The counters of all connections of a node.
#[derive(Debug)]
pub(crate) struct Counters {
    protocol: Arc<ProtocolCounters>,
    /// In the order of [`Operation::ALL`], each from its first request.
    operations: Vec<OnceLock<Arc<RequestCounters>>>,
    /// The start of the clock that says when a request arrived.
    started: Instant,
    usage: Usage,
    accounting: Accounting,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Meter {
    counters: Arc<Counters>,
    client: IpAddr,
    wait: Mutex<Option<Wait>>,
    watches: Mutex<Held>,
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
        Arc::new(Self {
            protocol,
            operations,
            started,
            usage,
            accounting: metrics.accounting().clone(),
        })
    }

    pub(crate) fn connect(self: &Arc<Self>, client: IpAddr) -> Meter {
        let (counters, wait) = (Arc::clone(self), Mutex::default());
        let watches = self.accounting.hold(Resource::Watches, PROTOCOL, Some(client)).into();
        Meter { counters, client, wait, watches, _open: self.protocol.connect() }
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
        self.wait.lock()
    }

    /// See [`synod_zookeeper_rules::Outlet::watching`].
    pub(crate) fn set_watches(&self, paths: usize) {
        self.watches.lock().set(paths as u64);
    }

    /// The throttle for the client; `None` if it has no limits.
    pub(crate) fn throttle(&self, access: &Access) -> Option<Throttle> {
        self.counters.accounting.throttle(PROTOCOL, access)
    }

    /// Accounts a refusal that has no response.
    pub(crate) fn refuse(&self, call: &'static str, error: RequestError) {
        self.counters.protocol.refuse(call, Some(self.client), error);
    }

    /// See [`synod_zookeeper_rules::Outlet::ended`].
    pub(crate) fn count(
        &self,
        (asked, session): (Asked, Option<LeaseId>),
        response: Option<Responded<'_>>,
        access: &Access,
    ) {
        let outcome = match response.map(|it| ErrorCode::of(it.error)) {
            None => Outcome::Abandoned,
            Some(None) => Outcome::Done,
            // The client has asked whether its session still exists.
            Some(Some(ErrorCode::SessionExpired)) if asked.operation.is_none() => Outcome::Done,
            Some(Some(ErrorCode::SystemError)) => Outcome::Failed,
            Some(Some(_)) => Outcome::Refused,
        };
        let since = self.counters.started + Duration::from_micros(asked.at.0);
        let details = || RequestDetails {
            id: session.map_or(RequestId::None, |it| RequestId::InSession(it.0, asked.xid)),
            client: Some(self.client),
            stages: self.stages(since),
        };
        let protocol = &self.counters.protocol;
        let counters = match asked.operation {
            // A ping waits by design, until its session is renewed together with others.
            Some(Operation::Ping) => return,
            Some(operation) => self.counters.of(operation),
            None if outcome == Outcome::Refused => &protocol.of("unsupported"),
            None => &protocol.of("createSession"),
        };
        let mut entry = counters.entry(Some(self.client));
        entry.set_user(access);
        entry.whole = response.map(|it| accounted(asked, it)).unwrap_or_default();
        if let Some(throttle) = self.throttle(access) {
            throttle.charge_bytes(entry.whole.sent_bytes);
        }
        counters.count(since, outcome, entry, details);
    }

    /// The time behind earlier requests of the connection counts as time in the queue.
    fn stages(&self, arrived: Instant) -> Stages {
        self.wait().map_or(Stages::ZERO, |Wait { since, stages }| Stages {
            queue: stages.queue + since.saturating_duration_since(arrived),
            ..stages
        })
    }
}

fn accounted(asked: Asked, Responded { error, bytes, path }: Responded<'_>) -> Part {
    let is_list =
        matches!(asked.operation, Some(Operation::GetChildren | Operation::GetChildrenAndStat));
    let object = path.map(|path| match is_list && !path.ends_with(b"/") {
        true => Object::parent_of_znode(&[&path[..], b"/"].concat().into()),
        false => Object::parent_of_znode(path),
    });
    let error = match ErrorCode::of(error) {
        Some(code) => cause(code).map(|it| it.named(code.name())),
        None if is_list && bytes > ANSWER_BYTES_ACCEPTED => {
            Some(Cause::TooLarge.named("a list of children above the default jute.maxbuffer"))
        }
        None => None,
    };
    let (received_bytes, sent_bytes) = (asked.bytes as u64, bytes as u64);
    Part { object: object.unwrap_or_default(), error, received_bytes, sent_bytes }
}

/// `None` for the errors on which ZooKeeper's recipes rely.
fn cause(code: ErrorCode) -> Option<Cause> {
    use ErrorCode::*;
    Some(match code {
        NoNode | NodeExists | BadVersion | NotEmpty | NoWatcher | RuntimeInconsistency
        | SessionMoved => return None,
        SystemError | NotReadOnly => Cause::Unavailable,
        MarshallingError | BadArguments | NoChildrenForEphemerals | InvalidAcl => Cause::Invalid,
        Unimplemented | ReconfigDisabled => Cause::Unsupported,
        NoAuth => Cause::Denied,
        AuthFailed => Cause::Login,
        SessionExpired => Cause::Expired,
    })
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
