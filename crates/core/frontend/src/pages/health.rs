//! The state of the member, for load balancers and supervisors: `/health` as in all versions of
//! etcd, and `/livez` and `/readyz` as in etcd since 3.5.11.

use crate::metrics::Metrics;
use crate::reply;
use bytes::Bytes;
use synod_access::{Access, AlarmKind, Failure, Inability, Refused};
use synod_mvcc::{KeyRange, Range, RangeEnd};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Response, StatusCode};

/// The member that is checked, and the words for its failures.
#[derive(Clone, Copy)]
pub(super) struct Health<'a> {
    pub(super) node: &'a Access,
    pub(super) status_of: fn(Failure) -> Status,
}

/// A query string. Values are compared without decoding: the names of checks need no escapes.
pub(super) struct Query<'a>(pub(super) &'a str);

impl<'a> Query<'a> {
    fn values(&self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let pairs = self.0.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        pairs.filter(move |pair| pair.0 == name).map(|pair| pair.1)
    }

    fn has(&self, name: &'a str, value: &str) -> bool {
        self.values(name).any(|found| found == value)
    }
}

/// One of the checks behind `/livez` and `/readyz`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Check {
    /// Fails while the alarm CORRUPT is raised, or the member is quarantined.
    DataCorruption,
    /// Reads the local state.
    SerializableRead,
    /// Reads linearizably, which the cluster has to confirm.
    LinearizableRead,
    /// A learner serves few requests, so load balancers should leave it out.
    NonLearner,
    /// Fails until the member has had all its data once, so that a rolling change waits for it.
    Complete,
    /// Fails while the certificate for clients is expired. The probe itself may use a port without TLS.
    Certificate,
}

impl Check {
    const fn name(self) -> &'static str {
        match self {
            Self::DataCorruption => "data_corruption",
            Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
            Self::Complete => "complete",
            Self::Certificate => "certificate",
        }
    }

    async fn run(self, member: Health<'_>) -> Result<(), Status> {
        match self {
            Self::DataCorruption if alarms(member).any(|kind| kind == AlarmKind::Corrupt) => {
                Err(Status::data_loss("alarm activated: CORRUPT"))
            }
            Self::DataCorruption if is_quarantined(member.node) => {
                Err(Status::data_loss("the member differs from the majority"))
            }
            Self::DataCorruption => Ok(()),
            Self::SerializableRead => read_locally(member).await,
            Self::LinearizableRead => read(member).await,
            Self::NonLearner if member.node.status().learner => {
                Err((member.status_of)(Failure::Refused(Refused::Learner)))
            }
            Self::NonLearner => Ok(()),
            Self::Complete => {
                let Some(judge) = member.node.environment().judge.get() else { return Ok(()) };
                let gaps = judge.incompleteness().await.map_err(member.status_of)?;
                gaps.map_or(Ok(()), |gaps| Err(Status::unavailable(gaps)))
            }
            Self::Certificate => {
                let judge = member.node.environment().judge.get();
                let expired = judge.and_then(|judge| judge.expired_certificate());
                expired.map_or(Ok(()), |expired| Err(Status::unavailable(expired)))
            }
        }
    }
}

const LIVE: &[Check] = &[Check::SerializableRead];
const READY: &[Check] = &[
    Check::DataCorruption,
    Check::SerializableRead,
    Check::LinearizableRead,
    Check::NonLearner,
    Check::Complete,
    Check::Certificate,
];

/// Answers `/livez` and `/readyz`, and the checks below them. `None` if `path` does not exist.
pub(super) async fn probe(
    member: Health<'_>,
    metrics: &Metrics,
    path: &str,
    query: Query<'_>,
) -> Option<Response<Body>> {
    let mut parts = path.strip_prefix('/')?.splitn(2, '/');
    let (kind, all) = match parts.next() {
        Some("livez") => ("livez", LIVE),
        Some("readyz") => ("readyz", READY),
        _ => return None,
    };
    let one = parts.next();
    if one.is_some_and(|one| !all.iter().any(|check| check.name() == one)) {
        return None;
    }
    let has_judge = member.node.environment().judge.get().is_some();
    let wanted = |check: &&Check| match one {
        Some(one) => check.name() == one,
        None if matches!(check, Check::Complete | Check::Certificate) && !has_judge => false,
        None => !query.has("exclude", check.name()),
    };
    let mut report = String::new();
    let mut failed = false;
    for check in all.iter().filter(wanted) {
        let result = check.run(member).await;
        failed |= result.is_err();
        metrics.count_check(kind, check.name(), result.is_ok());
        report += &match result {
            Ok(()) => format!("[+]{} ok\n", check.name()),
            Err(status) => format!("[-]{} failed: {}\n", check.name(), status.message()),
        };
    }
    if path == "/readyz" && member.node.environment().availability.is_stopping() {
        failed = true;
        report += "[-]shutdown failed: the node is stopping\n";
    }
    if path == "/readyz" && member.node.environment().availability.is_faulty() {
        failed = true;
        report += "[-]able failed: the node cannot do its work; `synod cluster health` says why\n";
    }
    if failed {
        return Some(reply::error(StatusCode::SERVICE_UNAVAILABLE, &report));
    }
    let verbose = query.values("verbose").next().is_some();
    let report = if verbose { report } else { String::new() };
    Some(reply::text(StatusCode::OK, report + "ok\n"))
}

/// Answers `/health`. Returns whether the member is healthy, too.
pub(super) async fn health(member: Health<'_>, query: Query<'_>) -> (Response<Body>, bool) {
    let serializable = query.has("serializable", "true");
    let alarm = alarms(member).filter(|kind| !query.has("exclude", kind.name())).max();
    let reason = if let Some(kind) = alarm {
        Some(format!("ALARM {}", kind.name()))
    } else if !serializable && member.node.leadership().leader.is_none() {
        Some("RAFT NO LEADER".to_owned())
    } else {
        let read = if serializable { read_locally(member).await } else { read(member).await };
        read.err().map(|status| format!("RANGE ERROR:{}", status.message()))
    };
    match reason {
        None => {
            let body = r#"{"health":"true","reason":""}"#;
            (reply::of(StatusCode::OK, reply::TEXT, body), true)
        }
        Some(reason) => {
            let reason = serde_json::Value::from(reason);
            let body = format!(r#"{{"health":"false","reason":{reason}}}"#);
            (reply::error(StatusCode::SERVICE_UNAVAILABLE, &body), false)
        }
    }
}

fn is_quarantined(node: &Access) -> bool {
    node.environment().availability.inability() == Some(Inability::Quarantined)
}

/// The kinds of the alarms that this member knows.
fn alarms(member: Health<'_>) -> impl Iterator<Item = AlarmKind> + use<> {
    member.node.known_alarms().into_iter().map(|alarm| alarm.kind)
}

/// Reads linearizably. Fails if the cluster does not confirm the read.
async fn read(member: Health<'_>) -> Result<(), Status> {
    member.node.linearize().await.map_err(member.status_of)?;
    read_locally(member).await
}

/// Reads the local state. Fails if this member cannot read its data.
async fn read_locally(Health { node, status_of }: Health<'_>) -> Result<(), Status> {
    // A restart would not help, and the cluster may need its vote.
    if is_quarantined(node) {
        return Ok(());
    }
    if let Some(reason) = node.status().errors.first() {
        return Err(status_of(Failure::Fatal(reason.clone())));
    }
    let first = KeyRange { start: Bytes::from_static(&[0]), end: RangeEnd::Single };
    // Nothing refuses the node itself a stale read of the newest revision, so an error means damage.
    let read = node.reader().await.map_err(status_of)?.range_stale(&Range::of(first));
    read.map(drop).map_err(|error| status_of(Failure::Fatal(error.to_string())))
}
