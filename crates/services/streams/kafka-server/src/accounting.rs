//! Describes requests for the accounting: their topics, partitions and consumer groups, and what their errors mean.

use crate::refusals::is_routine;
use bytes::Bytes;
use synod_frontend::accounting::{Cause, Entry, Object, Part, RequestError};
use synod_kafka_wire::{ErrorCode, Request, Response};

/// Notes what a request is about, before its handler takes it.
pub(crate) fn asked(entry: &mut Entry, request: &Request) {
    let topic = |name: &str| Object::topic(name, None);
    let object = match request {
        Request::Produce(request) => {
            for of in &request.topic_data {
                entry.parts.extend(of.partition_data.iter().map(|it| Part {
                    object: Object::topic(&of.name, it.index.try_into().ok()),
                    received_bytes: length(it.records.as_ref()),
                    ..Part::default()
                }));
            }
            None
        }
        Request::ListOffsets(it) => it.topics.first().map(|it| topic(&it.name)),
        Request::DescribeProducers(it) => it.topics.first().map(|it| topic(&it.name)),
        Request::Metadata(it) => {
            it.topics.iter().flatten().find_map(|it| it.name.as_deref().map(topic))
        }
        Request::SyncGroup(it) => {
            // Only the group's leader sends assignments, once in each rebalance.
            if !it.assignments.is_empty() {
                entry.call = "Rebalance";
            }
            Some(Object::consumer_group(&it.group_id))
        }
        Request::JoinGroup(it) => Some(Object::consumer_group(&it.group_id)),
        Request::Heartbeat(it) => Some(Object::consumer_group(&it.group_id)),
        Request::ConsumerGroupHeartbeat(it) => Some(Object::consumer_group(&it.group_id)),
        Request::LeaveGroup(it) => Some(Object::consumer_group(&it.group_id)),
        Request::OffsetCommit(it) => Some(Object::consumer_group(&it.group_id)),
        _ => None,
    };
    entry.whole.object = object.unwrap_or_default();
}

/// Adds the outcomes of the partitions of a response. `refusal` is the first one of any other call.
pub(crate) fn answered(
    entry: &mut Entry,
    response: &Response,
    refusal: Option<&(Object, ErrorCode)>,
) {
    match response {
        // In the order of the request.
        Response::Produce(response) => {
            let outcomes = response.responses.iter().flat_map(|it| &it.partition_responses);
            for (part, outcome) in entry.parts.iter_mut().zip(outcomes) {
                part.error = match outcome.error_code {
                    // For a producer, it means a quota or a full disk.
                    code @ ErrorCode::KAFKA_STORAGE_ERROR => Some(Cause::Limit.named(code.name())),
                    code => error_of(code),
                };
            }
        }
        Response::Fetch(response) => {
            // The request may have only ids.
            if let Some(first) = response.responses.iter().find(|of| !of.topic.is_empty()) {
                entry.whole.object = Object::topic(&first.topic, None);
            }
            for of in &response.responses {
                let is_idle = |code: ErrorCode, bytes| code.is_ok() && bytes == 0;
                let busy = of
                    .partitions
                    .iter()
                    .filter(|it| !is_idle(it.error_code, length(it.records.as_ref())));
                entry.parts.extend(busy.map(|it| Part {
                    object: Object::topic(&of.topic, it.partition_index.try_into().ok()),
                    error: error_of(it.error_code),
                    received_bytes: 0,
                    sent_bytes: length(it.records.as_ref()),
                }));
            }
        }
        _ => {
            if let Some((object, code)) = refusal {
                (entry.whole.object, entry.whole.error) = (object.clone(), error_of(*code));
            }
        }
    }
}

fn length(records: Option<&Bytes>) -> u64 {
    records.map_or(0, |it| it.len() as u64)
}

fn error_of(code: ErrorCode) -> Option<RequestError> {
    let cause = match code {
        ErrorCode::OFFSET_OUT_OF_RANGE => Cause::OutOfRange,
        ErrorCode::REQUEST_TIMED_OUT
        | ErrorCode::NOT_ENOUGH_REPLICAS
        | ErrorCode::KAFKA_STORAGE_ERROR
        | ErrorCode::UNKNOWN_SERVER_ERROR => Cause::Unavailable,
        _ if is_routine(code) => return None,
        ErrorCode::TOPIC_AUTHORIZATION_FAILED
        | ErrorCode::GROUP_AUTHORIZATION_FAILED
        | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
        | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => Cause::Denied,
        ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::OFFSET_METADATA_TOO_LARGE => Cause::TooLarge,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::UNKNOWN_TOPIC_ID => Cause::Missing,
        ErrorCode::POLICY_VIOLATION | ErrorCode::GROUP_MAX_SIZE_REACHED => Cause::Limit,
        ErrorCode::PRODUCER_FENCED
        | ErrorCode::INVALID_PRODUCER_EPOCH
        | ErrorCode::UNRELEASED_INSTANCE_ID
        | ErrorCode::FENCED_INSTANCE_ID => Cause::Conflict,
        ErrorCode::INVALID_TIMESTAMP => Cause::Clock,
        ErrorCode::UNSUPPORTED_VERSION | ErrorCode::UNSUPPORTED_COMPRESSION_TYPE => {
            Cause::Unsupported
        }
        _ => Cause::Invalid,
    };
    Some(cause.named(code.name()))
}
