//! Counters of gRPC calls, by service, call and outcome.

use super::durations::Durations;
use super::{add, read};
use crate::grpc::pool;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tonic::Code;

/// The number of status codes that gRPC has.
const CODES: usize = 17;

/// The names of the codes in `grpc_server_handled_total`, by number.
pub(super) const CODE_NAMES: [&str; CODES] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

/// The counters of all calls, by path.
#[derive(Debug)]
pub(super) struct Calls {
    by_path: BTreeMap<String, Arc<Call>>,
}

/// The counters of one call.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) service: String,
    pub(super) name: String,
    /// How Prometheus calls the kind of call: `unary`, `server_stream` and so on.
    pub(super) kind: &'static str,
    started: AtomicU64,
    handled: [AtomicU64; CODES],
    /// Of unary calls.
    pub(super) durations: Durations,
}

impl Default for Calls {
    fn default() -> Self {
        let services: Vec<_> = pool().services().collect();
        let calls = services.iter().flat_map(|service| service.methods().collect::<Vec<_>>());
        let counted = calls.map(|call| {
            let service = call.parent_service().full_name().to_owned();
            let kind = match (call.is_client_streaming(), call.is_server_streaming()) {
                (false, false) => "unary",
                (false, true) => "server_stream",
                (true, false) => "client_stream",
                (true, true) => "bidi_stream",
            };
            let path = format!("/{service}/{}", call.name());
            (path, Arc::new(Call::new(service, call.name().to_owned(), kind)))
        });
        Self { by_path: counted.collect() }
    }
}

impl Calls {
    pub(super) fn at(&self, path: &str) -> Option<&Arc<Call>> {
        self.by_path.get(path)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Call> {
        self.by_path.values().map(Arc::as_ref)
    }
}

impl Call {
    fn new(service: String, name: String, kind: &'static str) -> Self {
        Self {
            service,
            name,
            kind,
            started: AtomicU64::default(),
            handled: Default::default(),
            durations: Durations::default(),
        }
    }

    pub(super) fn is_stream(&self) -> bool {
        self.kind != "unary"
    }

    pub(super) fn start(&self) {
        add(&self.started, 1);
    }

    pub(super) fn handle(&self, code: Code, took: Duration) {
        add(&self.handled[code as usize], 1);
        if !self.is_stream() {
            self.durations.add(took);
        }
    }

    pub(super) fn started(&self) -> u64 {
        read(&self.started)
    }

    pub(super) fn handled(&self) -> [u64; CODES] {
        self.handled.each_ref().map(read)
    }
}
