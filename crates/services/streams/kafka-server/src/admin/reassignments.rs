//! `AlterPartitionReassignments` and `ListPartitionReassignments`. A reassignment changes what Metadata reports and moves no data,
//! so none is ever in progress.

use super::duplicates::Duplicates;
use crate::Call;
use crate::errors::fields;
use crate::metadata::replica_bounds;
use synod_auth::TopicUse;
use synod_consensus::GroupId;
use synod_kafka_rules::Error;
use synod_kafka_rules::replicas::Bounds;
use synod_kafka_rules::topics::{Topic, Topics};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignablePartitionResponse, ReassignableTopic, ReassignableTopicResponse,
};
use synod_kafka_wire::list_partition_reassignments::ListPartitionReassignmentsResponse;

/// The refusals in one response that have a text. The others have only their code, which keeps the response near the size of its
/// request.
const TEXTS_MAX: usize = 1000;

/// What decides on the partitions of one request.
struct Rules {
    bounds: Bounds,
    may_change_factor: bool,
}

pub(crate) fn list_reassignments() -> ListPartitionReassignmentsResponse {
    ListPartitionReassignmentsResponse::default()
}

pub(crate) async fn alter_reassignments(
    call: &Call,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let allow_replication_factor_change = request.allow_replication_factor_change;
    let rules =
        Rules { bounds: replica_bounds(call), may_change_factor: allow_replication_factor_change };
    let duplicates = Duplicates::among(request.topics.iter().map(|asked| asked.name.clone()));
    let (mut responses, mut texts) = (Vec::new(), 0);
    for asked in request.topics {
        let topic = duplicates.refuse_or(&asked.name, reassign(call, &asked, &rules)).await;
        let mut partitions = Vec::new();
        for partition in &asked.partitions {
            // The changed topic accepts and refuses the same assignments as the one before.
            let checked = topic
                .as_ref()
                .map_err(Error::clone)
                .and_then(|topic| rules.check(topic, partition));
            let (error_code, text) = fields(&checked);
            if text.is_some() {
                texts += 1;
            }
            let error_message = text.filter(|_| texts <= TEXTS_MAX);
            let partition_index = partition.partition_index;
            partitions.push(ReassignablePartitionResponse {
                partition_index,
                error_code,
                error_message,
            });
        }
        responses.push(ReassignableTopicResponse { name: asked.name, partitions });
    }
    AlterPartitionReassignmentsResponse {
        allow_replication_factor_change,
        responses,
        ..Default::default()
    }
}

/// Stores the valid assignments of one topic.
async fn reassign(call: &Call, asked: &ReassignableTopic, rules: &Rules) -> Result<Topic, Error> {
    let decide = |topics: &Topics, _: &[GroupId]| {
        let before = topics.existing(&asked.name)?;
        if !call.streams.stores_replicas() {
            let text = "reassignments need cluster version 6: finish the upgrade of all members, and try again";
            return Err(Error::new(ErrorCode::UNSUPPORTED_VERSION, text));
        }
        let valid = asked.partitions.iter().filter_map(|partition| {
            let brokers = rules.check(before, partition).ok()?;
            Some((partition.partition_index, brokers.to_vec()))
        });
        let mut topic = Topic::clone(before);
        topic.replicas.assign(valid, before.partitions.len());
        let command = (topic.replicas != before.replicas).then(|| topics.store(&topic));
        Ok((topic, command))
    };
    call.streams.change_topic(&call.access, (&asked.name, TopicUse::Manage), &decide).await
}

impl Rules {
    /// Returns the brokers of a valid assignment.
    fn check<'a>(
        &self,
        topic: &Topic,
        asked: &'a ReassignablePartition,
    ) -> Result<&'a [i32], Error> {
        let index = asked.partition_index;
        topic.existing_partition(index.into())?;
        let Some(brokers) = &asked.replicas else {
            let text = "there is no reassignment to cancel: each one ends at once";
            return Err(Error::new(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS, text));
        };
        topic.replicas.check(index, brokers, &self.bounds)?;
        let count = topic.replicas.count(index).unwrap_or(self.bounds.default_factor());
        if !self.may_change_factor && brokers.len() != count {
            let text = format!(
                "partition {index} has {count} replicas, and the request forbids another number"
            );
            return Err(Error::new(ErrorCode::INVALID_REPLICATION_FACTOR, text));
        }
        Ok(brokers)
    }
}
