//! Commits or aborts a transaction.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    EndTxnRequest {
        transactional_id: String;
        producer_id: i64;
        producer_epoch: i16;
        committed: bool;
    }

    /// The response.
    EndTxnResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
    }
}
