//! Counters of the connections and requests of protocols that have ports of their own.

use super::activity::{Activity, RequestDetails};
use super::calls::CALL_BOUNDS;
use super::outcome::Outcome;
use super::running::RunningRequest;
use super::{add, read};
use crate::accounting::{Cause, Entry, RequestError};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use synod_metrics::{Durations, Text};

/// The counters of all such protocols that a member serves.
#[derive(Debug, Default)]
pub(super) struct Protocols(Mutex<Vec<Arc<ProtocolCounters>>>);

/// The counters of one protocol.
#[derive(Debug)]
pub struct ProtocolCounters {
    name: &'static str,
    connections: AtomicU64,
    /// The names are in the protocol's code, so clients cannot add any.
    requests: Mutex<BTreeMap<&'static str, Arc<RequestCounters>>>,
    activity: Arc<Activity>,
}

/// The counters of one kind of request.
#[derive(Debug)]
pub struct RequestCounters {
    name: &'static str,
    outcomes: [AtomicU64; Outcome::LABELS.len()],
    durations: Durations,
    activity: Arc<Activity>,
}

/// Counts as a connection until it is dropped.
#[derive(Debug)]
pub struct OpenConnection(Arc<ProtocolCounters>);

impl Protocols {
    pub(super) fn add(&self, name: &'static str, activity: Arc<Activity>) -> Arc<ProtocolCounters> {
        let (connections, requests) = (AtomicU64::new(0), Mutex::default());
        let counters = Arc::new(ProtocolCounters { name, connections, requests, activity });
        self.0.lock().push(Arc::clone(&counters));
        counters
    }

    pub(super) fn write(&self, text: &mut Text) {
        let protocols = self.0.lock().clone();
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
            requests.extend(protocol.requests.lock().clone().into_iter().map(labelled));
        }
        let name = "synod_protocol_requests_total";
        text.family(name, "counter", "Requests of clients that have ended.");
        for ([protocol, request], counters) in &requests {
            for (outcome, count) in Outcome::LABELS.iter().zip(&counters.outcomes) {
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
        RunningRequest::begin(self.of(request))
    }

    /// The counters of the requests with this name. It takes a lock, so a protocol with tiny requests keeps them.
    pub fn of(&self, name: &'static str) -> Arc<RequestCounters> {
        let new = || {
            let (durations, activity) = (Durations::new(&CALL_BOUNDS), Arc::clone(&self.activity));
            Arc::new(RequestCounters { name, outcomes: Default::default(), durations, activity })
        };
        Arc::clone(self.requests.lock().entry(name).or_insert_with(new))
    }

    /// Accounts a refusal that ends a connection, such as a failed login. The metrics of requests do not count it.
    /// `call` is empty if it is not known.
    pub fn refuse(&self, call: &'static str, client: Option<IpAddr>, error: RequestError) {
        let mut entry = Entry::new(self.name, call, client);
        entry.whole.error = Some(error);
        self.activity.accounting.add(entry, Duration::ZERO);
    }

    /// The name of the protocol.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Counts a connection.
    pub fn connect(self: &Arc<Self>) -> OpenConnection {
        add(&self.connections, 1);
        OpenConnection(Arc::clone(self))
    }
}

impl RequestCounters {
    /// Begins the entry of such a request for the accounting.
    #[must_use]
    pub fn entry(&self, client: Option<IpAddr>) -> Entry {
        Entry::new(self.activity.protocol, self.name, client)
    }

    /// Counts and accounts a request that arrived at `since` and has just ended. `details` runs only if the request is among the slowest.
    pub fn count(
        &self,
        since: Instant,
        outcome: Outcome,
        entry: Entry,
        details: impl FnOnce() -> RequestDetails,
    ) {
        self.count_transfer(since, None, outcome, entry, details);
    }

    /// Like [`Self::count`], for a request whose `latency` may be only a part of its duration.
    pub(super) fn count_transfer(
        &self,
        since: Instant,
        latency: Option<Duration>,
        outcome: Outcome,
        mut entry: Entry,
        details: impl FnOnce() -> RequestDetails,
    ) {
        let now = Instant::now();
        let took = now.saturating_duration_since(since);
        add(&self.outcomes[outcome.label()], 1);
        self.durations.add(took);
        let latency = latency.unwrap_or(took);
        self.activity.count(self.name, (now, latency), outcome, details);
        if entry.whole.error.is_none() && entry.parts.is_empty() && outcome.is_failure(latency) {
            entry.whole.error = Some(match outcome {
                Outcome::Abandoned => Cause::Abandoned.named("no response"),
                _ => Cause::Unavailable.named("unavailable"),
            });
        }
        self.activity.accounting.add_at(now, entry, latency);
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
