//! Enforces the limits of users on one member, over all protocols. `docs/guides/limits.md` has what clients see.
//!
//! A protocol asks for the [`Throttle`] of a request's user, and gets none unless that user has limits. `buckets.rs` decides.
//!
//! # Invariants
//! - While no user has limits, a request costs one atomic load.
//! - Every refusal comes after [`REFUSAL_DELAY`], so a client that retries at once cannot keep the node busy.
//! - A refused request had no effect, and is not charged.
//! - A release is never refused, and waits for at most [`WAIT_MAX`].

use super::backlog::Backlog;
use super::buckets::Buckets;
use super::{Accounting, NodeAccounts};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use synod_access::Access;
use synod_auth::UserLimits;
use synod_metrics::Text;
use tokio::time::{Instant, sleep};

/// How long a request waits for its turn if its protocol can refuse it instead: well below the timeouts of clients.
pub const WAIT_MAX: Duration = Duration::from_secs(1);

/// How long a refusal is held back.
const REFUSAL_DELAY: Duration = Duration::from_secs(1);

/// The state of all users with limits on a node.
#[derive(Debug)]
pub(super) struct Throttles {
    started: Instant,
    users: Mutex<BTreeMap<String, Consumption>>,
    /// By protocol.
    counts: Mutex<BTreeMap<&'static str, Counts>>,
}

/// What one user consumes.
#[derive(Debug, Default)]
struct Consumption {
    buckets: Buckets,
    backlog: Backlog,
    connections: u64,
}

/// Requests since the node's start.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    delayed: u64,
    refused: u64,
}

/// The limits of one user, for requests of one protocol. It follows changes of the limits.
#[derive(Clone, Debug)]
pub struct Throttle {
    node: Arc<NodeAccounts>,
    access: Access,
    protocol: &'static str,
}

/// Why a request is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Throttled {
    /// It would have to wait too long.
    Rate,
    /// Its connection is one too many.
    Connections,
}

/// Counts a connection towards the limit of the user who has last sent a request on it, until all clones are dropped.
#[derive(Clone, Debug, Default)]
pub struct UserConnection(Arc<ConnectionState>);

#[derive(Debug, Default)]
struct ConnectionState {
    counted: Mutex<Option<CountedConnection>>,
    was_refused: AtomicBool,
}

/// One of the [`Consumption::connections`] of a user.
#[derive(Debug)]
struct CountedConnection {
    node: Arc<NodeAccounts>,
    user: String,
}

/// A request in the [`Consumption::backlog`] of its user.
struct WaitingRequest<'a> {
    throttle: &'a Throttle,
    bytes: u64,
}

impl Default for Throttles {
    fn default() -> Self {
        Self { started: Instant::now(), users: Mutex::default(), counts: Mutex::default() }
    }
}

impl Throttles {
    pub(super) fn write_metrics(&self, text: &mut Text) {
        let name = "synod_throttled_requests_total";
        text.family(
            name,
            "counter",
            "Requests that were delayed or refused by the limits of their user.",
        );
        for (protocol, counts) in self.counts.lock().clone() {
            text.sample(name, &[("action", "delayed"), ("protocol", protocol)], counts.delayed);
            text.sample(name, &[("action", "refused"), ("protocol", protocol)], counts.refused);
        }
    }
}

impl Accounting {
    /// The throttle for a caller; `None` if the caller has no limits.
    #[must_use]
    pub fn throttle(&self, protocol: &'static str, access: &Access) -> Option<Throttle> {
        access.limits()?;
        Some(Throttle { node: Arc::clone(&self.node), access: access.clone(), protocol })
    }
}

impl Throttle {
    /// Counts a connection for the user, unless it is counted already.
    ///
    /// # Errors
    /// The user has too many. The protocol should close this one.
    pub async fn admit_connection(&self, connection: &UserConnection) -> Result<(), Throttled> {
        if self.count_connection(connection) {
            return Ok(());
        }
        connection.0.was_refused.store(true, Ordering::Relaxed);
        Err(self.refuse(Throttled::Connections).await)
    }

    /// Waits for the turn of a request, of which `bytes` are known so far.
    ///
    /// # Errors
    /// That would take longer than `wait_max`, because of the number of earlier requests, or because of their bytes if the backlog is full.
    pub async fn admit_request(&self, bytes: u64, wait_max: Duration) -> Result<(), Throttled> {
        let Some(wait) = self.reserve_within(bytes, wait_max) else {
            return Err(self.refuse(Throttled::Rate).await);
        };
        if !wait.is_zero() {
            self.update(|user, _| user.backlog.add(bytes));
            let _waiting = WaitingRequest { throttle: self, bytes };
            sleep(wait).await;
        }
        Ok(())
    }

    /// Delays a request that gives up something that others may wait for, such as a lock. Clients do not retry one that fails or
    /// times out. Where another request would be refused, it passes after as long, and is not charged either.
    pub async fn admit_release(&self) {
        let wait = self.reserve_within(0, WAIT_MAX).unwrap_or(REFUSAL_DELAY);
        if !wait.is_zero() {
            sleep(wait.min(WAIT_MAX)).await;
        }
    }

    /// Charges a request of a protocol that refuses none, and returns how long the caller must hold it back.
    #[must_use]
    pub fn reserve(&self, bytes: u64) -> Duration {
        self.reserve_within(bytes, Duration::MAX).expect("no wait is longer than the longest")
    }

    /// Charges more bytes of a request or its response, and returns how long further bytes must wait. Later requests wait in any case.
    pub fn charge_bytes(&self, bytes: u64) -> Duration {
        self.update(|user, now| user.buckets.charge_bytes(now, bytes))
    }

    /// How long the user's next request would wait.
    #[must_use]
    pub fn next_wait(&self) -> Duration {
        self.update(|user, now| user.buckets.wait(now))
    }

    pub(super) fn limits(&self) -> UserLimits {
        self.access.limits().unwrap_or_default()
    }

    fn user(&self) -> &str {
        self.access.user().expect("only a user has limits")
    }

    fn reserve_within(&self, bytes: u64, wait_max: Duration) -> Option<Duration> {
        let wait = self.update(|user, now| {
            user.buckets.reserve(now, bytes, wait_max, user.backlog.has_room(bytes))
        })?;
        if !wait.is_zero() {
            self.node.throttles.counts.lock().entry(self.protocol).or_default().delayed += 1;
        }
        Some(wait)
    }

    /// Returns whether the connection is within the limit.
    fn count_connection(&self, connection: &UserConnection) -> bool {
        let mut counted = connection.0.counted.lock();
        if counted.as_ref().is_some_and(|counted| counted.user == self.user()) {
            return true;
        }
        let limit = self.limits().connections;
        let has_room = self.update(|user, _| {
            let has_room = limit == 0 || user.connections < limit;
            if has_room {
                user.connections += 1;
            }
            has_room
        });
        if has_room {
            let (node, user) = (Arc::clone(&self.node), self.user().to_owned());
            *counted = Some(CountedConnection { node, user });
        }
        has_room
    }

    async fn refuse(&self, reason: Throttled) -> Throttled {
        self.node.throttles.counts.lock().entry(self.protocol).or_default().refused += 1;
        sleep(REFUSAL_DELAY).await;
        reason
    }

    /// Changes the user's consumption under the present limits. `change` also gets the time.
    fn update<T>(&self, change: impl FnOnce(&mut Consumption, Duration) -> T) -> T {
        let limits = self.limits();
        let mut users = self.node.throttles.users.lock();
        let now = self.node.throttles.started.elapsed();
        if !users.contains_key(self.user()) {
            // Deleted users must not pile up.
            users.retain(|_, user| {
                user.connections > 0 || !user.backlog.is_empty() || !user.buckets.are_full(now)
            });
            users.insert(self.user().to_owned(), Consumption::default());
        }
        let user = users.get_mut(self.user()).expect("it was just added");
        user.buckets.set_limits(limits);
        change(user, now)
    }
}

impl UserConnection {
    /// Whether it was one too many for a user.
    pub(crate) fn was_refused(&self) -> bool {
        self.0.was_refused.load(Ordering::Relaxed)
    }
}

impl Drop for WaitingRequest<'_> {
    fn drop(&mut self) {
        self.throttle.update(|user, _| user.backlog.remove(self.bytes));
    }
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        let mut users = self.node.throttles.users.lock();
        users.get_mut(&self.user).expect("a user with connections is kept").connections -= 1;
    }
}

impl fmt::Display for Throttled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Rate => {
                "The user is above its limit of requests or bytes per second. Retry more slowly, or raise it with `synod user limit`."
            }
            Self::Connections => {
                "The user has reached its limit of connections to this member. Close some, or raise it with `synod user limit`."
            }
        })
    }
}
