//! The etcd v3 API: etcd's gRPC services and its JSON gateway, over any [`synod_access::AccessControl`].
//!
//! The services (KV, Watch, Lease, Lock, Election, Auth, Cluster, Maintenance) check requests as etcd
//! does, turn them into commands and reads of [`synod_mvcc`], and answer with etcd's fields, codes
//! and texts. [`serve_with`] puts them on a port of [`synod_frontend`]. They admit calls, and make headers
//! and errors, with [`synod_service`], as Synod's own services do. [`proto`] has the messages; it is a
//! separate crate, because clients need them too.
//!
//! Order, durability, leases and watches are decided in the layers below, and the rights of users in
//! [`synod_access::AccessControl`]. This crate knows neither Raft nor disks.
//!
//! # Invariants
//! - A write is proposed once. It is proposed again only after an intent has certainly blocked it,
//!   or if it deletes a claim, which it identifies by generation.
//! - A refusal is certain. A write whose outcome the backend does not know is answered with
//!   `Unavailable` and one of etcd's timeout texts. Every error states which of the two it is in
//!   the metadata [`synod_service::errors::OUTCOME_KEY`].
//! - All tables of codes and texts are in [`synod_service::errors`]. `docs/reference/compatibility.md` lists the differences
//!   from etcd.
//!
//! # Tests
//! `tests/` uses real sockets: with the generated clients, with the real `etcdctl`, and side by
//! side with a real etcd server. They cover the whole client port, as
//! `synod-server` assembles it. Pure functions are tested in their modules.

mod alarms;
mod auth;
mod cluster;
mod convert;
mod fast_path;
mod gateway;
mod kv;
mod lease;
pub mod limits;
mod maintenance;
mod queue;
mod range_stream;
mod response_memory;
mod server;
mod snapshot;
mod usage;
mod validate;
mod version;
mod wakeups;
mod watch;
mod write_memory;

/// The messages, clients and servers.
pub use synod_api as proto;

pub use convert::{accounts_of_etcd, allowed_by, logged_write, type_allowing};
pub use gateway::gateway_paths;
pub use queue::{Grant, LockPort, LockService, Outcome, PendingClaim, deletion};
pub use server::{pages, serve, serve_with};
pub use snapshot::{SnapshotError, write_snapshot};
pub use validate::size as check_size;
pub use version::{ETCD_VERSION, published_release};
