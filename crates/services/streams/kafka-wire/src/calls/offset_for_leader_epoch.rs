//! Finds the end of a leader epoch.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    OffsetForLeaderEpochRequest {
        replica_id: i32 = -2, 3..;
        topics: Vec<OffsetForLeaderTopic>;
    }

    /// An element of [`OffsetForLeaderEpochRequest::topics`].
    OffsetForLeaderTopic {
        topic: String;
        partitions: Vec<OffsetForLeaderPartition>;
    }

    /// An element of [`OffsetForLeaderTopic::partitions`].
    OffsetForLeaderPartition {
        partition: i32;
        current_leader_epoch: i32 = -1;
        leader_epoch: i32;
    }

    /// The response.
    OffsetForLeaderEpochResponse {
        throttle_time_ms: i32;
        topics: Vec<OffsetForLeaderTopicResult>;
    }

    /// An element of [`OffsetForLeaderEpochResponse::topics`].
    OffsetForLeaderTopicResult {
        topic: String;
        partitions: Vec<EpochEndOffset>;
    }

    /// An element of [`OffsetForLeaderTopicResult::partitions`].
    EpochEndOffset {
        error_code: ErrorCode;
        partition: i32;
        leader_epoch: i32 = -1;
        end_offset: i64 = -1;
    }
}
