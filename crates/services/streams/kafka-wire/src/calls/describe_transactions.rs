//! Shows the state of transactional ids.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    DescribeTransactionsRequest {
        transactional_ids: Vec<String>;
    }

    /// The response.
    DescribeTransactionsResponse {
        throttle_time_ms: i32;
        transaction_states: Vec<TransactionState>;
    }

    /// An element of [`DescribeTransactionsResponse::transaction_states`].
    TransactionState {
        error_code: ErrorCode;
        transactional_id: String;
        transaction_state: String;
        transaction_timeout_ms: i32;
        transaction_start_time_ms: i64;
        producer_id: i64;
        producer_epoch: i16;
        topics: Vec<TopicData>;
    }

    /// An element of [`TransactionState::topics`].
    TopicData {
        topic: String;
        partitions: Vec<i32>;
    }
}
