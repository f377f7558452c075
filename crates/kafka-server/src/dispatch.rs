//! Passes each request to its handler.

use crate::frames::invalid;
use crate::{Call, admin, fetch, list_offsets, metadata, produce};
use std::io;
use synod_kafka_wire::{Request, Response};

/// Runs any request but those that the connection handles itself.
pub(crate) async fn dispatch(call: &Call, request: Request) -> io::Result<Response> {
    Ok(match request {
        Request::Fetch(request) => fetch::fetch(call, request).await.into(),
        Request::Metadata(request) => metadata::metadata(call, request).await.into(),
        Request::DescribeCluster(request) => {
            metadata::describe_cluster(call, &request).await.into()
        }
        Request::ListOffsets(request) => list_offsets::list_offsets(call, request).await.into(),
        Request::OffsetForLeaderEpoch(request) => list_offsets::for_leader_epoch(request).into(),
        Request::InitProducerId(request) => produce::init_producer_id(&request).into(),
        Request::CreateTopics(request) => admin::create_topics(call, request).await.into(),
        Request::DeleteTopics(request) => admin::delete_topics(call, request).await.into(),
        Request::CreatePartitions(request) => admin::create_partitions(call, request).await.into(),
        Request::DeleteRecords(request) => admin::delete_records(call, request).await.into(),
        Request::DescribeConfigs(request) => admin::describe_configs(call, request).await.into(),
        Request::IncrementalAlterConfigs(request) => {
            admin::alter_configs(call, request).await.into()
        }
        other => return Err(invalid(format!("{} is not expected here", other.api().name()))),
    })
}
