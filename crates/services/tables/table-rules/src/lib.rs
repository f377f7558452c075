//! Sharded tables, without I/O. `docs/internals/tables.md` describes the design.
//!
//! The procedures are `async` functions that wait only through a [`Cluster`], so nodes and the simulator run the same code.
//!
//! | Runs on | Code |
//! |---|---|
//! | the node of a client | [`Session`]: `catalog.rs`, `items.rs`, `query.rs`, and `commit.rs`, where the path of a write begins |
//! | a host of a table group | [`serve`], [`commit_batch`], with `turns.rs` |
//! | the leader of a table group | [`Sweeper`], [`Builder`], with `moves.rs` |
//! | the leader of the catalog | [`Survey`] |
//!
//! # Invariants
//! - The catalog and the ownership records of a table change in one commit, so each hash has exactly one owner.
//! - Every entry in a table group has the ownership records that it relies on as preconditions.
//! - An item and its index entries change in one entry. No replica evaluates an expression.
//! - Any node may run any procedure at any time. Leadership only avoids wasted work.
//!
//! # Tests
//! `synod-sim` runs all of it under faults, also with each [`TableFault`]. `tests.rs` has the formats and the plans of moves.

mod batch;
mod builder;
mod catalog;
pub mod changes;
mod cluster;
mod commit;
mod draft;
mod error;
mod host;
mod items;
pub mod layout;
pub mod limits;
mod located;
mod moves;
mod query;
mod record_cache;
pub mod restore;
mod routed;
mod rows;
mod schema;
mod stream;
mod survey;
mod sweeper;
mod table;
#[cfg(test)]
mod tests;
mod token;
mod transaction;
mod turns;
mod write;

pub use batch::commit_batch;
pub use builder::Builder;
pub use catalog::{Entry, TABLES};
pub use cluster::{Cluster, Session, TableFault};
pub use error::{Error, Reason, Result};
pub use host::{Request, serve};
pub use items::ItemKey;
pub use located::Located;
pub use query::{Page, Query, Select, Selection};
pub use record_cache::RecordCache;
pub use routed::Routed;
pub use rows::{RowRange, Rows};
pub use schema::{Attribute, Index, IndexKind, KeySchema, check_name};
pub use stream::{Stream, StreamPage, StreamView};
pub use survey::{Size, Survey};
pub use sweeper::Sweeper;
pub use table::{Hashes, Move, Shard, Table};
pub use transaction::Transaction;
pub use turns::Turns;
pub use write::{Action, Change, ItemWrite, Written, version_of};
