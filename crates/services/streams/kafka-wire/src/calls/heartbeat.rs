//! Renews a member's session.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    HeartbeatRequest {
        group_id: String;
        generation_id: i32;
        member_id: String;
        group_instance_id: Option<String>, 3..;
    }

    /// The response.
    HeartbeatResponse {
        throttle_time_ms: i32, 1..;
        error_code: ErrorCode;
    }
}
