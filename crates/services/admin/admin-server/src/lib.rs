//! Synod's own gRPC services about the cluster as a whole: access keys, broadcasts, the cluster's time, version and placement, key
//! spaces, locks, monitoring, settings, the built-in CAs, and the import of znodes. Each is a module, and [`add_calls`] puts them on a port.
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
//! It knows files, streams, tables and sagas only as a [`synod_service::RunningService`]. It uses `synod-etcd-server` because its locks
//! wait in the same queues.
//!
//! # Tests
//! The tests of `synod-etcd-server` cover the whole port, and `routes.rs` there lists the rights that each call needs. The
//! tests of the binary use the services through its commands.

mod access;
mod broadcasts;
mod calls;
mod clock;
mod cluster;
mod errors;
mod key_spaces;
mod limits;
mod locks;
mod monitoring;
mod replicas;
mod settings;
mod setup;
mod time;
mod tree;

pub use calls::add_calls;
pub use cluster::{ProtocolPorts, Restarter};
pub use monitoring::{
    AlertOptions, FlagValue, Monitor, NodeFacts, ReadChunkLayout, parse_outside_url,
};
pub use settings::SettingRules;
