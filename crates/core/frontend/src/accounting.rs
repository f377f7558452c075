//! Accounts the requests, bytes, errors and time of every protocol to clients, users and objects.
//!
//! A protocol describes each request in an [`Entry`]. The node adds it to two tables, one by client and one by object (`table.rs`), and
//! keeps these tables in steps for an hour (`ledger.rs`). `synod top` and `synod doctor` read them as [`Accounts`].
//!
//! It also holds users to their limits: see [`Throttle`].
//!
//! # Invariants
//! - The memory has a fixed bound, however many clients and names there are. Light rows are merged into more general ones, so the
//!   totals stay right, and no row has a higher count than the true one.
//! - Nothing runs while there are no requests.
//! - Clients and objects never reach `/metrics`.

mod backlog;
mod buckets;
mod entry;
mod http_throttle;
mod ledger;
mod paced;
mod report;
mod table;
#[cfg(test)]
mod tests;
mod throttle;

pub use entry::{Cause, Entry, Object, Part, RequestError};
pub use http_throttle::HttpThrottle;
pub use ledger::KEPT_SECONDS;
pub use report::{Accounts, Holding, Period, Row};
pub use throttle::{Throttle, Throttled, UserConnection, WAIT_MAX};

use ledger::Ledger;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use synod_metrics::Text;
use throttle::Throttles;

/// The call under which a new connection counts.
pub const CONNECT: &str = "connect";

/// Where the protocols of one key space account their requests. All key spaces of a node share the tables.
#[derive(Clone, Debug, Default)]
pub struct Accounting {
    /// Empty for the default one.
    key_space: Arc<str>,
    node: Arc<NodeAccounts>,
}

#[derive(Debug)]
struct NodeAccounts {
    started: Instant,
    ledger: Mutex<Ledger>,
    /// An entry ends with the last connection of its address.
    held: Mutex<BTreeMap<Holder, u64>>,
    throttles: Throttles,
}

/// What clients keep open on a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Resource {
    /// Connections.
    Connections,
    /// Watches of keys or znodes.
    Watches,
}

/// A resource, a protocol and a client's address.
type Holder = (Resource, &'static str, Option<IpAddr>);

/// The amount of a resource that one connection or stream has. It counts until this is dropped.
#[derive(Debug)]
pub struct Held {
    node: Arc<NodeAccounts>,
    holder: Holder,
    count: u64,
}

impl Default for NodeAccounts {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            ledger: Mutex::default(),
            held: Mutex::default(),
            throttles: Throttles::default(),
        }
    }
}

impl Accounting {
    /// The accounting of another key space on the same node.
    #[must_use]
    pub fn in_key_space(&self, name: &str) -> Self {
        Self { key_space: name.into(), node: Arc::clone(&self.node) }
    }

    /// Accounts a request whose latency was `took`.
    pub fn add(&self, entry: Entry, took: Duration) {
        self.add_at(Instant::now(), entry, took);
    }

    pub(crate) fn add_at(&self, now: Instant, entry: Entry, took: Duration) {
        let second = now.saturating_duration_since(self.node.started).as_secs();
        self.node.ledger.lock().add(second, &self.key_space, entry, took);
    }

    /// Begins to count a resource of a client, at zero.
    #[must_use]
    pub fn hold(
        &self,
        resource: Resource,
        protocol: &'static str,
        address: Option<IpAddr>,
    ) -> Held {
        let holder = (resource, protocol, address.map(|it| it.to_canonical()));
        Held { node: Arc::clone(&self.node), holder, count: 0 }
    }

    /// Accounts a new connection. It counts as open until the result is dropped.
    pub(crate) fn connect(&self, protocol: &'static str, address: Option<IpAddr>) -> Held {
        self.add(Entry::new(protocol, CONNECT, address), Duration::ZERO);
        let mut held = self.hold(Resource::Connections, protocol, address);
        held.set(1);
        held
    }

    /// The requests of the last `seconds` in all key spaces of the node, and what its clients have open.
    #[must_use]
    pub fn accounts(&self, seconds: u64) -> Accounts {
        let now = self.node.started.elapsed();
        let steps = self.node.ledger.lock().steps(now.as_secs());
        let held = self.node.held.lock().clone();
        report::of(&steps, now, seconds, &held)
    }

    pub(crate) fn write_metrics(&self, text: &mut Text) {
        let name = "synod_client_errors_total";
        text.family(name, "counter", "Requests that were refused because of their client.");
        let errors = self.node.ledger.lock().errors.clone();
        for (protocol, counts) in errors {
            for (kind, count) in ledger::ERROR_KINDS.into_iter().zip(counts) {
                text.sample(name, &[("kind", kind), ("protocol", protocol)], count);
            }
        }
        self.node.throttles.write_metrics(text);
        let held = self.node.held.lock();
        let connections = held.iter().filter(|(it, _)| it.0 == Resource::Connections);
        let most = connections.map(|(_, count)| *count).max().unwrap_or(0);
        let help = "The most open connections of one address to one protocol.";
        text.single("synod_client_connections_max", "gauge", help, most);
    }
}

impl Held {
    /// The present amount.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Replaces the amount.
    pub fn set(&mut self, count: u64) {
        if count == self.count {
            return;
        }
        let mut held = self.node.held.lock();
        let total = held.entry(self.holder).or_default();
        *total = *total + count - self.count;
        if *total == 0 {
            held.remove(&self.holder);
        }
        self.count = count;
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.set(0);
    }
}
