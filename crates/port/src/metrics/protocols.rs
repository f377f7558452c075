//! Counters of the connections and requests of protocols that have ports of their own.

use super::durations::Durations;
use super::text::Text;
use super::{add, read};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use synod_backend::Failure;

/// How a request ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// It was carried out.
    Done,
    /// It was certainly not carried out.
    Refused,
    /// It may have been carried out.
    Unknown,
}

impl From<&Failure> for Outcome {
    fn from(failure: &Failure) -> Self {
        match failure {
            Failure::Refused(_) => Self::Refused,
            Failure::Unknown(_) | Failure::Fatal(_) => Self::Unknown,
        }
    }
}

/// The values of the label `outcome`, in the order of [`Outcome`].
const OUTCOMES: [&str; 3] = ["done", "refused", "unknown"];

/// The counters of all such protocols that a member serves.
#[derive(Debug, Default)]
pub(super) struct Protocols(Mutex<Vec<Arc<ProtocolCounters>>>);

/// The counters of one protocol.
#[derive(Debug, Default)]
pub struct ProtocolCounters {
    name: &'static str,
    connections: AtomicU64,
    /// The names are in the protocol's code, so clients cannot add any.
    requests: Mutex<BTreeMap<&'static str, Arc<RequestCounters>>>,
}

#[derive(Debug, Default)]
struct RequestCounters {
    outcomes: [AtomicU64; OUTCOMES.len()],
    durations: Durations,
}

/// Counts as a connection until it is dropped.
#[derive(Debug)]
pub(crate) struct OpenConnection(Arc<ProtocolCounters>);

/// A request that is counted when it is dropped: as unknown, unless it has ended.
#[derive(Debug)]
pub struct RunningRequest {
    counters: Arc<RequestCounters>,
    since: Instant,
    outcome: Outcome,
}

impl Protocols {
    pub(super) fn add(&self, name: &'static str) -> Arc<ProtocolCounters> {
        let counters = Arc::new(ProtocolCounters { name, ..ProtocolCounters::default() });
        lock(&self.0).push(Arc::clone(&counters));
        counters
    }

    pub(super) fn write(&self, text: &mut Text) {
        let protocols = lock(&self.0).clone();
        if protocols.is_empty() {
            return;
        }
        let name = "synod_protocol_connections";
        text.family(name, "gauge", "Open connections of clients.");
        let mut requests = Vec::new();
        for protocol in &protocols {
            text.sample(name, &[("protocol", protocol.name)], read(&protocol.connections));
            let labelled = |(request, counters)| {
                ([("protocol", protocol.name), ("request", request)], counters)
            };
            requests.extend(lock(&protocol.requests).clone().into_iter().map(labelled));
        }
        let name = "synod_protocol_requests_total";
        text.family(name, "counter", "Requests of clients that have ended.");
        for ([protocol, request], counters) in &requests {
            for (outcome, count) in OUTCOMES.iter().zip(&counters.outcomes) {
                text.sample(name, &[("outcome", outcome), *protocol, *request], read(count));
            }
        }
        let name = "synod_protocol_request_seconds";
        text.family(name, "histogram", "Duration of the requests of clients in seconds.");
        for (labels, counters) in &requests {
            text.histogram(name, labels, &counters.durations.histogram());
        }
    }
}

impl ProtocolCounters {
    /// Begins to count a request under its name.
    pub fn begin(&self, request: &'static str) -> RunningRequest {
        let counters = Arc::clone(lock(&self.requests).entry(request).or_default());
        RunningRequest { counters, since: Instant::now(), outcome: Outcome::Unknown }
    }

    pub(crate) fn name(&self) -> &'static str {
        self.name
    }

    pub(crate) fn connect(self: &Arc<Self>) -> OpenConnection {
        add(&self.connections, 1);
        OpenConnection(Arc::clone(self))
    }
}

impl OpenConnection {
    pub(crate) fn protocol(&self) -> &'static str {
        self.0.name
    }

    pub(crate) fn begin(&self, request: &'static str) -> RunningRequest {
        self.0.begin(request)
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

impl RunningRequest {
    /// Counts the request with its outcome.
    pub fn end(mut self, outcome: Outcome) {
        self.outcome = outcome;
    }
}

impl Drop for RunningRequest {
    fn drop(&mut self) {
        add(&self.counters.outcomes[self.outcome as usize], 1);
        self.counters.durations.add(self.since.elapsed());
    }
}

fn lock<T>(counters: &Mutex<T>) -> MutexGuard<'_, T> {
    // Counters are valid after every step.
    counters.lock().unwrap_or_else(PoisonError::into_inner)
}
