//! Runs a node and manages its cluster: bootstrap, members, groups, key spaces, accounts and gossip.
//!
//! [`Node::start`] opens a data directory, joins or bootstraps the cluster, and starts the groups.
//! Client protocols use the node through a [`NodeHandle`].
//!
//! [`synod_group_host`] runs the replicas. This crate decides which groups the node hosts and which peers it
//! admits, by the records in group 0. It implements no client protocol.
//!
//! # Invariants
//! - One process uses a data directory at a time.
//! - The incarnation and the bootstrap record are durable before a peer sees them.
//! - Everything that waits is bounded ([`limits`]).
//! - If a disk fails or a state cannot be continued, the node stops with a reason. It never answers
//!   wrongly.
//!
//! # Tests
//! Each module has its own. `tests/` runs whole nodes over loopback, in temporary directories, and
//! `tests/identity_crash.rs` simulates power loss while the identity is written.

mod accounts;
mod alarms;
mod availability;
mod backend;
mod backup_records;
pub mod bootstrap;
mod calls;
mod catch_up;
mod cluster_version;
mod comparison;
mod config;
mod data;
mod error;
mod events;
mod free_space;
#[doc(hidden)]
pub mod fuzzing;
mod gossip;
mod groups;
mod handle;
pub mod identity;
mod join;
mod key_spaces;
mod leader_log;
mod leadership;
pub mod limits;
mod members;
mod message;
mod migrate;
mod node;
mod overview;
mod peer_admission;
mod quarantine;
pub mod recovery;
mod restore;
mod roster;
mod services;
mod start;
mod streams;
mod tasks;
mod time;
mod transactions;
mod upgrade;

pub use accounts::{DeletedUser, Leftovers, NameSearch};
pub use bootstrap::create_cluster_without;
pub use cluster_version::ClusterVersion;
pub use config::{JoinTarget, NodeConfig};
pub use error::{StartError, StartErrorCause};
pub use free_space::{StreamLimits, reserves_of_node};
pub use groups::{CreateGroupError, Replicas};
pub use handle::NodeHandle;
pub use join::create_join_token;
pub use key_spaces::{Introduction, KeySpacePort, KeySpaceRelay};
pub use node::Node;
pub use restore::{
    DetachedState, FirstMember, History, Inventories, RestoreError, RestoredCluster,
    RestoredKeySpace, RestoredRecord, RestoredService, RestoredState,
};
pub use roster::NodeRecord;
pub use synod_catalog::{CAPACITY_MAX, PlaceSettings, ZONE_BYTES_MAX};
pub use synod_group_host::{HostFault, NodeSize, StopReason, Tuning, paths};
pub use synod_transport::{ClusterId, PeerTls};
