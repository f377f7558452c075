//! Adds a consumer group to a transaction, and begins one if none is open.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    AddOffsetsToTxnRequest {
        transactional_id: String;
        producer_id: i64;
        producer_epoch: i16;
        group_id: String;
    }

    /// The response.
    AddOffsetsToTxnResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
    }
}
