//! The subscriptions and assignments of classic consumers, which clients write for each other.
//!
//! Every version of both begins with the version (i16) and an array of topics, and goes on with the data of the assignor.

use super::membership::by_topic;
use super::{Member, Record};
use crate::topics::Topics;
use bytes::{BufMut, Bytes};
use std::collections::BTreeSet;
use synod_partitions::PartitionId;

/// The protocol type of groups whose members are consumers.
pub(super) const CONSUMER: &str = "consumer";

/// In librdkafka and Sarama, these built-in assignors attach a member's earlier partitions to its assignment. Only the leader's
/// next assignment would use them.
const STICKY_ASSIGNORS: [&str; 2] = ["cooperative-sticky", "sticky"];

/// A topic's name and some of its partitions.
pub type TopicPartitions = (String, Vec<i32>);

struct Fields<'a>(&'a [u8]);

impl Fields<'_> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*taken)
    }

    fn int32(&mut self) -> Option<i32> {
        self.take().map(i32::from_be_bytes)
    }

    fn string(&mut self) -> Option<String> {
        let length = u16::from_be_bytes(self.take()?);
        let (text, rest) = self.0.split_at_checked(length.into())?;
        self.0 = rest;
        String::from_utf8(text.to_vec()).ok()
    }

    fn names(&mut self) -> Option<BTreeSet<String>> {
        (0..self.int32()?).map(|_| self.string()).collect()
    }

    fn partitions(&mut self) -> Option<Vec<TopicPartitions>> {
        let count = self.int32()?;
        let topic = |_| {
            let name = self.string()?;
            Some((name, (0..self.int32()?).map(|_| self.int32()).collect::<Option<_>>()?))
        };
        (0..count).map(topic).collect()
    }

    /// Skips the data of the assignor, and returns its length.
    fn skip_data(&mut self) -> Option<usize> {
        let length = usize::try_from(self.int32()?).unwrap_or(0);
        self.0 = self.0.get(length..)?;
        Some(length)
    }
}

/// The topics of a subscription; `None` if it is not one.
pub(super) fn topics(metadata: &[u8]) -> Option<BTreeSet<String>> {
    Fields(metadata.get(2..)?).names()
}

/// The partitions that a consumer owned when it sent a subscription. Version 0 has none.
pub(super) fn owned(metadata: &[u8]) -> Option<Vec<TopicPartitions>> {
    let mut fields = Fields(metadata);
    if i16::from_be_bytes(fields.take()?) < 1 {
        return Some(Vec::new());
    }
    fields.names()?;
    fields.skip_data()?;
    // Some clients end there nevertheless.
    if fields.0.is_empty() { Some(Vec::new()) } else { fields.partitions() }
}

fn partitions(assignment: &[u8]) -> Option<Vec<TopicPartitions>> {
    Fields(assignment.get(2..)?).partitions()
}

/// The partitions of an assignment by the assignor `protocol`; `None` if it is not one, or has data that its member may need.
pub(super) fn plain_assignment(assignment: &[u8], protocol: &str) -> Option<Vec<TopicPartitions>> {
    if assignment.is_empty() {
        return Some(Vec::new());
    }
    let mut fields = Fields(assignment.get(2..)?);
    let partitions = fields.partitions()?;
    let has_data = fields.skip_data().unwrap_or(0) > 0;
    (!has_data || STICKY_ASSIGNORS.contains(&protocol)).then_some(partitions)
}

/// An assignment of version 0, without data. It leaves out deleted topics.
pub(super) fn encode_assignment(
    partitions: impl Iterator<Item = PartitionId>,
    topics: &Topics,
) -> Bytes {
    let named = |(id, indexes)| Some((&topics.by_id(id)?.name, indexes));
    let named: Vec<(_, Vec<i32>)> = by_topic(partitions).into_iter().filter_map(named).collect();
    let mut out = Vec::new();
    out.put_i16(0);
    out.put_u32(named.len() as u32);
    for (name, indexes) in named {
        out.put_u16(name.len() as u16);
        out.put_slice(name.as_bytes());
        out.put_u32(indexes.len() as u32);
        indexes.into_iter().for_each(|index| out.put_i32(index));
    }
    out.put_i32(-1);
    out.into()
}

impl Member {
    /// The partitions that are assigned to a consumer. Empty if the assignment is not a consumer's.
    #[must_use]
    pub fn partitions(&self) -> Vec<TopicPartitions> {
        partitions(&self.assignment).unwrap_or_default()
    }
}

impl Record {
    /// The topics that members subscribe to; `None` if they are not consumers.
    #[must_use]
    pub fn subscribed_topics(&self) -> Option<BTreeSet<String>> {
        if self.header.uses_consumer_protocol() {
            let topics = self.members.iter().flat_map(|it| it.membership.subscription.topics());
            return Some(topics.cloned().collect());
        }
        let mut all = BTreeSet::new();
        for member in &self.members {
            all.extend(topics(&member.metadata).filter(|_| self.header.protocol_type == CONSUMER)?);
        }
        Some(all)
    }
}
