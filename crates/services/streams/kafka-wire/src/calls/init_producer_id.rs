//! Gives an idempotent producer its id.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    InitProducerIdRequest {
        transactional_id: Option<String> = Some(String::new());
        transaction_timeout_ms: i32;
        producer_id: i64 = -1, 3..;
        producer_epoch: i16 = -1, 3..;
    }

    /// The response.
    InitProducerIdResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        producer_id: i64 = -1;
        producer_epoch: i16;
    }
}
