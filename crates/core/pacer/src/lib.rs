//! Slows a node's bulk work down while small writes of other groups are late.
//!
//! Bulk work is large values, chunks of files, flushes and merges. It runs at full speed while small writes meet their latency
//! target. While those of another group are late, pauses separate its pieces, so that each client and thread works only a share of the time.
//!
//! The log reports its writes to the [`Pacer`]. Requests wait for [`Pacer::turn`] before they begin, and threads divide their
//! work into [`Slices`].
//!
//! # Invariants
//! - Pacing decides when something happens, never whether: every wait is bounded ([`limits`]).
//! - A group's own small writes do not slow its bulk work down, and no group pays for the bulk work of another.
//!
//! # Tests
//! `schedule.rs` and `share.rs` decide without clocks, and are tested beside their code. `bench/isolation.py` measures the effect.

pub mod limits;
mod pacer;
mod schedule;
mod share;
mod slices;

pub use pacer::{Pacer, PacerOptions, Turn};
pub use slices::Slices;
