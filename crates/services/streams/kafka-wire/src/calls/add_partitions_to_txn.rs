//! Adds partitions to a transaction, and begins one if none is open.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: String;
        v3_and_below_producer_id: i64;
        v3_and_below_producer_epoch: i16;
        v3_and_below_topics: Vec<AddPartitionsToTxnTopic>;
    }

    /// An element of [`AddPartitionsToTxnRequest::v3_and_below_topics`].
    AddPartitionsToTxnTopic {
        name: String;
        partitions: Vec<i32>;
    }

    /// The response.
    AddPartitionsToTxnResponse {
        throttle_time_ms: i32;
        results_by_topic_v3_and_below: Vec<AddPartitionsToTxnTopicResult>;
    }

    /// An element of [`AddPartitionsToTxnResponse::results_by_topic_v3_and_below`].
    AddPartitionsToTxnTopicResult {
        name: String;
        results_by_partition: Vec<AddPartitionsToTxnPartitionResult>;
    }

    /// An element of [`AddPartitionsToTxnTopicResult::results_by_partition`].
    AddPartitionsToTxnPartitionResult {
        partition_index: i32;
        partition_error_code: ErrorCode;
    }
}
