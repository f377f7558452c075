//! Restores backups. [`Backups`] chooses one, from a directory or a store, and then:
//!
//! - [`ClusterRestore`] creates the data directory of a new cluster with one member. [`etcd`] does so from the data of an etcd.
//! - [`PartRestore`] writes keys, a key space, files, a topic, a table, znodes or offsets into a running cluster, as a client.
//! - [`rehearsal`] restores a cluster, compares it with the original, and deletes it again.
//!
//! The crate has no flags and prints nothing: what the operator should know goes to a [`Reporter`].
//!
//! # Invariants
//! - No byte of a backup reaches a cluster before it was checked.
//! - No node starts in a data directory before its restore has ended. An interrupted restore continues.
//! - A new cluster calls no inherited address and writes no backup, unless it is declared the live one.
//! - A restore into a running cluster replaces nothing, unless it is asked to.
//!
//! # Tests
//! `tests/slow/backup/` of the crate `synod`, and `tests/backups/` and `tests/docs/` of the system tests.

#![deny(clippy::print_stderr, clippy::print_stdout)]

mod calls;
mod choose;
mod cluster;
mod error;
pub mod etcd;
mod files;
mod part;
mod progress;
pub mod rehearsal;
mod reporter;
mod secrets;

pub use choose::{Backups, Source};
pub use cluster::{
    ClusterRestore, Invite, NewCluster, NewMember, Omissions, OutsideAddresses, Role, Schedule,
    has_five_copies, interrupted_backup,
};
pub use error::Error;
pub use files::{Only, Skips};
pub use part::znodes::{CONFIGURATION_ZNODE, parse_znode_path, znode_request_bytes};
pub use part::{Counts, PartRestore, RestoredFiles};
pub use reporter::{Notice, Reporter};
pub use secrets::Secrets;
