//! Deletes consumer groups.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    DeleteGroupsRequest {
        groups_names: Vec<String>;
    }

    /// The response.
    DeleteGroupsResponse {
        throttle_time_ms: i32;
        results: Vec<DeletableGroupResult>;
    }

    /// An element of [`DeleteGroupsResponse::results`].
    DeletableGroupResult {
        group_id: String;
        error_code: ErrorCode;
    }
}
