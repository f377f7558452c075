//! The ends of partitions, and the offsets of consumer groups.

use std::collections::BTreeMap;

use synod_kafka_wire::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use synod_kafka_wire::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use synod_kafka_wire::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse,
};
use synod_kafka_wire::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchResponse,
};

use crate::client::{address, retrying};
use crate::connection::Connection;
use crate::{Client, Error};

/// The isolation level of this crate's reads.
pub(crate) const READ_COMMITTED: i8 = 1;

/// An offset for each of some partitions.
pub type Offsets = BTreeMap<i32, i64>;

/// One end of a partition. Its value is the timestamp that stands for it in `ListOffsets`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edge {
    /// The offset of the oldest message.
    Start = -2,
    /// The offset of the next message, or of the first one of an open transaction.
    End = -1,
}

impl Client {
    /// Returns the start or the end of each of these partitions.
    ///
    /// # Errors
    /// If the user may not see the topic, or a partition's leader does not respond.
    pub async fn edges(
        &self,
        topic: &str,
        partitions: &[i32],
        edge: Edge,
    ) -> Result<Offsets, Error> {
        retrying!(self, self.try_edges(topic, partitions, edge).await)
    }

    async fn try_edges(
        &self,
        topic: &str,
        partitions: &[i32],
        edge: Edge,
    ) -> Result<Offsets, Error> {
        let mut offsets = Offsets::new();
        let leaders = self.leaders_again(topic).await?;
        for (leader, led) in leaders.group(partitions.iter().copied())? {
            let timestamp = edge as i64;
            let ask = |partition_index| ListOffsetsPartition {
                partition_index,
                timestamp,
                ..ListOffsetsPartition::default()
            };
            let partitions = led.into_iter().map(ask).collect();
            let topics = vec![ListOffsetsTopic { name: topic.into(), partitions }];
            let request =
                ListOffsetsRequest { replica_id: -1, isolation_level: READ_COMMITTED, topics };
            let response: ListOffsetsResponse =
                self.connection(leader).await?.call(request).await?;
            for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
                Error::check(partition.error_code, None)?;
                offsets.insert(partition.partition_index, partition.offset);
            }
        }
        let is_complete = offsets.len() == partitions.len()
            && partitions.iter().all(|partition| offsets.contains_key(partition));
        if is_complete { Ok(offsets) } else { Err(Error::incomplete()) }
    }

    async fn coordinator(&self, group: &str) -> Result<Connection, Error> {
        let request = FindCoordinatorRequest { key: group.into(), ..Default::default() };
        let found: FindCoordinatorResponse = self.any_broker().await?.call(request).await?;
        Error::check(found.error_code, None)?;
        self.connection(&address(&found.host, found.port)).await
    }

    /// Returns a consumer group's offsets, for those of these partitions that have one.
    ///
    /// # Errors
    /// If the user lacks a right, or the coordinator does not respond.
    pub async fn committed(
        &self,
        group: &str,
        topic: &str,
        partitions: &[i32],
    ) -> Result<Offsets, Error> {
        retrying!(self, self.try_committed(group, topic, partitions).await)
    }

    async fn try_committed(
        &self,
        group: &str,
        topic: &str,
        partitions: &[i32],
    ) -> Result<Offsets, Error> {
        let asked =
            OffsetFetchRequestTopic { name: topic.into(), partition_indexes: partitions.into() };
        let request = OffsetFetchRequest {
            group_id: group.into(),
            topics: Some(vec![asked]),
            ..Default::default()
        };
        let response: OffsetFetchResponse = self.coordinator(group).await?.call(request).await?;
        Error::check(response.error_code, None)?;
        let mut offsets = Offsets::new();
        for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
            Error::check(partition.error_code, None)?;
            if partition.committed_offset >= 0 {
                offsets.insert(partition.partition_index, partition.committed_offset);
            }
        }
        Ok(offsets)
    }

    /// Stores the offsets of a consumer group that has no members. They belong to the topic with this [id](Client::topic_id).
    ///
    /// # Errors
    /// If the topic is gone, the group has members, the user lacks a right, or the coordinator does not respond. Some
    /// of the offsets may have been stored.
    pub async fn commit(
        &self,
        group: &str,
        topic: &str,
        id: [u8; 16],
        offsets: &Offsets,
    ) -> Result<(), Error> {
        retrying!(self, self.try_commit(group, topic, id, offsets).await)
    }

    /// Confirms that a topic still has this [id](Client::topic_id). Fetches and commits name the topic, and its offsets mean
    /// nothing in a new one with that name.
    ///
    /// # Errors
    /// [`Error::Absent`] if it has been deleted.
    pub async fn confirm_topic(&self, topic: &str, id: [u8; 16]) -> Result<(), Error> {
        if self.topic_id(topic).await? == id {
            return Ok(());
        }
        Err(Error::Absent(format!(
            "the topic `{topic}` was deleted and created again: run the command again to read the new one"
        )))
    }

    async fn try_commit(
        &self,
        group: &str,
        topic: &str,
        id: [u8; 16],
        offsets: &Offsets,
    ) -> Result<(), Error> {
        let partition = |(&partition_index, &committed_offset)| OffsetCommitRequestPartition {
            partition_index,
            committed_offset,
            ..OffsetCommitRequestPartition::default()
        };
        let partitions = offsets.iter().map(partition).collect();
        let topics = vec![OffsetCommitRequestTopic { name: topic.into(), partitions }];
        let request = OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
        let coordinator = self.coordinator(group).await?;
        // Before each attempt: the retries may outlast the topic.
        self.confirm_topic(topic, id).await?;
        let response: OffsetCommitResponse = coordinator.call(request).await?;
        let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
        results.try_for_each(|partition| Error::check(partition.error_code, None))
    }
}
