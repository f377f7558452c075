//! The calls of members: `JoinGroup`, `SyncGroup`, `Heartbeat` and `LeaveGroup`.

use super::{ask, code_in};
use crate::Call;
use synod_kafka_rules::groups::{Identity, Join, Request, Response};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use synod_kafka_wire::join_group::{JoinGroupRequest, JoinGroupResponse};
use synod_kafka_wire::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberResponse};
use synod_kafka_wire::sync_group::{SyncGroupRequest, SyncGroupResponse};

/// The first version of `JoinGroup` whose clients fetch their id with a request of its own.
const FETCHES_ID_FROM: i16 = 4;
/// The first version of `JoinGroup` whose clients can lead without assigning.
const SKIPS_ASSIGNMENT_FROM: i16 = 9;
/// The first version of `LeaveGroup` with a list of members.
const LISTS_MEMBERS_FROM: i16 = 3;

/// The client's address as Kafka shows it.
pub(super) fn client_host(call: &Call) -> String {
    call.access.address().map(|it| format!("/{it}")).unwrap_or_default()
}

pub(crate) async fn join_group(call: &Call, request: JoinGroupRequest) -> JoinGroupResponse {
    let (group, member_id) = (request.group_id.clone(), request.member_id.clone());
    let join = Join {
        request,
        fetches_id: call.header.version >= FETCHES_ID_FROM,
        skips_assignment: call.header.version >= SKIPS_ASSIGNMENT_FROM,
        client_id: call.header.client_id.clone().unwrap_or_default(),
        client_host: client_host(call),
        random: u128::from_le_bytes(crate::random()),
    };
    match ask(call, &group, Request::Join(Box::new(join))).await {
        Response::Join(response) => *response,
        other => JoinGroupResponse { error_code: code_in(&other), member_id, ..Default::default() },
    }
}

pub(crate) async fn sync_group(call: &Call, request: SyncGroupRequest) -> SyncGroupResponse {
    match ask(call, &request.group_id.clone(), Request::Sync(Box::new(request))).await {
        Response::Sync(response) => *response,
        other => SyncGroupResponse { error_code: code_in(&other), ..Default::default() },
    }
}

pub(crate) async fn heartbeat(call: &Call, request: HeartbeatRequest) -> HeartbeatResponse {
    let from = Identity { member: request.member_id, instance: request.group_instance_id };
    let response = ask(call, &request.group_id, Request::Heartbeat(from, request.generation_id));
    HeartbeatResponse { error_code: code_in(&response.await), ..Default::default() }
}

pub(crate) async fn leave_group(call: &Call, request: LeaveGroupRequest) -> LeaveGroupResponse {
    let is_list = call.header.version >= LISTS_MEMBERS_FROM;
    let members: Vec<Identity> = if is_list {
        let members = request.members.into_iter();
        members
            .map(|it| Identity { member: it.member_id, instance: it.group_instance_id })
            .collect()
    } else {
        vec![Identity { member: request.member_id, instance: None }]
    };
    let codes = match ask(call, &request.group_id, Request::Leave(members.clone())).await {
        Response::Left(codes) => codes,
        other => return LeaveGroupResponse { error_code: code_in(&other), ..Default::default() },
    };
    let error_code = codes.first().copied().filter(|_| !is_list).unwrap_or(ErrorCode::NONE);
    let members = members.into_iter().zip(codes).map(|(it, error_code)| MemberResponse {
        member_id: it.member,
        group_instance_id: it.instance,
        error_code,
    });
    LeaveGroupResponse { error_code, members: members.collect(), ..Default::default() }
}
