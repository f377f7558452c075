//! Names the brokers that are to have the replicas of partitions.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    AlterPartitionReassignmentsRequest {
        timeout_ms: i32 = 60_000;
        allow_replication_factor_change: bool = true, 1..;
        topics: Vec<ReassignableTopic>;
    }

    /// An element of [`AlterPartitionReassignmentsRequest::topics`].
    ReassignableTopic {
        name: String;
        partitions: Vec<ReassignablePartition>;
    }

    /// An element of [`ReassignableTopic::partitions`]. Without replicas, it cancels a reassignment.
    ReassignablePartition {
        partition_index: i32;
        replicas: Option<Vec<i32>>;
    }

    /// The response.
    AlterPartitionReassignmentsResponse {
        throttle_time_ms: i32;
        allow_replication_factor_change: bool = true, 1..;
        error_code: ErrorCode;
        error_message: Option<String>;
        responses: Vec<ReassignableTopicResponse>;
    }

    /// An element of [`AlterPartitionReassignmentsResponse::responses`].
    ReassignableTopicResponse {
        name: String;
        partitions: Vec<ReassignablePartitionResponse>;
    }

    /// An element of [`ReassignableTopicResponse::partitions`].
    ReassignablePartitionResponse {
        partition_index: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
    }
}
