//! Logs the refusals that a client's user must act on. Many responses have no text, and many clients print none, or nothing.

use crate::Call;
use crate::admin::ONLY_COMPACTED;
use crate::limits::{REFUSAL_LOG_INTERVAL, REFUSALS_LOGGED_MAX};
use std::collections::BTreeMap;
use synod_frontend::accounting::Object;
use synod_kafka_rules::topics::is_internal;
use synod_kafka_wire::produce::ProduceResponse;
use synod_kafka_wire::{ErrorCode, Request, Response};
use tokio::time::Instant;
use tracing::warn;

const NO_INTERNAL_TOPICS: &str = "Synod does not have Kafka's internal topics: /metrics and `synod consumer-group describe` show offsets and lag";

/// For each code, the subjects that were logged recently, and when.
#[derive(Default)]
pub(crate) struct Logged(BTreeMap<ErrorCode, Vec<(String, Instant)>>);

impl Logged {
    pub(crate) fn admit(&mut self, code: ErrorCode, subject: &str, now: Instant) -> bool {
        let recent = self.0.entry(code).or_default();
        recent.retain(|(_, at)| now - *at < REFUSAL_LOG_INTERVAL);
        let is_new = recent.len() < REFUSALS_LOGGED_MAX && recent.iter().all(|it| it.0 != subject);
        recent.extend(is_new.then(|| (subject.to_owned(), now)));
        is_new
    }
}

/// What the log needs of a request, beyond its response.
#[derive(Default)]
pub(crate) struct Asked {
    consumer_group: String,
    transactional_id: String,
    may_create_topics: bool,
}

impl Asked {
    pub(crate) fn of(request: &Request) -> Self {
        let consumer_group = match request {
            Request::JoinGroup(it) => it.group_id.clone(),
            Request::SyncGroup(it) => it.group_id.clone(),
            Request::Heartbeat(it) => it.group_id.clone(),
            Request::ConsumerGroupHeartbeat(it) => it.group_id.clone(),
            Request::OffsetCommit(it) => it.group_id.clone(),
            _ => String::new(),
        };
        let may_create_topics =
            matches!(request, Request::Metadata(it) if it.allow_auto_topic_creation);
        let transactional_id = match request {
            Request::InitProducerId(it) => it.transactional_id.clone().unwrap_or_default(),
            Request::AddPartitionsToTxn(it) => it.v3_and_below_transactional_id.clone(),
            Request::AddOffsetsToTxn(it) => it.transactional_id.clone(),
            Request::TxnOffsetCommit(it) => it.transactional_id.clone(),
            Request::EndTxn(it) => it.transactional_id.clone(),
            _ => String::new(),
        };
        Self { consumer_group, transactional_id, may_create_topics }
    }
}

/// Whether clients handle a code by themselves, in the ordinary course of things.
pub(crate) fn is_routine(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NONE
            | ErrorCode::LEADER_NOT_AVAILABLE
            | ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::ILLEGAL_GENERATION
            | ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::FENCED_MEMBER_EPOCH
            | ErrorCode::STALE_MEMBER_EPOCH
            | ErrorCode::MEMBER_ID_REQUIRED
            | ErrorCode::REBALANCE_IN_PROGRESS
            | ErrorCode::TOPIC_ALREADY_EXISTS
            | ErrorCode::CONCURRENT_TRANSACTIONS
            | ErrorCode::OPERATION_NOT_ATTEMPTED
            // The fetch logs it with the offsets.
            | ErrorCode::OFFSET_OUT_OF_RANGE
    )
}

/// The reason for a code in a response that has no text.
pub(crate) fn reason(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
            "the topic or partition does not exist, and the request, the user's rights or --kafka-auto-create-topics forbid its creation"
        }
        ErrorCode::UNKNOWN_TOPIC_ID => {
            "no topic has this id: the topic was deleted, and a new one with its name has another id"
        }
        ErrorCode::INVALID_TOPIC_EXCEPTION => {
            "the topic is internal, or its name is invalid or differs from another one only in '.' and '_'"
        }
        ErrorCode::INVALID_PARTITIONS => {
            "the cluster has as many partitions as it can: delete topics"
        }
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => "the user lacks a right to the topic",
        ErrorCode::GROUP_AUTHORIZATION_FAILED => "the user lacks a right to the consumer group",
        ErrorCode::INVALID_GROUP_ID => "group.id is empty or too long",
        ErrorCode::INVALID_SESSION_TIMEOUT => "session.timeout.ms must be from 6,000 to 1,800,000",
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL => {
            "the group's members have another protocol type, or no partition.assignment.strategy in common with this one"
        }
        ErrorCode::GROUP_MAX_SIZE_REACHED => {
            "the group has too many members, or too large subscriptions or assignments"
        }
        ErrorCode::FENCED_INSTANCE_ID => "another consumer has the same group.instance.id",
        ErrorCode::UNRELEASED_INSTANCE_ID => {
            "a member with this group.instance.id has not left: stop it, or wait until its session ends"
        }
        ErrorCode::GROUP_ID_NOT_FOUND => {
            "the group cannot change to the consumer protocol, because its members are no consumers or have an assignor with data of its own: stop them first"
        }
        ErrorCode::OFFSET_METADATA_TOO_LARGE => {
            "the metadata of an offset has more than 4,096 bytes"
        }
        ErrorCode::UNSUPPORTED_COMPRESSION_TYPE => {
            "the partition has zstd batches, which need a newer client"
        }
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => {
            "the user lacks a right to the transactional id"
        }
        ErrorCode::PRODUCER_FENCED | ErrorCode::INVALID_PRODUCER_EPOCH => {
            "the transaction has timed out or was aborted, or another producer has the same transactional.id"
        }
        ErrorCode::INVALID_PRODUCER_ID_MAPPING => {
            "the transactional id was idle for seven days, or the cluster was restored: restart the producer"
        }
        ErrorCode::INVALID_TXN_STATE => "the producer has no such open transaction",
        ErrorCode::INVALID_TRANSACTION_TIMEOUT => {
            "transaction.timeout.ms must be from 1 up to --kafka-transaction-max-timeout"
        }
        ErrorCode::UNKNOWN_PRODUCER_ID => {
            "the transaction has timed out: abort it, or raise transaction.timeout.ms"
        }
        ErrorCode::INVALID_COMMIT_OFFSET_SIZE => {
            "the offsets of the transaction have more than 1 MiB"
        }
        ErrorCode::POLICY_VIOLATION => ONLY_COMPACTED,
        ErrorCode::INVALID_REQUEST => "a field of the request is invalid or too long",
        ErrorCode::KAFKA_STORAGE_ERROR => "this node cannot read its replica",
        other => other.name(),
    }
}

fn refused(call: &Call, (kind, name): (&str, &str), code: ErrorCode, text: Option<&str>) {
    if is_routine(code) {
        return;
    }
    let object = || match kind {
        "topic" => Object::topic(name, None),
        "consumer_group" | "coordinator" => Object::consumer_group(name),
        _ => Object::default(),
    };
    call.refusal.get_or_init(|| (object(), code));
    let subject = format!("{kind}={name:.249}");
    if call.streams.0.refusals.lock().admit(code, &subject, Instant::now()) {
        let client = call.access.address().map(|it| it.to_string()).unwrap_or_default();
        let client_id = format!("{:.128}", call.header.client_id.as_deref().unwrap_or_default());
        let is_internal_read = code == ErrorCode::TOPIC_AUTHORIZATION_FAILED && is_internal(name);
        let text = text.or(is_internal_read.then_some(NO_INTERNAL_TOPICS));
        // Texts quote what the client has sent.
        let text = text.unwrap_or_else(|| reason(code)).replace(char::is_control, " ");
        let (request, error) = (call.header.api.name(), code.name());
        warn!(%client, ?client_id, request, ?subject, error, "refusing a Kafka client: {text}");
    }
}

pub(crate) fn log_produce(call: &Call, response: &ProduceResponse) {
    for topic in &response.responses {
        for it in &topic.partition_responses {
            refused(call, ("topic", &topic.name), it.error_code, it.error_message.as_deref());
        }
    }
}

/// Leaves out the calls of tools, which print their results.
pub(crate) fn log(call: &Call, asked: &Asked, response: &Response) {
    let topic = |name: &str, code, text: Option<&str>| refused(call, ("topic", name), code, text);
    let group = |code| refused(call, ("consumer_group", &asked.consumer_group), code, None);
    let transaction =
        |code| refused(call, ("transactional_id", &asked.transactional_id), code, None);
    match response {
        Response::Metadata(response) => {
            // Admin clients and consumers ask whether a topic exists.
            let is_answer =
                |code| code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION && !asked.may_create_topics;
            for it in response.topics.iter().filter(|it| !is_answer(it.error_code)) {
                topic(it.name.as_deref().unwrap_or_default(), it.error_code, None);
            }
        }
        Response::Fetch(response) => {
            for of in &response.responses {
                of.partitions.iter().for_each(|it| topic(&of.topic, it.error_code, None));
            }
        }
        Response::ListOffsets(response) => {
            for of in &response.topics {
                of.partitions.iter().for_each(|it| topic(&of.name, it.error_code, None));
            }
        }
        Response::DescribeProducers(response) => {
            for of in &response.topics {
                of.partitions.iter().for_each(|it| topic(&of.name, it.error_code, None));
            }
        }
        Response::DeleteRecords(response) => {
            for of in &response.topics {
                of.partitions.iter().for_each(|it| topic(&of.name, it.error_code, None));
            }
        }
        Response::CreateTopics(response) => {
            response
                .topics
                .iter()
                .for_each(|it| topic(&it.name, it.error_code, it.error_message.as_deref()));
        }
        Response::CreatePartitions(response) => {
            response
                .results
                .iter()
                .for_each(|it| topic(&it.name, it.error_code, it.error_message.as_deref()));
        }
        Response::AlterPartitionReassignments(response) => {
            for of in &response.responses {
                for partition in &of.partitions {
                    topic(&of.name, partition.error_code, partition.error_message.as_deref());
                }
            }
        }
        Response::AlterConfigs(response) => {
            for it in &response.responses {
                refused(
                    call,
                    ("settings", &it.resource_name),
                    it.error_code,
                    it.error_message.as_deref(),
                );
            }
        }
        Response::IncrementalAlterConfigs(response) => {
            for it in &response.responses {
                refused(
                    call,
                    ("settings", &it.resource_name),
                    it.error_code,
                    it.error_message.as_deref(),
                );
            }
        }
        Response::FindCoordinator(response) => {
            refused(
                call,
                ("coordinator", ""),
                response.error_code,
                response.error_message.as_deref(),
            );
            for it in &response.coordinators {
                refused(call, ("coordinator", &it.key), it.error_code, it.error_message.as_deref());
            }
        }
        Response::InitProducerId(it) => transaction(it.error_code),
        Response::AddOffsetsToTxn(it) => transaction(it.error_code),
        Response::EndTxn(it) => transaction(it.error_code),
        Response::AddPartitionsToTxn(response) => {
            let results = response
                .results_by_topic_v3_and_below
                .iter()
                .flat_map(|it| &it.results_by_partition);
            results.for_each(|it| transaction(it.partition_error_code));
        }
        Response::TxnOffsetCommit(response) => {
            response
                .topics
                .iter()
                .flat_map(|it| &it.partitions)
                .for_each(|it| transaction(it.error_code));
        }
        Response::JoinGroup(it) => group(it.error_code),
        Response::SyncGroup(it) => group(it.error_code),
        Response::Heartbeat(it) => group(it.error_code),
        Response::ConsumerGroupHeartbeat(it) => {
            let subject = ("consumer_group", &*asked.consumer_group);
            refused(call, subject, it.error_code, it.error_message.as_deref());
        }
        Response::OffsetCommit(response) => {
            response
                .topics
                .iter()
                .flat_map(|it| &it.partitions)
                .for_each(|it| group(it.error_code));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_logged_once_a_minute_and_a_flood_hides_no_other_code() {
        let (mut logged, now) = (Logged::default(), Instant::now());
        let mut count = |code, subjects: usize, now| {
            (0..subjects).filter(|it| logged.admit(code, &it.to_string(), now)).count()
        };
        assert_eq!([1, 1].map(|it| count(ErrorCode::INVALID_CONFIG, it, now)), [1, 0]);
        assert_eq!(count(ErrorCode::INVALID_CONFIG, 100, now), REFUSALS_LOGGED_MAX - 1);
        assert_eq!(count(ErrorCode::INVALID_RECORD, 1, now), 1);
        assert_eq!(count(ErrorCode::INVALID_CONFIG, 1, now + REFUSAL_LOG_INTERVAL), 1);
    }
}
