//! Stores the offsets of a consumer group.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    OffsetCommitRequest {
        group_id: String;
        generation_id_or_member_epoch: i32 = -1;
        member_id: String;
        group_instance_id: Option<String>, 7..;
        retention_time_ms: i64 = -1, ..=4;
        topics: Vec<OffsetCommitRequestTopic>;
    }

    /// An element of [`OffsetCommitRequest::topics`].
    OffsetCommitRequestTopic {
        name: String;
        partitions: Vec<OffsetCommitRequestPartition>;
    }

    /// An element of [`OffsetCommitRequestTopic::partitions`].
    OffsetCommitRequestPartition {
        partition_index: i32;
        committed_offset: i64;
        committed_leader_epoch: i32 = -1, 6..;
        committed_metadata: Option<String> = Some(String::new());
    }

    /// The response.
    OffsetCommitResponse {
        throttle_time_ms: i32, 3..;
        topics: Vec<OffsetCommitResponseTopic>;
    }

    /// An element of [`OffsetCommitResponse::topics`].
    OffsetCommitResponseTopic {
        name: String;
        partitions: Vec<OffsetCommitResponsePartition>;
    }

    /// An element of [`OffsetCommitResponseTopic::partitions`].
    OffsetCommitResponsePartition {
        partition_index: i32;
        error_code: ErrorCode;
    }
}
