//! The calls of tools: `ListGroups`, `DescribeGroups`, `DeleteGroups` and `OffsetDelete`.

use super::commit::{partition, propose_all, topic};
use super::{ask, code_in, code_of, current_state, require, require_topic, unreadable};
use crate::Call;
use std::collections::BTreeSet;
use synod_auth::{GroupUse, Need, TopicUse};
use synod_kafka_rules::groups::{self, Header, Member, Record, Request, State, is_valid_name};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::delete_groups::{
    DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse,
};
use synod_kafka_wire::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
};
use synod_kafka_wire::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};
use synod_kafka_wire::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
};
use synod_mvcc::Reader;
use tokio::task::consume_budget;

/// The bits of Kafka's ACL operations that a right to a group includes.
const DESCRIBE: i32 = 1 << 8;
const READ_AND_DELETE: i32 = (1 << 3) | (1 << 6);

pub(crate) async fn list_groups(call: &Call, request: ListGroupsRequest) -> ListGroupsResponse {
    match list(call, &request).await {
        Ok(groups) => ListGroupsResponse { groups, ..Default::default() },
        Err(code @ ErrorCode::UNKNOWN_SERVER_ERROR) => {
            ListGroupsResponse { error_code: code, ..Default::default() }
        }
        // The only code on which all clients send this call again.
        Err(_) => ListGroupsResponse {
            error_code: ErrorCode::COORDINATOR_NOT_AVAILABLE,
            ..Default::default()
        },
    }
}

/// Clients ask every broker and concatenate the lists, so only the coordinator names groups.
async fn list(call: &Call, request: &ListGroupsRequest) -> Result<Vec<ListedGroup>, ErrorCode> {
    call.coordinator().await.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    if !call.streams.coordinates() {
        return Ok(Vec::new());
    }
    let state = current_state(call).await?;
    call.access.reach_rights().await.map_err(|it| code_of(&it))?;
    let (states, types) = (filter(&request.states_filter), filter(&request.types_filter));
    let is_wanted = |header: &Header| states(header.state.name()) && types(type_of(header));
    let groups = groups::list(&state).map_err(|it| unreadable("", &it))?.into_iter();
    let groups = groups.filter(|(name, header)| {
        is_wanted(header) && call.access.allows(&Need::consumer_group(name, GroupUse::See))
    });
    let listed = groups.map(|(group_id, header)| ListedGroup {
        group_id,
        group_type: type_of(&header).to_owned(),
        protocol_type: header.protocol_type,
        group_state: header.state.name().to_owned(),
    });
    Ok(listed.collect())
}

/// Tests for these names in any case. Without names, everything passes.
fn filter(names: &[String]) -> impl Fn(&str) -> bool {
    let names: BTreeSet<String> = names.iter().map(|it| it.trim().to_lowercase()).collect();
    move |name| names.is_empty() || names.contains(&name.to_lowercase())
}

fn type_of(header: &Header) -> &'static str {
    if header.uses_consumer_protocol() { "consumer" } else { "classic" }
}

pub(super) fn authorized_operations(call: &Call, group: &str) -> i32 {
    let may_use = call.access.allows(&Need::consumer_group(group, GroupUse::Use));
    DESCRIBE | if may_use { READ_AND_DELETE } else { 0 }
}

/// As in Kafka, it does not know the groups of the consumer protocol.
pub(crate) async fn describe_groups(
    call: &Call,
    request: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    let state = current_state(call).await;
    // Duplicates in the request must not enlarge the response.
    let (mut groups, mut seen) = (Vec::new(), BTreeSet::new());
    for group_id in request.groups.into_iter().filter(|name| seen.insert(name.clone())) {
        let mut group = match read(call, &state, &group_id, GroupUse::See).await {
            Ok(Some(record)) if !record.header.uses_consumer_protocol() => describe(record),
            Ok(_) => DescribedGroup { group_state: "Dead".to_owned(), ..Default::default() },
            Err(error_code) => DescribedGroup { error_code, ..Default::default() },
        };
        if request.include_authorized_operations && group.error_code.is_ok() {
            group.authorized_operations = authorized_operations(call, &group_id);
        }
        groups.push(DescribedGroup { group_id, ..group });
        consume_budget().await;
    }
    DescribeGroupsResponse { groups, ..Default::default() }
}

pub(super) async fn read(
    call: &Call,
    state: &Result<Reader, ErrorCode>,
    group: &str,
    right: GroupUse,
) -> Result<Option<Record>, ErrorCode> {
    let state = state.as_ref().map_err(|code| *code)?;
    require(call, group, right).await?;
    if !is_valid_name(group) {
        return Err(ErrorCode::INVALID_GROUP_ID);
    }
    groups::read(state, group).map_err(|it| unreadable(group, &it))
}

/// As in Kafka, only a stable group shows its protocol, subscriptions and assignments.
fn describe(Record { header, members, .. }: Record) -> DescribedGroup {
    let is_stable = header.state == State::Stable;
    let describe = |member: Member| {
        let details = is_stable.then_some((member.metadata, member.assignment));
        let (member_metadata, member_assignment) = details.unwrap_or_default();
        DescribedGroupMember {
            member_id: member.id,
            group_instance_id: member.instance,
            client_id: member.client_id,
            client_host: member.client_host,
            member_metadata,
            member_assignment,
        }
    };
    DescribedGroup {
        group_state: header.state.name().to_owned(),
        protocol_type: header.protocol_type,
        protocol_data: if is_stable { header.protocol } else { String::new() },
        members: members.into_iter().map(describe).collect(),
        ..Default::default()
    }
}

pub(crate) async fn delete_groups(
    call: &Call,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let (mut results, mut seen) = (Vec::new(), BTreeSet::new());
    for group_id in request.groups_names.into_iter().filter(|name| seen.insert(name.clone())) {
        let error_code = code_in(&ask(call, &group_id, Request::Delete).await);
        results.push(DeletableGroupResult { group_id, error_code });
    }
    DeleteGroupsResponse { results, ..Default::default() }
}

pub(crate) async fn offset_delete(
    call: &Call,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    match delete_offsets(call, request).await {
        Ok(topics) => OffsetDeleteResponse { topics, ..Default::default() },
        Err(error_code) => OffsetDeleteResponse { error_code, ..Default::default() },
    }
}

async fn delete_offsets(
    call: &Call,
    request: OffsetDeleteRequest,
) -> Result<Vec<OffsetDeleteResponseTopic>, ErrorCode> {
    let group = &request.group_id;
    let record = read(call, &current_state(call).await, group, GroupUse::Use).await?;
    let claim = call.streams.claim().await?;
    if call.arrived_after < claim {
        // Its retry may have succeeded at an earlier coordinator, and offsets may have been committed since.
        return Err(ErrorCode::NOT_COORDINATOR);
    }
    let record = record.ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
    let subscribed = record.subscribed_topics().ok_or(ErrorCode::NON_EMPTY_GROUP)?;
    let mut needs = vec![Need::consumer_group(group, GroupUse::Use)];
    let (mut topics, mut deleted) = (Vec::new(), Vec::new());
    for requested in request.topics {
        let name = requested.name;
        let found = require_topic(call, &name, TopicUse::Read).await.and_then(|()| {
            let found = topic(call, &name)?;
            if subscribed.contains(&name) {
                Err(ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC)
            } else {
                Ok(found)
            }
        });
        needs.extend(found.map(|_| Need::topic(&name, TopicUse::Read)));
        let partitions = requested.partitions.into_iter().map(|it| {
            let taken = partition(found, it.partition_index).map(|it| deleted.push(it));
            let error_code = taken.err().unwrap_or(ErrorCode::NONE);
            OffsetDeleteResponsePartition { partition_index: it.partition_index, error_code }
        });
        topics.push(OffsetDeleteResponseTopic { partitions: partitions.collect(), name });
    }
    if propose_all(call, &needs, &groups::delete_offsets(group, claim, &record, &deleted)).await? {
        Ok(topics)
    } else {
        // The group has changed meanwhile; clients retry on this code.
        Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
    }
}
