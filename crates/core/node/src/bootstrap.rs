//! Cluster bootstrap: nodes with the same list of members become one cluster, once. See
//! `docs/internals/bootstrap.md`.
//!
//! # Invariants
//! - A list bootstraps at most one cluster, as long as the node that chose the record keeps its
//!   disk.
//! - A node adopts one bootstrap record in its life.
//! - A node sends a record only after it is durable there.

mod absent;
mod machine;
mod record;

pub use absent::create_cluster_without;
pub(crate) use absent::{AbsenceRequest, BootstrapObstacle};
pub(crate) use machine::LastStart;
pub use machine::{Bootstrap, BootstrapConfig, BootstrapError};
pub use record::{BootstrapMember, BootstrapRecord, RestoredFrom, URL_BYTES_MAX};
pub(crate) use record::{consensus_of_tag, consensus_tag};
