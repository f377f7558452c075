//! Measures how long a group is unavailable when it loses its leader, or when only some of its
//! links work.
//!
//! A run consists of the production core (`synod-consensus`) on simulated links, disks and clocks,
//! with a node's settings ([`Config::local_network`](synod_consensus::Config::local_network)); a
//! client that proposes continuously to the leader; and one failure. There is no state machine, and
//! no check of correctness: the rest of the simulator covers that.
//!
//! # Invariants
//! - A [`Trial`] determines a run exactly, so every figure is reproducible, and tests can require
//!   it.

mod client;
mod disk;
mod distribution;
mod environment;
mod failure;
mod links;
pub mod report;
mod trial;
mod world;

pub use distribution::Distribution;
pub use environment::Environment;
pub use failure::{Failure, Operation, Topology};
pub use report::Summary;
pub use trial::{ELECTION_TIMEOUTS_MAX, Outage, Trial};
