//! A small client of Kafka's protocol, for `synod produce`, `synod consume` and `synod bench`.
//!
//! A [`Client`] finds brokers, topics and offsets. A [`Producer`] appends batches to one topic, and
//! a [`Consumer`] reads given partitions of one. It works with Synod and with Kafka 2.4 or later.
//! It never joins a consumer group, and runs no transaction. It reads only committed messages.
//!
//! # Invariants
//! - A producer writes each batch at most once, and those of a partition in order and without
//!   gaps. After a batch has failed, it sends no other.
//! - A consumer returns the messages of a partition in order, each once. It never skips any.
//! - Every call retries through a failover, until it has made no progress for [`Options::timeout`].
//!
//! # Tests
//! `tests.rs` runs producers and consumers against a broker in memory that injects faults.

mod client;
mod connection;
mod consumer;
mod error;
mod offsets;
mod producer;
mod sasl;

#[cfg(test)]
mod tests;

pub use client::{Client, IfMissing, Options};
pub use consumer::{Consumer, Fetched};
pub use error::Error;
pub use offsets::{Edge, Offsets};
pub use producer::{Producer, Receipt};
pub use sasl::{Login, Mechanism};
pub use synod_kafka_wire::partition_of;
