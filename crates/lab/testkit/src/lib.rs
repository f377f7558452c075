//! Test code that several crates share: search budgets, addresses, certificates, the real etcd, and clients.
//!
//! # Invariants
//! - Without features, this crate depends on no other crate of the workspace, so the lowest ones can use it.
//! - Only tests, examples and fuzz targets depend on it. Its functions panic where a test should fail.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

pub mod address;
#[cfg(feature = "tls")]
pub mod authority;
mod binary;
mod budget;
#[cfg(feature = "etcd-file")]
pub mod etcd_member;
pub mod etcdctl;
pub mod etcdctl_session;
pub mod module_cycles;
pub mod oracle;
mod skip;
#[cfg(feature = "zookeeper")]
pub mod zookeeper;

pub use binary::synod_binary;
pub use budget::{budget, seeds_from};
pub use skip::{announce, skip};
