//! `OffsetFetch`, answered from a linearized state: an old offset would repeat messages.

use super::commit::{partition, topic};
use super::{code_of, current_state, require, require_topic, unreadable};
use crate::Call;
use std::collections::{BTreeMap, BTreeSet};
use synod_auth::{GroupUse, Need, TopicUse};
use synod_kafka_rules::groups::{self, Committed, is_valid_name};
use synod_kafka_rules::transactions::pending_offsets;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::offset_fetch::{
    OffsetFetchRequest, OffsetFetchResponse, OffsetFetchResponseGroup,
    OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use synod_mvcc::Reader;
use synod_partitions::PartitionId;
use tokio::task::consume_budget;

/// The first version with an error for the whole group.
const GROUP_ERROR_FROM: i16 = 2;
/// The first version with several groups.
const BATCHED_FROM: i16 = 8;

/// The partitions of each topic, each once: duplicates in the request must not enlarge the response.
type Wanted = BTreeMap<String, BTreeSet<i32>>;

pub(crate) async fn offset_fetch(call: &Call, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let is_here = call.streams.coordinates();
    let state = if is_here { current_state(call).await } else { Err(ErrorCode::NOT_COORDINATOR) };
    let state = (state, request.require_stable);
    if call.header.version >= BATCHED_FROM {
        let (mut groups, mut seen) = (Vec::new(), BTreeSet::new());
        for group in request.groups.into_iter().filter(|it| seen.insert(it.group_id.clone())) {
            let topics =
                group.topics.map(|it| it.into_iter().map(|it| (it.name, it.partition_indexes)));
            let member = group.member_id.as_deref().map(|id| (id, group.member_epoch));
            let fetched =
                fetch(call, &state, &group.group_id, member, topics.map(wanted).as_ref()).await;
            let error_code = fetched.as_ref().err().copied().unwrap_or(ErrorCode::NONE);
            let topics = fetched.unwrap_or_default();
            groups.push(OffsetFetchResponseGroup { group_id: group.group_id, topics, error_code });
        }
        return OffsetFetchResponse { groups, ..Default::default() };
    }
    let topics = request.topics.map(|it| it.into_iter().map(|it| (it.name, it.partition_indexes)));
    let wanted = topics.map(wanted);
    let topics = match fetch(call, &state, &request.group_id, None, wanted.as_ref()).await {
        Ok(topics) => topics,
        Err(error_code) if call.header.version >= GROUP_ERROR_FROM => {
            return OffsetFetchResponse { error_code, ..Default::default() };
        }
        Err(code) => wanted.iter().flatten().map(|(name, it)| failed(name, it, code)).collect(),
    };
    OffsetFetchResponse {
        topics: topics.into_iter().map(unbatched).collect(),
        ..Default::default()
    }
}

fn wanted(topics: impl Iterator<Item = (String, Vec<i32>)>) -> Wanted {
    let mut wanted = Wanted::new();
    topics.for_each(|(name, partitions)| wanted.entry(name).or_default().extend(partitions));
    wanted
}

async fn fetch(
    call: &Call,
    (state, requires_stable): &(Result<Reader, ErrorCode>, bool),
    group: &str,
    member: Option<(&str, i32)>,
    wanted: Option<&Wanted>,
) -> Result<Vec<OffsetFetchResponseTopics>, ErrorCode> {
    let state = state.as_ref().map_err(|code| *code)?;
    require(call, group, GroupUse::See).await?;
    if !is_valid_name(group) {
        return Err(ErrorCode::INVALID_GROUP_ID);
    }
    // Tools send no id, or an empty one.
    if let Some((id, epoch)) = member.filter(|(id, epoch)| !id.is_empty() && *epoch >= 0) {
        let record = groups::read(state, group).map_err(|it| unreadable(group, &it))?;
        record.map_or(Ok(()), |record| record.check_reader(id, epoch))?;
    }
    consume_budget().await;
    let pending =
        if *requires_stable { pending_offsets(state, group) } else { Ok(BTreeSet::new()) };
    let pending = pending.map_err(|it| unreadable(group, &it.into()))?;
    let Some(wanted) = wanted else { return all(call, state, group, &pending) };
    let mut topics = Vec::new();
    for (name, indexes) in wanted {
        match require_topic(call, name, TopicUse::See).await {
            Err(code @ ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
                topics.push(failed(name, indexes, code));
                continue;
            }
            other => other?,
        }
        let (found, mut partitions) = (topic(call, name), Vec::new());
        for index in indexes {
            let committed = match partition(found, *index) {
                Ok((topic, at)) if pending.contains(&PartitionId { topic, index: at }) => {
                    partitions.push(unstable(*index));
                    continue;
                }
                Ok((topic, partition)) => groups::offset(state, group, topic, partition),
                Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(None),
                Err(code) => return Err(code),
            };
            partitions.push(of(*index, committed.map_err(|it| unreadable(group, &it))?));
            consume_budget().await;
        }
        topics.push(OffsetFetchResponseTopics { name: name.clone(), partitions });
    }
    Ok(topics)
}

/// The group's offsets in the topics that the client may see.
fn all(
    call: &Call,
    state: &Reader,
    group: &str,
    pending: &BTreeSet<PartitionId>,
) -> Result<Vec<OffsetFetchResponseTopics>, ErrorCode> {
    let known = call.streams.topics().map_err(|it| code_of(&it))?;
    let offsets = groups::offsets(state, group).map_err(|it| unreadable(group, &it))?;
    let topics = offsets.chunk_by(|one, other| one.topic == other.topic).filter_map(|offsets| {
        let name = known.by_id(offsets[0].topic)?.name.clone();
        let partitions = offsets.iter().map(|it| {
            match pending.contains(&PartitionId { topic: it.topic, index: it.partition }) {
                true => unstable(it.partition.cast_signed()),
                false => of(it.partition.cast_signed(), Some(it.committed.clone())),
            }
        });
        let is_visible = call.access.allows(&Need::topic(&name, TopicUse::See));
        is_visible.then(|| OffsetFetchResponseTopics { name, partitions: partitions.collect() })
    });
    let mut topics: Vec<_> = topics.collect();
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(topics)
}

fn of(partition_index: i32, committed: Option<Committed>) -> OffsetFetchResponsePartitions {
    let none = Committed { offset: -1, leader_epoch: -1, ..Committed::default() };
    let Committed { offset, leader_epoch, metadata, .. } = committed.unwrap_or(none);
    OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: offset,
        committed_leader_epoch: leader_epoch,
        metadata: Some(metadata),
        error_code: ErrorCode::NONE,
    }
}

/// For a partition whose offset an open transaction may change. The client asks again.
fn unstable(index: i32) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions {
        error_code: ErrorCode::UNSTABLE_OFFSET_COMMIT,
        ..of(index, None)
    }
}

fn failed(name: &str, indexes: &BTreeSet<i32>, error_code: ErrorCode) -> OffsetFetchResponseTopics {
    let failed = |index: &i32| OffsetFetchResponsePartitions { error_code, ..of(*index, None) };
    let partitions = indexes.iter().map(failed).collect();
    OffsetFetchResponseTopics { name: name.to_owned(), partitions }
}

/// The same topic in the structures of the versions for one group.
fn unbatched(topic: OffsetFetchResponseTopics) -> OffsetFetchResponseTopic {
    let partitions = topic.partitions.into_iter().map(|it| OffsetFetchResponsePartition {
        partition_index: it.partition_index,
        committed_offset: it.committed_offset,
        committed_leader_epoch: it.committed_leader_epoch,
        metadata: it.metadata,
        error_code: it.error_code,
    });
    OffsetFetchResponseTopic { name: topic.name, partitions: partitions.collect() }
}
