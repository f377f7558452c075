//! Clients of Kafka's protocol, and the checks of partitions and consumer groups. `sim/streams.rs` runs them.
//!
//! The default group stands for the service group, and holds the topic that consumers read. Producers also write to the
//! groups that are created and moved during the run.

mod commands;
mod consumer;
mod group_log;
mod keyed_log;
mod partition_log;
mod producer;

pub(crate) use commands::{Change, Contents, is_of_unknown_producer, offset_in};
pub(crate) use consumer::{CONSUMER_GROUP, Consumer, Phase};
pub(crate) use group_log::GroupLog;
pub(crate) use keyed_log::{KEYED_GROUP, KeyedLog, Meaning, Message, TOMBSTONE_MS, keyed};
pub(crate) use partition_log::PartitionLog;
pub(crate) use producer::{Batch, Producer};

use synod_partitions::{PartitionId, TopicId};

/// The topic that consumers read. It is never dropped.
pub(crate) const SHARED_TOPIC: TopicId = TopicId([1; 16]);
/// The partitions of every topic.
pub(crate) const PARTITIONS: u32 = 3;

/// A partition of the shared topic.
pub(crate) const fn shared(index: u32) -> PartitionId {
    PartitionId { topic: SHARED_TOPIC, index }
}

/// Event counters of a run with streams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamCounters {
    /// Batches whose producer received an offset.
    pub acknowledged: u64,
    /// Batches that were sent again, and recognised by their sequence.
    pub duplicates: u64,
    /// Producers that continued in a partition that did not know them.
    pub resumed: u64,
    /// Topics that were dropped.
    pub dropped_topics: u64,
    /// Requests for a part of a snapshot in which the receiver named the batches that it has.
    pub partial_snapshots: u64,
    /// Coordinators that began.
    pub coordinators: u64,
    /// Assignments that consumers received.
    pub assignments: u64,
    /// Commits of offsets that took effect.
    pub commits: u64,
    /// Transactions whose producer learnt of their commit.
    pub transactions: u64,
    /// Producers that learnt that they were fenced.
    pub fenced: u64,
    /// Requests that a coordinator received after their producer had gone on with another one.
    pub late_requests: u64,
    /// Commands of compaction that were proposed.
    pub compactions: u64,
    /// Commits over several groups that have appended messages.
    pub orders: u64,
    /// Messages of change feeds.
    pub changes: u64,
}
