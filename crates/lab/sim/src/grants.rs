//! Checks the guarantees of locks: whether what lock clients observed agrees with the committed
//! log.
//!
//! The checks use only the claims in the log, their order, and how they ended. They share no code
//! with `synod_mvcc::queue`, which they verify.

mod checks;
mod claims;
mod resource;
mod sessions;

pub(crate) use checks::{LockEvidence, check};

use crate::time::Micros;
use crate::violation::Violation;
use bytes::Bytes;
use synod_consensus::LogIndex;
use synod_mvcc::Revision;

/// A client learned that its claim holds the lock.
#[derive(Clone, Debug)]
pub(crate) struct Grant {
    /// Key of the claim.
    pub key: Bytes,
    /// Generation of the claim, as the client received it.
    pub generation: Revision,
    /// Log position of the state that showed it.
    pub index: LogIndex,
    /// When the client learned of it.
    pub learned_at: Micros,
}

/// A deletion woke a client that waits for a lock.
#[derive(Clone, Debug)]
pub(crate) struct Wake {
    /// Key of the waiting claim.
    pub key: Bytes,
    /// Generation of the waiting claim.
    pub generation: Revision,
    /// Log position of the state that was examined before.
    pub looked: LogIndex,
    /// The deleted key that woke it.
    pub deleted: Bytes,
    /// When it was woken.
    pub at: Micros,
}

/// A client that was granted a lock writes the guarded key.
#[derive(Clone, Debug)]
pub(crate) struct GuardedWrite {
    /// Key of the claim.
    pub key: Bytes,
    /// Generation of the claim.
    pub generation: Revision,
    /// When the client sent the request.
    pub requested_at: Micros,
    /// Whether the write was carried out; `None` if that is unknown.
    pub done: Option<bool>,
}

/// Everything that lock clients observed, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct LockHistory {
    pub grants: Vec<Grant>,
    pub wakes: Vec<Wake>,
    pub writes: Vec<GuardedWrite>,
}

/// Result of the checks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Findings {
    /// Violated properties, at most one per check.
    pub broken: Vec<Violation>,
    /// Writes with a known outcome that were requested after the writer's claim had ended.
    pub late_writes: u64,
    /// Late writes that were refused.
    pub late_refused: u64,
    /// Updates of guarded keys that another client overwrote without having read them.
    pub lost_updates: u64,
}
