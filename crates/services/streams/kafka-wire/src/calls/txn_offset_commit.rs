//! Adds offsets of a consumer group to a transaction.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    TxnOffsetCommitRequest {
        transactional_id: String;
        group_id: String;
        producer_id: i64;
        producer_epoch: i16;
        generation_id: i32 = -1, 3..;
        member_id: String, 3..;
        group_instance_id: Option<String>, 3..;
        topics: Vec<TxnOffsetCommitRequestTopic>;
    }

    /// An element of [`TxnOffsetCommitRequest::topics`].
    TxnOffsetCommitRequestTopic {
        name: String;
        partitions: Vec<TxnOffsetCommitRequestPartition>;
    }

    /// An element of [`TxnOffsetCommitRequestTopic::partitions`].
    TxnOffsetCommitRequestPartition {
        partition_index: i32;
        committed_offset: i64;
        committed_leader_epoch: i32 = -1, 2..;
        committed_metadata: Option<String> = Some(String::new());
    }

    /// The response.
    TxnOffsetCommitResponse {
        throttle_time_ms: i32;
        topics: Vec<TxnOffsetCommitResponseTopic>;
    }

    /// An element of [`TxnOffsetCommitResponse::topics`].
    TxnOffsetCommitResponseTopic {
        name: String;
        partitions: Vec<TxnOffsetCommitResponsePartition>;
    }

    /// An element of [`TxnOffsetCommitResponseTopic::partitions`].
    TxnOffsetCommitResponsePartition {
        partition_index: i32;
        error_code: ErrorCode;
    }
}
