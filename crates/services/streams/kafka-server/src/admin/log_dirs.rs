//! `DescribeLogDirs`: the sizes of this node's replicas, for the topics that the user may see.

use crate::Call;
use crate::metadata::current_topics;
use std::collections::{BTreeMap, BTreeSet};
use synod_auth::{Need, TopicUse};
use synod_consensus::GroupId;
use synod_kafka_rules::topics::Topic;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse,
    DescribeLogDirsResult, DescribeLogDirsTopic,
};
use synod_mvcc::{Fatal, Reader};

/// The name of a node's one directory. Every user can read it, so it is not the real path.
pub(super) const LOG_DIRECTORY: &str = "/synod";

pub(crate) async fn describe_log_dirs(
    call: &Call,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    let known =
        current_topics(call).await.or_else(|| call.streams.topics().ok()).unwrap_or_default();
    let mut wanted = BTreeMap::<&str, BTreeSet<i32>>::new();
    for asked in request.topics.iter().flatten() {
        wanted.entry(&asked.topic).or_default().extend(&asked.partitions);
    }
    // Rights that were withdrawn count at once.
    let may_list = call.access.require_all(&[]).await.is_ok();
    let mut listed = Vec::new();
    for topic in known.iter().filter(|_| may_list) {
        let all = request.topics.is_none().then(|| (0..).take(topic.partitions.len()).collect());
        let indexes = all.or_else(|| wanted.remove(&*topic.name));
        let is_visible = call.access.allows(&Need::topic(&topic.name, TopicUse::See));
        listed.extend(indexes.filter(|_| is_visible).map(|it| (topic.clone(), it)));
    }
    let groups: BTreeSet<_> = listed.iter().flat_map(|it| &it.0.partitions).copied().collect();
    let state = |group| Some((group, call.streams.0.meta.in_group(group).reader_now().ok()?));
    let states = groups.into_iter().filter_map(state).collect();
    let read = move || listed.iter().map(|(topic, it)| sizes(topic, it, &states)).collect();
    let read: Result<Vec<_>, _> = call.streams.on_disk(read).await;
    let error_code = if read.is_ok() { ErrorCode::NONE } else { ErrorCode::KAFKA_STORAGE_ERROR };
    let topics = read.into_iter().flatten().filter(|it| !it.partitions.is_empty()).collect();
    let result = DescribeLogDirsResult { error_code, log_dir: LOG_DIRECTORY.to_owned(), topics };
    DescribeLogDirsResponse { results: vec![result], ..DescribeLogDirsResponse::default() }
}

/// `states` has the groups that this node hosts.
fn sizes(
    topic: &Topic,
    indexes: &BTreeSet<i32>,
    states: &BTreeMap<GroupId, Reader>,
) -> Result<DescribeLogDirsTopic, Fatal> {
    let size = |index: &i32| {
        let (id, group) = topic.partition(*index)?;
        Some(states.get(&group)?.partition(id).map(|partition| DescribeLogDirsPartition {
            partition_index: *index,
            partition_size: partition.bytes.cast_signed(),
            ..DescribeLogDirsPartition::default()
        }))
    };
    let partitions = indexes.iter().filter_map(size).collect::<Result<_, _>>()?;
    Ok(DescribeLogDirsTopic { name: topic.name.clone(), partitions })
}
