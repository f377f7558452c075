//! Lists the reassignments that are in progress.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    ListPartitionReassignmentsRequest {
        timeout_ms: i32 = 60_000;
        topics: Option<Vec<ListPartitionReassignmentsTopics>>;
    }

    /// An element of [`ListPartitionReassignmentsRequest::topics`].
    ListPartitionReassignmentsTopics {
        name: String;
        partition_indexes: Vec<i32>;
    }

    /// The response.
    ListPartitionReassignmentsResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
        topics: Vec<OngoingTopicReassignment>;
    }

    /// An element of [`ListPartitionReassignmentsResponse::topics`].
    OngoingTopicReassignment {
        name: String;
        partitions: Vec<OngoingPartitionReassignment>;
    }

    /// An element of [`OngoingTopicReassignment::partitions`].
    OngoingPartitionReassignment {
        partition_index: i32;
        replicas: Vec<i32>;
        adding_replicas: Vec<i32>;
        removing_replicas: Vec<i32>;
    }
}
