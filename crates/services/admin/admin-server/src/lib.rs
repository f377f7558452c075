//! Synod's own gRPC services on the client port: access keys, backups, broadcasts, the cluster's time, version and placement,
//! files, key spaces, locks, monitoring, sagas, the built-in CAs, transactions, and the import of znodes. Each is a module; `server.rs` puts them beside etcd's.
//! A kind of data adds its calls, pages, metrics, findings and tasks to a node by [`RunningService`].
//!
//! They follow the conventions of etcd's API, so they have its response headers, its errors and its JSON gateway.
//!
//! # Invariants
//! - A service reaches the cluster only through the `Call` that admits its request, with the rights of that user.
//!   Monitoring is the exception: callers share what the node collects, and the service checks their rights first.
//!   So it does for the built-in CAs, whose records no user may read.
//! - Every error states whether the request certainly had no effect.
//!
//! # Boundaries
//! It lies above `synod-etcd-server`, not beside it: its locks wait in the same queues. That crate's `extension.rs` lists
//! what it may use.
//!
//! # Tests
//! The tests of `synod-etcd-server` cover the whole port, and `routes.rs` there lists the rights that each call needs. The
//! tests of the binary use the services through its commands.

mod access;
mod backup;
mod backup_records;
mod broadcasts;
mod clock;
mod cluster;
mod errors;
mod files;
mod jobs;
mod key_spaces;
mod limits;
mod locks;
mod monitoring;
mod replicas;
mod sagas;
mod server;
mod service;
mod setup;
mod streams;
mod tables;
mod time;
mod transactions;
mod tree;

pub use cluster::ProtocolPorts;
pub use jobs::JobsMonitor;
pub use monitoring::{Monitor, NodeFacts, ServiceReport};
pub use server::{serve, serve_with};
pub use service::{Examination, RunningService, RunningServices};
pub use streams::StreamsMonitor;
