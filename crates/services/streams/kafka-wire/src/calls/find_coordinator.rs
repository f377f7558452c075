//! Names the broker that coordinates a consumer group or a transaction.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    FindCoordinatorRequest {
        key: String, ..=3;
        key_type: i8, 1..;
        coordinator_keys: Vec<String>, 4..;
    }

    /// The response.
    FindCoordinatorResponse {
        throttle_time_ms: i32, 1..;
        error_code: ErrorCode, ..=3;
        error_message: Option<String>, 1..=3;
        node_id: i32, ..=3;
        host: String, ..=3;
        port: i32, ..=3;
        coordinators: Vec<Coordinator>, 4..;
    }

    /// An element of [`FindCoordinatorResponse::coordinators`].
    Coordinator {
        key: String;
        node_id: i32;
        host: String;
        port: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
    }
}
