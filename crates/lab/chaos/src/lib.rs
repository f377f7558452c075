//! Faults for clusters of real processes, and a check of what their clients saw.
//!
//! A [`Schedule`] draws faults from a seed. A [`Relay`] carries all traffic between the nodes, and cuts
//! or delays it as a [`Network`] says. Meanwhile a [`Load`] records a [`History`], which [`check`]
//! judges and [`report`] summarizes. The caller starts and signals the processes.
//!
//! # Invariants
//! - The verdict depends only on what clients sent and saw. Only [`Relay`] and [`Load`] do I/O.
//! - A request counts as not executed only if the node says so, or no connection was made.
//! - The relay never changes, reorders or invents bytes.
//!
//! # Boundaries
//! Of Synod's internals it knows only the handshake, from which the relay learns who dials.
//!
//! # Tests
//! Beside the modules; `check/tests.rs` breaks every rule. `tests/lab/test_chaos.py` runs real nodes,
//! and falsifies their responses.

mod check;
mod fault;
mod history;
mod load;
mod network;
mod relay;
pub mod report;
mod schedule;

pub use check::{Rule, Violation, check};
pub use fault::{Fault, FaultKind};
pub use history::{
    History, KEY_PREFIX, KEYS, Operation, Outcome, Request, Revision, Version, Watch, key_name,
};
pub use load::{Load, OPERATIONS_MAX, find_leader};
pub use network::{Link, Network, Topology};
pub use relay::Relay;
pub use schedule::{PlannedFault, Schedule};
