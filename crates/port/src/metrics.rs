//! Counters of calls, and the page that reports them.
//!
//! [`page`] writes them for Prometheus. Metrics that mean the same as in etcd have etcd's names, so
//! that its dashboards and alerts work.
//!
//! # Invariants
//! Counting a gRPC call costs a few additions to atomics. It never waits, and allocates only the wrappers
//! of bodies.

mod bodies;
mod calls;
mod checks;
pub(crate) mod count;
mod durations;
pub(crate) mod page;
mod process;
pub(crate) mod protocols;
mod services;
pub(crate) mod text;

use calls::Calls;
use checks::Checks;
use count::RunningCall;
use protocols::{ProtocolCounters, Protocols};
use services::Services;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A member's counters; clones share them.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    shared: Arc<Counters>,
}

#[derive(Debug, Default)]
struct Counters {
    calls: Calls,
    received_bytes: AtomicU64,
    sent_bytes: AtomicU64,
    healthy: AtomicU64,
    unhealthy: AtomicU64,
    checks: Checks,
    protocols: Protocols,
    services: Services,
}

impl Metrics {
    /// Adds the counters of a protocol to the page.
    #[must_use]
    pub fn add_protocol(&self, name: &'static str) -> Arc<ProtocolCounters> {
        self.shared.protocols.add(name)
    }

    /// Adds the metrics of a service to the page. `write` runs for each request of it, and must not wait for other nodes.
    pub fn add_families(&self, write: impl Fn(&mut text::Text) + Send + Sync + 'static) {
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

    /// Counts the begin of the call at `path`, which must exist.
    pub(crate) fn begin(&self, path: &str) -> RunningCall {
        let call = self.shared.calls.at(path).expect("the interfaces have this call");
        RunningCall::begin(call.clone())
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
