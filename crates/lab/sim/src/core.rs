//! The consensus implementation that a run uses: Synod's own [`Replica`], or another one behind the
//! same host.
//!
//! # Invariants
//! - Nothing else in the simulator depends on which implementation runs.

use synod_consensus::{Config, Instant, Replica, Restored};
use synod_group::Consensus;

/// The consensus implementation of one group member.
pub type Core = Box<dyn Consensus>;

/// Starts a core from durable state, as [`Replica::new`] does.
pub type StartCore = fn(Config, Restored, Instant) -> Core;

/// Starts a [`Replica`], as production does.
///
/// # Panics
/// As [`Replica::new`].
#[must_use]
pub fn synod_core(config: Config, restored: Restored, now: Instant) -> Core {
    Box::new(Replica::new(config, restored, now))
}
