//! Removes members from a consumer group.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    LeaveGroupRequest {
        group_id: String;
        member_id: String, ..=2;
        members: Vec<MemberIdentity>, 3..;
    }

    /// An element of [`LeaveGroupRequest::members`].
    MemberIdentity {
        member_id: String;
        group_instance_id: Option<String>;
        reason: Option<String>, 5..;
    }

    /// The response.
    LeaveGroupResponse {
        throttle_time_ms: i32, 1..;
        error_code: ErrorCode;
        members: Vec<MemberResponse>, 3..;
    }

    /// An element of [`LeaveGroupResponse::members`].
    MemberResponse {
        member_id: String;
        group_instance_id: Option<String> = Some(String::new());
        error_code: ErrorCode;
    }
}
