//! Locks and elections for which the server waits: etcd's two services, and what Synod's own shares with them.
//!
//! [`LockPort`] admits requests, [`LockService`] makes, checks and withdraws claims; [`registry`] notifies waiters of deletions.
//! The rules are those of [`synod_mvcc::Waiter`]; `docs/guides/locks.md` explains them.
//!
//! # Invariants
//! - A grant is reported only from a state that was read after the wait.
//! - A call that ends without a grant, for whatever reason, withdraws the claim that it made.

mod cached;
mod election;
mod events;
mod lock;
mod lock_service;
mod observe;
mod registry;
mod withdraw;

pub(crate) use election::Election;
pub(crate) use lock::Lock;
pub use lock_service::{Grant, LockPort, LockService, Outcome, PendingClaim};
pub use withdraw::deletion;
