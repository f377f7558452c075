//! Hosts a node's groups: runs their replicas on threads, with a log, engines and a clock.
//!
//! [`OpenHost::open`] recovers the groups, and [`OpenHost::start`] starts the threads. A [`HostHandle`]
//! submits requests and shows the groups' states, and [`Transactions`] commits across groups.
//!
//! The core thread owns the groups, the log thread makes their writes durable, and the apply threads
//! apply committed entries, each group by itself. Further threads flush the engines and transfer snapshots, so that none
//! of this delays a heartbeat. What clients rely on is decided without IO, by the groups and key
//! spaces.
//!
//! The crate does not manage the cluster. `synod-node` decides which groups to host and which peers to
//! admit, and provides the ways to other nodes: a [`PeerSender`] and a [`GroupLocator`].
//!
//! # Invariants
//! - The core thread never waits for a disk, a peer or a state machine.
//! - Every request has exactly one outcome.
//! - A message that asserts durable state is sent only after the sync.
//! - Everything that waits is bounded ([`limits`]).
//! - If a disk fails or a state cannot be continued, the host stops with a [`StopReason`]. It never
//!   answers wrongly.
//!
//! # Boundaries
//! - A group's entries are applied in order, by one thread at a time. A group that is busy, or whose engine is full, delays
//!   only its own entries, as long as the pool has threads: the number of cores, and 8 more.
//! - Its modules import each other in no cycle, which a test checks.
//!
//! # Tests
//! Each module has its own, and one checks that the modules import each other in no
//! cycle. `stage_tests.rs` delays the disks and links of three hosts. `crates/core/node/tests/` runs hosts in whole nodes.

mod admission;
mod answers;
mod apply;
mod auto_compaction;
mod clock;
mod config;
mod core;
mod core_group;
mod damage;
mod defragment;
mod departure;
mod engines;
mod entry_times;
mod error;
mod failure;
mod flush_thread;
mod handle;
mod history;
mod host;
mod hosting;
mod inbox;
mod injected;
pub mod limits;
mod log_thread;
mod no_room;
mod open_group;
pub mod paths;
mod peer_sender;
mod pending;
mod publish;
mod queue;
pub mod random;
mod read_key;
mod readership;
mod recording;
mod requests;
mod review;
mod scrub_thread;
mod shared_status;
mod snapshot_source;
mod snapshot_thread;
#[cfg(test)]
mod stage_tests;
mod start;
mod stop_signal;
mod submit;
mod timeline;
mod timings;
mod trace_point;
mod transactions;
mod tuning;
mod turns;

pub use admission::Admission;
pub use auto_compaction::compact_automatically;
pub use clock::Clock;
pub use config::HostConfig;
pub use core::CoreThread;
pub use damage::{DamagedReplica, Obstacle};
pub use engines::{BOOTSTRAP_GROUPS, Engines};
pub use error::HostError;
pub use failure::StopReason;
pub use handle::{HostHandle, NodeSize};
pub use history::{History, HistoryPoint};
pub use host::Host;
pub use injected::HostFault;
pub use peer_sender::PeerSender;
pub use publish::publish;
pub use read_key::read_key;
pub use review::Review;
pub use shared_status::{CoreStatus, SharedGroup, SharedStatus};
pub use start::OpenHost;
pub use stop_signal::StopSignal;
pub use transactions::{GroupLocator, Transactions};
pub use tuning::Tuning;

#[test]
fn the_modules_import_each_other_in_no_cycle() {
    synod_testkit::module_cycles::assert_none();
}
