//! Reads the offsets of consumer groups.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    OffsetFetchRequest {
        group_id: String, ..=7;
        #[null_from(2)]
        topics: Option<Vec<OffsetFetchRequestTopic>> = Some(Vec::new()), ..=7;
        groups: Vec<OffsetFetchRequestGroup>, 8..;
        require_stable: bool, 7..;
    }

    /// An element of [`OffsetFetchRequest::topics`].
    OffsetFetchRequestTopic {
        name: String;
        partition_indexes: Vec<i32>;
    }

    /// An element of [`OffsetFetchRequest::groups`].
    OffsetFetchRequestGroup {
        group_id: String;
        member_id: Option<String>, 9..;
        member_epoch: i32 = -1, 9..;
        topics: Option<Vec<OffsetFetchRequestTopics>> = Some(Vec::new());
    }

    /// An element of [`OffsetFetchRequestGroup::topics`].
    OffsetFetchRequestTopics {
        name: String;
        partition_indexes: Vec<i32>;
    }

    /// The response.
    OffsetFetchResponse {
        throttle_time_ms: i32, 3..;
        topics: Vec<OffsetFetchResponseTopic>, ..=7;
        error_code: ErrorCode, 2..=7;
        groups: Vec<OffsetFetchResponseGroup>, 8..;
    }

    /// An element of [`OffsetFetchResponse::topics`].
    OffsetFetchResponseTopic {
        name: String;
        partitions: Vec<OffsetFetchResponsePartition>;
    }

    /// An element of [`OffsetFetchResponseTopic::partitions`].
    OffsetFetchResponsePartition {
        partition_index: i32;
        committed_offset: i64;
        committed_leader_epoch: i32 = -1, 5..;
        metadata: Option<String> = Some(String::new());
        error_code: ErrorCode;
    }

    /// An element of [`OffsetFetchResponse::groups`].
    OffsetFetchResponseGroup {
        group_id: String;
        topics: Vec<OffsetFetchResponseTopics>;
        error_code: ErrorCode;
    }

    /// An element of [`OffsetFetchResponseGroup::topics`].
    OffsetFetchResponseTopics {
        name: String;
        partitions: Vec<OffsetFetchResponsePartitions>;
    }

    /// An element of [`OffsetFetchResponseTopics::partitions`].
    OffsetFetchResponsePartitions {
        partition_index: i32;
        committed_offset: i64;
        committed_leader_epoch: i32 = -1;
        metadata: Option<String> = Some(String::new());
        error_code: ErrorCode;
    }
}
