//! Reads the keys of a feed's topic, on this member or on a host of the partition. `docs/format/peer-services.md` has the bytes.

use crate::extents::Hosts;
use crate::limits::MESSAGE_QUESTION_BYTES_MAX;
use crate::messages::{read_message, with_length};
use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message;
use std::{fmt, io};
use synod_access::Service;
use synod_consensus::{GroupId, StoreId};
use synod_feed_server::{StreamPage, TopicKeys, TopicReader};
use synod_partitions::{PartitionId, TopicId};
use synod_service::limits::REPORT_BYTES_MAX;
use tokio::io::{AsyncRead, AsyncWriteExt};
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
    /// Reads the rest of another member's question, which follows [`MARK`], and returns the bytes of the response.
    pub(crate) async fn respond_with_keys(
        &self,
        group: GroupId,
        stream: impl AsyncRead + Unpin,
    ) -> io::Result<Vec<u8>> {
        let Question { topic_id, partition, from } =
            read_message(stream, MESSAGE_QUESTION_BYTES_MAX).await?;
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
        let question = with_length(&Question { topic_id, partition: partition.index, from });
        let mut stream = self.peers.open_stream(host, Service::PARTITIONS).await?;
        stream.write_all(&[&group.0.to_le_bytes()[..], MARK, &question].concat()).await?;
        stream.flush().await?;
        let Keys { keys, next } = read_message(stream, REPORT_BYTES_MAX).await?;
        Ok(TopicKeys { keys: keys.into_iter().collect(), next })
    }
}
