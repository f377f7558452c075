//! Counters of requests, and the page that reports them.
//!
//! [`page`] writes them for Prometheus. Metrics that mean the same as in etcd have etcd's names, so
//! that its dashboards and alerts work. A request counts under its call ([`calls`], [`protocols`]), and for its
//! key space and protocol ([`activity`]).
//!
//! # Invariants
//! - Counting a gRPC call costs a few additions to atomics, and allocates only the wrappers of bodies. These counters take
//!   a lock only for a request that begins a step of [`traffic`], or is among the [`slow`] ones.
//! - Nothing runs while there are no requests.
//! - The port of a team shows no requests to other key spaces.

mod accounted;
pub(crate) mod activity;
mod bodies;
mod calls;
mod checks;
pub(crate) mod count;
pub(crate) mod outcome;
pub(crate) mod page;
mod peers;
pub(crate) mod protocols;
pub(crate) mod request_id;
pub(crate) mod running;
mod services;
mod slow;
#[cfg(test)]
mod tests;
pub(crate) mod traffic;

use crate::accounting::Accounting;
use crate::usage::Usage;
pub(crate) use accounted::AccountedCall;
use activity::NodeActivity;
use calls::Calls;
use checks::Checks;
use count::RunningCall;
use protocols::{ProtocolCounters, Protocols};
use services::Services;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use synod_api::synod::monitoring::v1::SlowRequest;
use synod_metrics::Text;
use tonic::codegen::http::Request;
use traffic::TrafficStep;

/// The name of gRPC and its JSON gateway among the protocols.
pub const GRPC_PROTOCOL: &str = "etcd";

/// A member's counters for one key space; clones share them.
#[derive(Clone, Debug)]
pub struct Metrics {
    shared: Arc<Counters>,
}

#[derive(Debug)]
struct Counters {
    /// Empty for the default one.
    key_space: String,
    node: Arc<NodeActivity>,
    accounting: Accounting,
    calls: Calls,
    received_bytes: AtomicU64,
    sent_bytes: AtomicU64,
    healthy: AtomicU64,
    unhealthy: AtomicU64,
    checks: Checks,
    protocols: Protocols,
    services: Services,
}

impl Default for Metrics {
    /// Those of the default key space of a new node.
    fn default() -> Self {
        Self::new(String::new(), Arc::default())
    }
}

impl Metrics {
    fn new(key_space: String, node: Arc<NodeActivity>) -> Self {
        let counters = Counters {
            calls: Calls::new(&node.of(&key_space, GRPC_PROTOCOL)),
            accounting: node.accounting.in_key_space(&key_space),
            key_space,
            node,
            received_bytes: AtomicU64::new(0),
            sent_bytes: AtomicU64::new(0),
            healthy: AtomicU64::new(0),
            unhealthy: AtomicU64::new(0),
            checks: Checks::default(),
            protocols: Protocols::default(),
            services: Services::default(),
        };
        Self { shared: Arc::new(counters) }
    }

    /// New counters for a team's key space on the same node. Those of the default key space cover its requests, too.
    #[must_use]
    pub fn for_key_space(&self, name: &str) -> Self {
        Self::new(name.to_owned(), Arc::clone(&self.shared.node))
    }

    /// The node's requests of the last hour, by protocol and then by time. Steps without requests are left out. A team's key
    /// space has none.
    #[must_use]
    pub fn traffic(&self) -> Vec<TrafficStep> {
        if self.shared.key_space.is_empty() { self.shared.node.traffic() } else { Vec::new() }
    }

    /// The slowest requests of the last minutes, the slowest first, without their `member`.
    #[must_use]
    pub fn slow_requests(&self) -> Vec<SlowRequest> {
        let mut requests = self.shared.node.slow_requests();
        requests.retain(|request| self.covers(&request.key_space));
        requests
    }

    /// Where the protocols of this key space report what their clients do.
    #[must_use]
    pub fn usage(&self) -> Usage {
        self.shared.node.usage.in_key_space(&self.shared.key_space)
    }

    /// Where the protocols of this key space account their requests.
    #[must_use]
    pub fn accounting(&self) -> &Accounting {
        &self.shared.accounting
    }

    fn covers(&self, key_space: &str) -> bool {
        self.shared.key_space.is_empty() || self.shared.key_space == key_space
    }

    /// Adds the counters of a protocol to the page.
    #[must_use]
    pub fn add_protocol(&self, name: &'static str) -> Arc<ProtocolCounters> {
        self.shared.protocols.add(name, self.shared.node.of(&self.shared.key_space, name))
    }

    /// Adds the metrics of a service to the page. `write` runs for each request of it, and must not wait for other nodes.
    pub fn add_families(&self, write: impl Fn(&mut Text) + Send + Sync + 'static) {
        self.shared.services.add(Box::new(write));
    }

    /// Counts a request for `/health`.
    pub(crate) fn count_health(&self, good: bool) {
        let counter = if good { &self.shared.healthy } else { &self.shared.unhealthy };
        add(counter, 1);
    }

    /// Counts the result of one check of `/livez` or `/readyz`, which is its `kind`.
    pub(crate) fn count_check(&self, kind: &'static str, name: &'static str, good: bool) {
        self.shared.checks.count(kind, name, good);
    }

    /// Counts the begin of a gRPC call; `None` if the API has no such call.
    pub(crate) fn begin<T>(
        &self,
        request: &Request<T>,
        client: Option<IpAddr>,
    ) -> Option<RunningCall> {
        let call = self.shared.calls.at(request.uri().path())?;
        Some(RunningCall::begin(Arc::clone(call), request.headers(), client))
    }

    /// Counts bytes of messages from clients, with their frames.
    pub(crate) fn count_received(&self, bytes: usize) {
        add(&self.shared.received_bytes, bytes as u64);
    }

    /// Counts bytes of messages to clients, with their frames.
    pub(crate) fn count_sent(&self, bytes: usize) {
        add(&self.shared.sent_bytes, bytes as u64);
    }
}

fn add(counter: &AtomicU64, amount: u64) {
    counter.fetch_add(amount, Ordering::Relaxed);
}

fn read(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

pub(crate) fn whole_microseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
