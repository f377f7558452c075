//! Reads and writes the files of etcd's storage: snapshots (`etcdctl snapshot save`) and data
//! directories, which have a database (`member/snap/db`) and a write-ahead log (`member/wal`).
//!
//! - [`SnapshotWriter`] takes keys and leases in any order, and makes a [`Snapshot`] of them.
//! - [`Database`] reads the keys and leases of a file, one after the other, and its users and roles.
//! - [`Member`] reads a data directory: its database, and the writes that only the log has.
//!
//! # What is written
//! A file in the format of bbolt ([`bbolt`] has the byte tables), followed by its SHA-256. It has
//! the ten buckets of etcd 3.5, of which six may have entries. Numbers in keys and in `meta` are
//! big-endian.
//!
//! | bucket | key | value |
//! |---|---|---|
//! | `key` | mod revision, `_`, number within the revision | `mvccpb.KeyValue` |
//! | `lease` | id | `leasepb.Lease` |
//! | `auth` | `authEnabled`, `authRevision` | one byte, 1 for yes; a number that grows with every change |
//! | `authUsers`, `authRoles` | name | `authpb.User`, `authpb.Role` |
//! | `meta` | `consistent_index`, `term` | index and term of the last applied entry |
//! | `meta` | `finishedCompactRev`, `scheduledCompactRev` | the newest revision, in the form of a key |
//!
//! The file has only the newest version of each key: it is that of an etcd which was compacted at
//! its newest revision. It names no members, since every restore founds a new cluster.
//!
//! # Invariants
//! - Memory is bounded, however many keys there are.
//! - Reading never panics, and never takes longer than reading the whole file once. Damage that
//!   breaks the structure is an error; the SHA-256 of a snapshot detects all other damage.
//!
//! # Tests
//! `tests/` compares what is read with what was written, also after random damage. The tests of
//! `synod-etcd-server` exchange files with a real etcd.

mod accounts;
mod admission;
mod bbolt;
mod database;
mod error;
mod log;
mod member;
mod request;
mod schema;
mod snapshot;
mod sort;
mod temporary;

pub use accounts::{Accounts, AccountsChange, AccountsRequest};
pub use database::{Database, Version};
pub use error::FileError;
pub use member::{AccountsChanges, Member, Writes};
pub use request::Write;
pub use schema::Lease;
pub use snapshot::{Blob, Moment, Snapshot, SnapshotWriter};
