//! Runs a node of a cluster: its groups, on threads, with a disk, a clock and connections to peers.
//!
//! [`Node::start`] opens a data directory, joins or bootstraps the cluster, and starts the groups.
//! Client protocols use the node through a [`NodeHandle`].
//!
//! The core thread owns the groups, the log thread makes their writes durable, and the apply thread
//! applies committed entries. Further threads flush the engine and transfer snapshots, so that none
//! of this delays a heartbeat. What clients rely on is decided without IO, by the groups and key
//! spaces. The crate implements no client protocol.
//!
//! # Invariants
//! - One process uses a data directory at a time.
//! - Every request has exactly one outcome.
//! - A message that asserts durable state is sent only after the sync.
//! - Everything that waits is bounded ([`limits`]).
//! - If a disk fails or a state cannot be continued, the node stops with a reason. It never answers
//!   wrongly.
//!
//! # Tests
//! Each module has its own. `tests/` runs whole nodes over loopback, in temporary directories, and
//! `tests/suite/identity_crash.rs` simulates power loss while the identity is written.

mod accounts;
mod alarms;
mod apply;
mod auto_compaction;
mod backend;
pub mod bootstrap;
mod clock;
mod cluster_version;
mod config;
mod core;
mod defragment;
mod durations;
mod engines;
mod error;
mod events;
mod failure;
mod flush_thread;
#[doc(hidden)]
pub mod fuzzing;
mod gossip;
mod groups;
mod handle;
mod hosting;
pub mod identity;
mod join;
mod key_spaces;
mod leader_log;
pub mod limits;
mod log_thread;
mod members;
mod message;
mod node;
pub mod paths;
mod peer_admission;
mod peer_sender;
mod publish;
mod queue;
mod random;
mod read_key;
mod recording;
pub mod recovery;
mod requests;
mod restore;
mod shared_status;
mod snapshot_thread;
mod start;
mod stop_signal;
mod streams;
mod trace_point;
mod transactions;
mod turns;

pub use bootstrap::create_cluster_without;
pub use cluster_version::ClusterVersion;
pub use config::{JoinTarget, NodeConfig};
pub use error::{StartError, StartErrorCause};
pub use failure::StopReason;
pub use gossip::load_percent;
pub use groups::{CreateGroupError, Replicas};
pub use handle::{NodeHandle, NodeSize};
pub use join::create_join_token;
pub use key_spaces::{Introduction, KeySpacePort, KeySpaceRelay};
pub use members::NodeRecord;
pub use node::Node;
pub use restore::{
    FirstMember, History, RestoreError, RestoredCluster, RestoredKeySpace, RestoredRecord,
    RestoredState,
};
pub use synod_catalog::{CAPACITY_MAX, PlaceSettings, ZONE_BYTES_MAX};
pub use synod_transport::{ClusterId, PeerTls};
