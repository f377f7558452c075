//! Joins the next generation of a consumer group.

use bytes::Bytes;

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    JoinGroupRequest {
        group_id: String;
        session_timeout_ms: i32;
        rebalance_timeout_ms: i32 = -1, 1..;
        member_id: String;
        group_instance_id: Option<String>, 5..;
        protocol_type: String;
        protocols: Vec<JoinGroupRequestProtocol>;
        reason: Option<String>, 8..;
    }

    /// An element of [`JoinGroupRequest::protocols`].
    JoinGroupRequestProtocol {
        name: String;
        metadata: Bytes;
    }

    /// The response.
    JoinGroupResponse {
        throttle_time_ms: i32, 2..;
        error_code: ErrorCode;
        generation_id: i32 = -1;
        protocol_type: Option<String>, 7..;
        #[null_from(7)]
        protocol_name: Option<String> = Some(String::new());
        leader: String;
        skip_assignment: bool, 9..;
        member_id: String;
        members: Vec<JoinGroupResponseMember>;
    }

    /// An element of [`JoinGroupResponse::members`].
    JoinGroupResponseMember {
        member_id: String;
        group_instance_id: Option<String>, 5..;
        metadata: Bytes;
    }
}
