//! Reads the keys of a feed's topic, on this member or on a host of the partition. `docs/format/peer-services.md` has the bytes.

use crate::extents::{Hosts, Wanted};
use crate::messages::{decode_with_length, encode_question, with_length};
use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::{fmt, io};
use synod_consensus::{GroupId, StoreId};
use synod_feed_server::{StreamPage, TopicKeys, TopicReader};
use synod_kafka_rules::topics::Topic;
use synod_partitions::{PartitionId, TopicId};
use tokio::task::spawn_blocking;

/// Marks a question for keys, like [`super::unread::MARK`].
pub(crate) const MARK: &[u8; 4] = b"KEYS";

#[derive(Clone, PartialEq, Message)]
struct Question {
    #[prost(bytes = "bytes", tag = 1)]
    topic_id: Bytes,
    #[prost(uint32, tag = 2)]
    partition: u32,
    #[prost(int64, tag = 3)]
    from: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Keys {
    #[prost(bytes = "bytes", repeated, tag = 1)]
    keys: Vec<Bytes>,
    #[prost(int64, optional, tag = 2)]
    next: Option<i64>,
}

impl fmt::Debug for Hosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hosts").finish_non_exhaustive()
    }
}

impl TopicReader for Hosts {
    fn keys(
        &self,
        group: GroupId,
        partition: PartitionId,
        from: i64,
    ) -> BoxFuture<'_, Option<TopicKeys>> {
        let read = move |host| async move {
            match host == self.peers.store() {
                true => self.read_keys(group, partition, from).await,
                false => self.ask_for_keys(host, group, partition, from).await,
            }
        };
        Box::pin(self.on_any_host(group, read))
    }

    fn sizes<'a>(&'a self, topics: &'a [Arc<Topic>]) -> BoxFuture<'a, BTreeMap<PartitionId, u64>> {
        let mut wanted = Wanted::default();
        topics.iter().for_each(|topic| wanted.add_topic(topic));
        Box::pin(async {
            let extents = self.extents(wanted).await;
            extents.into_iter().map(|(partition, extent)| (partition, extent.bytes)).collect()
        })
    }

    fn values(
        &self,
        group: GroupId,
        partition: PartitionId,
        from: i64,
        count_max: u32,
    ) -> BoxFuture<'_, Option<StreamPage>> {
        Box::pin(self.values_of_any_host(group, partition, from, count_max))
    }
}

impl Hosts {
    /// The response to another member, whose question continues in `rest` behind its [`MARK`].
    pub(crate) async fn respond_with_keys(
        &self,
        group: GroupId,
        rest: Bytes,
    ) -> io::Result<Vec<u8>> {
        let Question { topic_id, partition, from } = decode_with_length(rest)?;
        let topic = TopicId(topic_id[..].try_into().map_err(io::Error::other)?);
        let TopicKeys { keys, next } =
            self.read_keys(group, PartitionId { topic, index: partition }, from).await?;
        Ok(with_length(&Keys { keys: keys.into_iter().collect(), next }))
    }

    async fn read_keys(
        &self,
        group: GroupId,
        partition: PartitionId,
        from: i64,
    ) -> io::Result<TopicKeys> {
        let state = self.current_state(group).await?;
        spawn_blocking(move || TopicKeys::read(&state, partition, from))
            .await?
            .map_err(io::Error::other)
    }

    async fn ask_for_keys(
        &self,
        host: StoreId,
        group: GroupId,
        partition: PartitionId,
        from: i64,
    ) -> io::Result<TopicKeys> {
        let topic_id = Bytes::copy_from_slice(&partition.topic.0);
        let question = Question { topic_id, partition: partition.index, from };
        let response = self.call_for_page(host, encode_question(group, *MARK, &question)).await?;
        let Keys { keys, next } = decode_with_length(response)?;
        Ok(TopicKeys { keys: keys.into_iter().collect(), next })
    }
}
