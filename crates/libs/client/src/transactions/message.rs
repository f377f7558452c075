//! What a commit does to topics.

use super::pb;
use bytes::Bytes;
use std::ops::Range;

/// A message for a topic that exists. Any Kafka client can consume it once its commit has succeeded.
#[derive(Clone, PartialEq, Debug)]
pub struct Message(pub(super) pb::Produce);

impl Message {
    /// Creates a message without a key.
    #[must_use]
    pub fn new(topic: impl Into<String>, value: impl Into<Bytes>) -> Self {
        Self(pb::Produce {
            topic: topic.into(),
            value: Some(value.into()),
            ..pb::Produce::default()
        })
    }

    /// Creates a message without a value, which deletes its key from a compacted topic.
    #[must_use]
    pub fn tombstone(topic: impl Into<String>, key: impl Into<Bytes>) -> Self {
        Self(pb::Produce { topic: topic.into(), ..pb::Produce::default() }).key(key)
    }

    /// Sets the key. It chooses the same partition as with Java's producer.
    #[must_use]
    pub fn key(mut self, key: impl Into<Bytes>) -> Self {
        self.0.key = Some(key.into());
        self
    }

    /// Adds a header.
    #[must_use]
    pub fn header(mut self, name: impl Into<String>, value: impl Into<Bytes>) -> Self {
        self.0.headers.push(pb::MessageHeader { name: name.into(), value: Some(value.into()) });
        self
    }

    /// Chooses the partition, whatever the key is.
    #[must_use]
    pub fn partition(mut self, partition: u32) -> Self {
        self.0.partition = Some(partition);
        self
    }
}

/// Marks messages of a partition as processed by a consumer group, unless another consumer has done that first.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Advance(pub(super) pb::Advance);

impl Advance {
    /// Moves the group's committed offset from the start of `offsets` to their end. A group without one is at 0.
    #[must_use]
    pub fn new(
        group: impl Into<String>,
        topic: impl Into<String>,
        partition: u32,
        offsets: Range<i64>,
    ) -> Self {
        Self(pb::Advance {
            consumer_group: group.into(),
            topic: topic.into(),
            partition,
            from_offset: offsets.start,
            to_offset: offsets.end,
            topic_id: Bytes::new(),
        })
    }

    /// Requires that the topic still has this id, which [`Transactions::topic_id`](super::Transactions::topic_id) has
    /// returned before the messages were read. Without it, the offset applies to whichever topic has the name.
    #[must_use]
    pub fn topic_id(mut self, id: impl Into<Bytes>) -> Self {
        self.0.topic_id = id.into();
        self
    }
}
