//! `DeleteRecords`: moves the start of partitions.

use crate::Call;
use crate::errors::{not_leader, of_partition};
use synod_auth::{Need, TopicUse};
use synod_consensus::GroupId;
use synod_kafka_rules::Error;
use synod_kafka_rules::topics::{Topic, check_writable};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse,
    DeleteRecordsTopicResult,
};
use synod_mvcc::{PartitionCommand, PartitionReply, Reply};
use synod_partitions::PartitionId;

/// The offset that stands for a partition's end.
const END: i64 = -1;

/// Why a topic refuses the call.
pub(crate) const ONLY_COMPACTED: &str =
    "the topic's cleanup.policy is compact: add delete to it, or write tombstones";

pub(crate) async fn delete_records(
    call: &Call,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let (mut response, mut is_current) = (DeleteRecordsResponse::default(), false);
    for asked in request.topics {
        let topic = call.topic(&asked.name, TopicUse::Manage, &mut is_current).await;
        let mut partitions = Vec::new();
        for partition in asked.partitions {
            let partition_index = partition.partition_index;
            let start = async {
                let place = call.partition(&topic, partition_index)?;
                trim(call, &*topic.clone()?, place, partition.offset).await
            }
            .await;
            let (low_watermark, error_code) =
                start.map_or_else(|error| (-1, error.code), |start| (start, ErrorCode::NONE));
            partitions.push(DeleteRecordsPartitionResult {
                partition_index,
                low_watermark,
                error_code,
            });
        }
        response.topics.push(DeleteRecordsTopicResult { name: asked.name, partitions });
    }
    response
}

async fn trim(
    call: &Call,
    topic @ Topic { name, settings, .. }: &Topic,
    (id, group): (PartitionId, GroupId),
    offset: i64,
) -> Result<i64, Error> {
    check_writable(name)?;
    topic.check_no_stream()?;
    if settings.compacts() && !settings.deletes() {
        return Err(Error::new(ErrorCode::POLICY_VIOLATION, ONLY_COMPACTED));
    }
    let (access, failed) =
        (call.access.in_group(group).about(format!("topic={name}")), |it| of_partition(&it));
    // Under a later leader, the end may be behind messages that were written after the client's retry.
    let access = access.bound_to(call.term(group)?);
    access.linearize().await.map_err(failed)?;
    call.streams.finish_commits(&[(id, group)]).await;
    let end = access.as_node().reader_now().map_err(failed)?.partition(id)?.end;
    if !(END..=end).contains(&offset) {
        return Err(Error::new(
            ErrorCode::OFFSET_OUT_OF_RANGE,
            format!("the partition ends at {end}"),
        ));
    }
    let trim = PartitionCommand::Trim(vec![(id, if offset == END { end } else { offset })]).into();
    match access
        .propose_needing(&[Need::topic(name, TopicUse::Manage)], &trim)
        .await
        .map_err(failed)?
        .result
    {
        Ok(Reply::Partitions(PartitionReply::Trimmed(starts))) => {
            starts.first().copied().ok_or_else(not_leader)
        }
        _ => Err(not_leader()),
    }
}
