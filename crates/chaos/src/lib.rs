//! Faults for clusters of real processes.
//!
//! A [`Relay`] carries all traffic between the nodes of a cluster on one machine, and cuts or delays it
//! as a [`Network`] says.
//!
//! # Invariants
//! The relay never changes, reorders or invents bytes.
//!
//! # Tests
//! Beside the modules.

mod network;
mod relay;

pub use network::{Link, Network, Topology};
pub use relay::Relay;
