//! Three members in one thread, without processes, sockets or disks: services run on them as they do on nodes.
//!
//! A [`MemoryMember`] implements the traits that a node does. The groups have the real state machine, and commits over several groups the
//! real coordinator. There is no consensus protocol: the test decides who leads. Start the test with tokio's time paused, so that
//! timers take no time.
//!
//! | to test | call |
//! |---|---|
//! | a change of leader | [`MemoryCluster::elect`] |
//! | a former leader that does not know it | [`MemoryCluster::pause`], and later [`MemoryCluster::resume`] |
//! | expiry | [`MemoryCluster::step_time`] |
//! | what a request costs | [`MemoryCluster::counts`] |
//! | code that blocks a thread of its own | [`lockstep::spawn`] |
//!
//! # Invariants
//! - Every member has a replica of every group. Unless it is paused, that has every entry.
//! - A proposal takes effect once, or is refused.
//! - A call that this cluster does not model panics, and says so.
//!
//! # Tests
//! `tests/leaders.rs` tests the cluster together with the tasks of `synod-service`. The tests of `synod-files-server` and
//! `synod-backup-server` cover stalled streams, pinned states and [`lockstep`]. `tests/request_costs/` pins what a request of
//! each protocol costs.

mod administration;
mod backend;
mod backups;
mod cluster;
mod counts;
mod group;
pub mod lockstep;
mod member;
mod peers;
mod state;
mod transactions;

pub use cluster::{MemoryCluster, eventually};
pub use counts::Counts;
pub use member::MemoryMember;
