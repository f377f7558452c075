//! Finds a partition's start, its end, or the offset of a time.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    ListOffsetsRequest {
        replica_id: i32;
        isolation_level: i8, 2..;
        topics: Vec<ListOffsetsTopic>;
    }

    /// An element of [`ListOffsetsRequest::topics`].
    ListOffsetsTopic {
        name: String;
        partitions: Vec<ListOffsetsPartition>;
    }

    /// An element of [`ListOffsetsTopic::partitions`].
    ListOffsetsPartition {
        partition_index: i32;
        current_leader_epoch: i32 = -1, 4..;
        timestamp: i64;
    }

    /// The response.
    ListOffsetsResponse {
        throttle_time_ms: i32, 2..;
        topics: Vec<ListOffsetsTopicResponse>;
    }

    /// An element of [`ListOffsetsResponse::topics`].
    ListOffsetsTopicResponse {
        name: String;
        partitions: Vec<ListOffsetsPartitionResponse>;
    }

    /// An element of [`ListOffsetsTopicResponse::partitions`].
    ListOffsetsPartitionResponse {
        partition_index: i32;
        error_code: ErrorCode;
        timestamp: i64 = -1;
        offset: i64 = -1;
        leader_epoch: i32 = -1, 4..;
    }
}
