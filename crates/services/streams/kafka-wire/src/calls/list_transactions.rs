//! Lists transactional ids.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    ListTransactionsRequest {
        state_filters: Vec<String>;
        producer_id_filters: Vec<i64>;
    }

    /// The response.
    ListTransactionsResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        unknown_state_filters: Vec<String>;
        transaction_states: Vec<TransactionState>;
    }

    /// An element of [`ListTransactionsResponse::transaction_states`].
    TransactionState {
        transactional_id: String;
        producer_id: i64;
        transaction_state: String;
    }
}
