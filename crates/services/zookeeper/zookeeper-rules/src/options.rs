//! What the operator decides.

use crate::wire::FRAME_BYTES_MAX;
use std::time::Duration;

/// The highest limit for requests: an entry of the log, less room for the identities of a client.
pub const REQUEST_BYTES_ALLOWED_MAX: usize = (2 << 20) - (64 << 10);

/// What the operator decides. The defaults are ZooKeeper's.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Options {
    /// The shortest session timeout that a client gets.
    pub timeout_min: Duration,
    /// The longest session timeout that a client gets.
    pub timeout_max: Duration,
    /// Whether every read is confirmed by a quorum, and not only those after a `sync`.
    pub reads_are_linearizable: bool,
    /// How often the leader looks for empty containers and expired znodes.
    pub sweep_interval: Duration,
    /// The digest of a client that may do everything, as `user:hash`.
    pub super_digest: Option<String>,
    /// The longest request, in bytes: ZooKeeper's `jute.maxbuffer`. A longer one ends its connection.
    pub request_bytes_max: usize,
    /// For how long a node keeps its clients without a leader. Longer than an election, so that the failure of a leader
    /// disconnects nobody.
    pub leaderless_max: Duration,
    /// Only tests and the simulator set it.
    pub injected_fault: Option<SessionFault>,
}

/// A fault that ends sessions early, to show that the simulator notices.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SessionFault {
    /// The lease of a session lasts only for its timeout.
    NoMargin,
    /// Requests get their responses however long ago the lease was renewed.
    RespondBeforeRenewal,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            timeout_min: Duration::from_secs(4),
            timeout_max: Duration::from_secs(40),
            reads_are_linearizable: false,
            sweep_interval: Duration::from_secs(60),
            super_digest: None,
            request_bytes_max: FRAME_BYTES_MAX,
            leaderless_max: Duration::from_secs(3),
            injected_fault: None,
        }
    }
}
