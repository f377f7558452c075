//! What Kafka's clients rely on, without I/O.
//!
//! Topics and brokers are keys of the service group, which has a replica on every member. This crate reads them, and decides
//! on changes, which are ordinary transactions. `docs/format/streams.md` has the records.
//!
//! # Invariants
//! - Every change compares the revision that it was decided from, so any node may propose it.
//! - A partition stays in its group for good, and a topic's id is never used again.
//!
//! # Tests
//! `tests.rs` applies the decisions to a key space without replication. `synod sim` runs partitions, compaction, consumer groups and
//! transactions under faults.

pub mod batches;
pub mod brokers;
pub mod commits;
pub mod compaction;
pub mod deletions;
mod error;
pub mod feed;
pub mod groups;
pub mod limits;
pub mod producers;
pub mod readable;
pub mod replicas;
pub mod retention;
pub mod sasl;
mod service;
mod service_keys;
pub mod settings;
#[cfg(test)]
mod tests;
pub mod topics;
pub mod transactions;

pub use error::Error;
pub use service::STREAMS;
