//! Reads the partitions of topics for queries. A data group is on a few members, so a node may have to ask another one.

use std::sync::Arc;

use synod_access::{Access, AccessControl, Context, GroupFinder};
use synod_consensus::GroupId;
use synod_kafka_rules::topics::{Topic, Topics};
use synod_kafka_rules::{STREAMS, batches};
use synod_mvcc::{DatedBatch, Reader};
use synod_partitions::{PartitionId, TopicId};
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use crate::error::Error;
use crate::limits::{MESSAGE_BYTES_MAX, READ_BYTES_MAX};
use crate::network::dial::Dialer;
use crate::wire::partitions_client::PartitionsClient;
use crate::wire::partitions_server::Partitions;
use crate::wire::{BatchesReply, BatchesRequest, OffsetRange, OffsetsReply, OffsetsRequest};

/// Acts as its node: the leader checks the user's right when it plans a query.
pub(crate) struct TopicReader {
    node: Access,
    finder: GroupFinder,
    dialer: Dialer,
}

impl TopicReader {
    pub(crate) fn new(access_control: &AccessControl, dialer: Dialer) -> Self {
        Self {
            node: access_control.as_node(Context::new(GroupId::META)),
            finder: GroupFinder::new(access_control, &STREAMS),
            dialer,
        }
    }

    pub(crate) async fn find(&self, name: &str) -> Result<Option<Arc<Topic>>, Error> {
        let Some(group) = self.finder.find().await? else { return Ok(None) };
        Ok(Topics::read(&self.confirmed(group.0).await?)
            .map_err(unreadable)?
            .by_name(name)
            .cloned())
    }

    /// Calls the hosts of a group in turn, this node first, until one has a result.
    pub(crate) async fn ask<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        group: u64,
        call: impl Fn(PartitionsClient<Channel>) -> F,
    ) -> Result<T, Error> {
        let (mut hosts, mut why) =
            (self.node.route(GroupId(group)).await?.reachable, "none can be reached".to_owned());
        hosts.sort_by_key(|it| *it != self.dialer.store());
        for host in hosts {
            match call(
                PartitionsClient::new(self.dialer.connection(host))
                    .max_decoding_message_size(MESSAGE_BYTES_MAX),
            )
            .await
            {
                Ok(response) => return Ok(response.into_inner()),
                Err(status) if status.code() == Code::InvalidArgument => {
                    return Err(Error::invalid(status.message()));
                }
                Err(status) => status.message().clone_into(&mut why),
            }
        }
        Err(Error::unavailable(format!(
            "no node with a replica and the compute engine can read the topic: {why}"
        )))
    }

    async fn confirmed(&self, group: u64) -> Result<Reader, Error> {
        let node = self.node.in_group(GroupId(group));
        node.linearize_commits().await?;
        Ok(node.reader_now()?)
    }

    async fn respond<T: Send + 'static>(
        &self,
        group: u64,
        read: impl FnOnce(&Reader) -> Result<T, Error> + Send + 'static,
    ) -> Result<Response<T>, Status> {
        let state = self.confirmed(group).await?;
        Ok(Response::new(crate::storage::blocking(move || read(&state)).await?))
    }
}

#[tonic::async_trait]
impl Partitions for TopicReader {
    async fn offsets(
        &self,
        request: Request<OffsetsRequest>,
    ) -> Result<Response<OffsetsReply>, Status> {
        self.respond(request.get_ref().group, move |state| offsets(state, request.get_ref())).await
    }

    async fn batches(
        &self,
        request: Request<BatchesRequest>,
    ) -> Result<Response<BatchesReply>, Status> {
        self.respond(request.get_ref().group, move |state| {
            committed_batches(state, request.get_ref())
        })
        .await
    }
}

pub(crate) fn unreadable(error: impl std::fmt::Display) -> Error {
    Error::failed(format!("cannot read the topic: {error}"))
}

fn id_of(topic: &[u8], index: u32) -> Result<PartitionId, Error> {
    Ok(PartitionId { topic: TopicId(topic.try_into().map_err(unreadable)?), index })
}

fn offsets(state: &Reader, request: &OffsetsRequest) -> Result<OffsetsReply, Error> {
    let range = |index: &u32| {
        let id = id_of(&request.topic_id, *index)?;
        let partition = state.partition(id).map_err(unreadable)?;
        let start = match request.since_ms {
            Some(since_ms) => batches::first_at(state, id, since_ms)
                .map_err(unreadable)?
                .map_or(partition.end, |(offset, _)| offset),
            None => partition.start,
        };
        Ok(OffsetRange { start, end: partition.stable_end() })
    };
    Ok(OffsetsReply { ranges: request.partitions.iter().map(range).collect::<Result<_, Error>>()? })
}

fn committed_batches(state: &Reader, request: &BatchesRequest) -> Result<BatchesReply, Error> {
    let id = id_of(&request.topic_id, request.partition)?;
    let partition = state.partition(id).map_err(unreadable)?;
    if partition.end < request.end {
        return Err(Error::invalid("the topic was deleted while the query read it"));
    }
    // A key's old message could be gone, and its new one beyond the query's end.
    if partition.clean.end > request.end.max(partition.start) {
        return Err(Error::unavailable("it was compacted while the query read it"));
    }
    let start = request.offset.max(partition.start).min(request.end);
    let stored = state.dated_batches(id, start..request.end, READ_BYTES_MAX).map_err(unreadable)?;
    let next_offset = stored.last().map_or(request.end, DatedBatch::end);
    let aborted = match stored.iter().any(|it| it.batch.is_transactional()) {
        true => state
            .aborted_transactions(id, start.max(partition.clean.end)..next_offset)
            .map_err(unreadable)?,
        false => Vec::new(),
    };
    let committed = stored.iter().filter_map(|DatedBatch { first_offset, batch, .. }| {
        let mut bytes = Vec::new();
        batch.write_at(*first_offset, &mut bytes);
        let is_left_out = synod_kafka_wire::records::transaction_of(&bytes).is_some_and(
            |(producer, is_marker)| {
                is_marker
                    || aborted.iter().any(|it| {
                        it.producer == producer
                            && (it.first_offset..it.marker_offset).contains(first_offset)
                    })
            },
        );
        (!is_left_out).then(|| bytes.into())
    });
    Ok(BatchesReply { batches: committed.collect(), next_offset, has_gap: start > request.offset })
}
