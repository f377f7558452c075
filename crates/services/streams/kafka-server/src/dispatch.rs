//! Passes each request to its handler.

use crate::frames::invalid;
use crate::{
    Call, admin, describe_producers, fetch, find_coordinator, groups, list_offsets, metadata,
    produce, refusals, transactions,
};
use std::io;
use synod_kafka_wire::{Request, Response};

/// Runs any request but those that the connection handles itself.
pub(crate) async fn dispatch(call: &Call, request: Request) -> io::Result<Response> {
    let asked = refusals::Asked::of(&request);
    let is_listing = matches!(
        request,
        Request::Metadata(_)
            | Request::DescribeConfigs(_)
            | Request::DescribeLogDirs(_)
            | Request::ListGroups(_)
            | Request::DescribeGroups(_)
            | Request::ConsumerGroupDescribe(_)
            | Request::OffsetFetch(_)
            | Request::DescribeProducers(_)
            | Request::ListTransactions(_)
            | Request::DescribeTransactions(_)
    );
    if is_listing {
        call.responses().until_within_limit().await;
    }
    let response = match request {
        Request::Fetch(request) => fetch::fetch(call, request).await.into(),
        Request::Metadata(request) => metadata::metadata(call, request).await.into(),
        Request::DescribeCluster(request) => {
            metadata::describe_cluster(call, &request).await.into()
        }
        Request::ListOffsets(request) => list_offsets::list_offsets(call, request).await.into(),
        Request::OffsetForLeaderEpoch(request) => list_offsets::for_leader_epoch(request).into(),
        Request::InitProducerId(request) => produce::init_producer_id(call, &request).await.into(),
        Request::AddPartitionsToTxn(request) => {
            transactions::add_partitions(call, request).await.into()
        }
        Request::AddOffsetsToTxn(request) => transactions::add_offsets(call, request).await.into(),
        Request::TxnOffsetCommit(request) => {
            transactions::offset_commit(call, request).await.into()
        }
        Request::EndTxn(request) => transactions::end(call, request).await.into(),
        Request::ListTransactions(request) => transactions::list(call, request).await.into(),
        Request::DescribeTransactions(request) => {
            transactions::describe(call, request).await.into()
        }
        Request::DescribeProducers(request) => {
            describe_producers::describe_producers(call, request).await.into()
        }
        Request::CreateTopics(request) => admin::create_topics(call, request).await.into(),
        Request::DeleteTopics(request) => admin::delete_topics(call, request).await.into(),
        Request::CreatePartitions(request) => admin::create_partitions(call, request).await.into(),
        Request::AlterPartitionReassignments(request) => {
            admin::alter_reassignments(call, request).await.into()
        }
        Request::ListPartitionReassignments(_) => admin::list_reassignments().into(),
        Request::DeleteRecords(request) => admin::delete_records(call, request).await.into(),
        Request::DescribeConfigs(request) => admin::describe_configs(call, request).await.into(),
        Request::AlterConfigs(request) => admin::replace_configs(call, request).await.into(),
        Request::IncrementalAlterConfigs(request) => {
            admin::alter_configs(call, request).await.into()
        }
        Request::DescribeLogDirs(request) => admin::describe_log_dirs(call, request).await.into(),
        Request::DescribeAcls(_) => admin::describe_acls().into(),
        Request::CreateAcls(request) => admin::create_acls(&request).into(),
        Request::DeleteAcls(request) => admin::delete_acls(&request).into(),
        Request::FindCoordinator(request) => {
            find_coordinator::find_coordinator(call, request).await.into()
        }
        Request::JoinGroup(request) => groups::join_group(call, request).await.into(),
        Request::SyncGroup(request) => groups::sync_group(call, request).await.into(),
        Request::Heartbeat(request) => groups::heartbeat(call, request).await.into(),
        Request::LeaveGroup(request) => groups::leave_group(call, request).await.into(),
        Request::ConsumerGroupHeartbeat(request) => {
            groups::consumer_group_heartbeat(call, request).await.into()
        }
        Request::ConsumerGroupDescribe(request) => {
            groups::consumer_group_describe(call, request).await.into()
        }
        Request::OffsetCommit(request) => groups::offset_commit(call, request).await.into(),
        Request::OffsetFetch(request) => groups::offset_fetch(call, request).await.into(),
        Request::ListGroups(request) => groups::list_groups(call, request).await.into(),
        Request::DescribeGroups(request) => groups::describe_groups(call, request).await.into(),
        Request::DeleteGroups(request) => groups::delete_groups(call, request).await.into(),
        Request::OffsetDelete(request) => groups::offset_delete(call, request).await.into(),
        other => return Err(invalid(format!("{} is not expected here", other.api().name()))),
    };
    refusals::log(call, &asked, &response);
    Ok(response)
}
