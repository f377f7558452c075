//! Serves [Kafka's protocol](https://kafka.apache.org/protocol) on ports of `synod-frontend`.
//!
//! [`Streams`] is what a node knows of topics and brokers, with or without such a port, and [`Kafka`] serves the ports.
//! `connection.rs` reads requests and writes responses, and `dispatch.rs` passes each to its handler.
//!
//! | background work | runs on | a late command is harmless by |
//! |---|---|---|
//! | retention, marks, compaction, markers of transactions | the leader of each data group | the fence of its term |
//! | dropping deleted topics | the leader of each data group | the topic's id, which is never used again |
//! | consumer groups | the coordinator | the compare of its claim |
//! | timeouts of transactions, expiry of offsets and transactional ids | the coordinator | the compare of each record |
//!
//! The coordinator is the leader of the service group, or a substitute if that has no port for Kafka's clients.
//!
//! # Invariants
//! - A connection gets its responses in the order of its requests, and its batches are appended in that order.
//! - No append is proposed twice: the client retries, and the partition checks its sequence.
//! - "Unknown topic" and "offset out of range" are decided from a state that is at least as new as the request.
//!
//! # Tests
//! `tests/slow/kafka/` of `synod-sim-nodes` changes and stalls leaders and coordinators, and lets data expire.
//! `crates/app/synod/tests/suite/streams.rs` runs real nodes, and `tests/streams/` real clients.

mod accounting;
mod admin;
mod append_queue;
mod arrival;
mod audit;
mod blocking;
mod call;
mod cluster;
mod commits;
mod compaction;
mod connection;
mod deletions;
mod describe_producers;
mod dispatch;
mod errors;
mod fetch;
mod find_coordinator;
mod frames;
mod groups;
mod housekeeping;
mod limits;
mod list_offsets;
mod listing;
mod login;
mod marks;
mod metadata;
mod produce;
mod producers;
mod quotas;
mod refusals;
mod retention;
mod server;
mod streams;
mod throttling;
mod topic_changes;
mod transactions;
mod turns;
mod versions;
mod wakeups;

pub use errors::of_topics as error_of;
pub use quotas::TopicMeter;
pub use server::{Kafka, ListenerPositions};
pub use streams::{Streams, StreamsOptions};

use call::Call;

fn random<const N: usize>() -> [u8; N] {
    synod_access::draw().expect("the node has drawn random numbers since its start")
}
