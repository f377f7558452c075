//! Checks that a history is linearizable and that its watches are complete. Pure.
//!
//! Every response names its revision, so no search for an order is needed. The versions that clients
//! wrote, read or watched form one log (`log.rs`). Requests sorted by revision, each write before the
//! reads of its revision, are then a linearization if
//! - each version in the log comes from one request that may have been executed (`log.rs`),
//! - each read and each comparison agrees with the log (`state.rs`), and
//! - no request is sorted before one that ended before it began (`real_time.rs`).
//!
//! A write with an unknown outcome counts as executed exactly if some client saw its value. It has no
//! end, so it may take effect at any time after it began.
//!
//! # Invariants
//! A correct cluster causes no violation, even if the log is incomplete, or other keys use revisions.

mod log;
mod real_time;
mod state;
#[cfg(test)]
mod tests;
mod violation;
mod watches;

pub use violation::{Rule, Violation};

use crate::History;
use log::Log;

/// Returns the violations in a history, those of the log first, because they may cause the others.
#[must_use]
pub fn check(history: &History) -> Vec<Violation> {
    let mut violations = Vec::new();
    let log = Log::of(history, &mut violations);
    violations.extend(real_time::check(history, &log));
    violations.extend(history.operations.iter().filter_map(|it| state::check(it, &log)));
    violations.extend(history.watches.iter().filter_map(|it| watches::check(it, &log)));
    violations
}
