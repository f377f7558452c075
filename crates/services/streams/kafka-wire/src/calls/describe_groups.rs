//! Shows the state and the members of consumer groups.

use bytes::Bytes;

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    DescribeGroupsRequest {
        groups: Vec<String>;
        include_authorized_operations: bool, 3..;
    }

    /// The response.
    DescribeGroupsResponse {
        throttle_time_ms: i32, 1..;
        groups: Vec<DescribedGroup>;
    }

    /// An element of [`DescribeGroupsResponse::groups`].
    DescribedGroup {
        error_code: ErrorCode;
        group_id: String;
        group_state: String;
        protocol_type: String;
        protocol_data: String;
        members: Vec<DescribedGroupMember>;
        authorized_operations: i32 = i32::MIN, 3..;
    }

    /// An element of [`DescribedGroup::members`].
    DescribedGroupMember {
        member_id: String;
        group_instance_id: Option<String>, 4..;
        client_id: String;
        client_host: String;
        member_metadata: Bytes;
        member_assignment: Bytes;
    }
}
