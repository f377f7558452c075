//! Lists consumer groups.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    ListGroupsRequest {
        states_filter: Vec<String>, 4..;
        types_filter: Vec<String>, 5..;
    }

    /// The response.
    ListGroupsResponse {
        throttle_time_ms: i32, 1..;
        error_code: ErrorCode;
        groups: Vec<ListedGroup>;
    }

    /// An element of [`ListGroupsResponse::groups`].
    ListedGroup {
        group_id: String;
        protocol_type: String;
        group_state: String, 4..;
        group_type: String, 5..;
    }
}
