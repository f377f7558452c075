//! Writes the calls that create, alter or delete something to the audit log, one line for each topic or consumer group.
//! Missing rights are logged where they are checked.

use crate::Call;
use crate::admin::TOPIC;
use crate::groups::GROUP_RESOURCE;
use synod_access::AuditResult;
use synod_kafka_wire::alter_partition_reassignments::ReassignableTopicResponse;
use synod_kafka_wire::{ErrorCode, Request, Response};

/// Whether a request asks for a change, and not only whether one is possible.
pub(crate) fn is_change(request: &Request) -> bool {
    match request {
        Request::CreateTopics(request) => !request.validate_only,
        Request::CreatePartitions(request) => !request.validate_only,
        Request::AlterConfigs(request) => !request.validate_only,
        Request::IncrementalAlterConfigs(request) => !request.validate_only,
        Request::DeleteTopics(_)
        | Request::AlterPartitionReassignments(_)
        | Request::DeleteRecords(_)
        | Request::DeleteGroups(_)
        | Request::OffsetDelete(_) => true,
        _ => false,
    }
}

/// The consumer group of a request whose response does not name it.
pub(crate) fn group_of(request: &Request) -> String {
    if let Request::OffsetDelete(request) = request {
        request.group_id.clone()
    } else {
        String::new()
    }
}

/// Logs the outcomes in the response to a [change](is_change). `group` is that of [`group_of`].
pub(crate) async fn log(call: &Call, group: &str, response: &Response) {
    for (resource, code) in outcomes(group, response) {
        let result = match code {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::GROUP_AUTHORIZATION_FAILED
            | ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
                continue;
            }
            ErrorCode::NONE => AuditResult::Done,
            ErrorCode::REQUEST_TIMED_OUT => AuditResult::Unknown,
            other => AuditResult::Failed(other.name().to_owned()),
        };
        call.access.about(resource).log_change(result).await;
    }
}

fn outcomes(group: &str, response: &Response) -> Vec<(String, ErrorCode)> {
    let topic = |name: &str| format!("topic={name:.249}");
    let consumer_group = |name: &str| format!("consumer_group={name:.249}");
    let configured = |kind, name: &str| match kind {
        TOPIC => topic(name),
        GROUP_RESOURCE => consumer_group(name),
        _ => "brokers".to_owned(),
    };
    match response {
        Response::CreateTopics(it) => {
            it.topics.iter().map(|it| (topic(&it.name), it.error_code)).collect()
        }
        Response::CreatePartitions(it) => {
            it.results.iter().map(|it| (topic(&it.name), it.error_code)).collect()
        }
        Response::AlterConfigs(it) => it
            .responses
            .iter()
            .map(|it| (configured(it.resource_type, &it.resource_name), it.error_code))
            .collect(),
        Response::IncrementalAlterConfigs(it) => it
            .responses
            .iter()
            .map(|it| (configured(it.resource_type, &it.resource_name), it.error_code))
            .collect(),
        Response::DeleteTopics(it) => it
            .responses
            .iter()
            .map(|it| (topic(it.name.as_deref().unwrap_or_default()), it.error_code))
            .collect(),
        Response::DeleteRecords(it) => it
            .topics
            .iter()
            .map(|it| {
                (topic(&it.name), of_partitions(it.partitions.iter().map(|it| it.error_code)))
            })
            .collect(),
        Response::AlterPartitionReassignments(response) => {
            let outcome = |of: &ReassignableTopicResponse| {
                (
                    topic(&of.name),
                    of_partitions(of.partitions.iter().map(|partition| partition.error_code)),
                )
            };
            response.responses.iter().map(outcome).collect()
        }
        Response::DeleteGroups(it) => {
            it.results.iter().map(|it| (consumer_group(&it.group_id), it.error_code)).collect()
        }
        Response::OffsetDelete(it) if it.topics.is_empty() => {
            vec![(consumer_group(group), it.error_code)]
        }
        Response::OffsetDelete(it) => {
            let resource = |name| format!("{} {}", consumer_group(group), topic(name));
            it.topics
                .iter()
                .map(|it| {
                    (
                        resource(&it.name),
                        of_partitions(it.partitions.iter().map(|it| it.error_code)),
                    )
                })
                .collect()
        }
        _ => Vec::new(),
    }
}

/// A topic counts as changed if any of its partitions was.
fn of_partitions(codes: impl Iterator<Item = ErrorCode>) -> ErrorCode {
    codes
        .min_by_key(|code| (!code.is_ok(), *code != ErrorCode::REQUEST_TIMED_OUT))
        .unwrap_or(ErrorCode::NONE)
}
