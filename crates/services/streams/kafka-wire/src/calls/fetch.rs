//! Reads batches from partitions.

use bytes::Bytes;

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    FetchRequest {
        replica_id: i32 = -1;
        max_wait_ms: i32;
        min_bytes: i32;
        max_bytes: i32 = i32::MAX;
        isolation_level: i8;
        session_id: i32, 7..;
        session_epoch: i32 = -1, 7..;
        topics: Vec<FetchTopic>;
        forgotten_topics_data: Vec<ForgottenTopic>, 7..;
        rack_id: String, 11..;
    }

    /// An element of [`FetchRequest::topics`].
    FetchTopic {
        topic: String, ..=12;
        topic_id: [u8; 16], 13..;
        partitions: Vec<FetchPartition>;
    }

    /// An element of [`FetchTopic::partitions`].
    FetchPartition {
        partition: i32;
        current_leader_epoch: i32 = -1, 9..;
        fetch_offset: i64;
        last_fetched_epoch: i32 = -1, 12..;
        log_start_offset: i64 = -1, 5..;
        partition_max_bytes: i32;
    }

    /// An element of [`FetchRequest::forgotten_topics_data`].
    ForgottenTopic {
        topic: String, ..=12;
        topic_id: [u8; 16], 13..;
        partitions: Vec<i32>;
    }

    /// The response.
    FetchResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode, 7..;
        session_id: i32, 7..;
        responses: Vec<FetchableTopicResponse>;
    }

    /// An element of [`FetchResponse::responses`].
    FetchableTopicResponse {
        topic: String, ..=12;
        topic_id: [u8; 16], 13..;
        partitions: Vec<PartitionData>;
    }

    /// An element of [`FetchableTopicResponse::partitions`].
    PartitionData {
        partition_index: i32;
        error_code: ErrorCode;
        high_watermark: i64;
        last_stable_offset: i64 = -1;
        log_start_offset: i64 = -1, 5..;
        aborted_transactions: Option<Vec<AbortedTransaction>> = Some(Vec::new());
        preferred_read_replica: i32 = -1, 11..;
        records: Option<Bytes> = Some(Bytes::new());
    }

    /// An element of [`PartitionData::aborted_transactions`].
    AbortedTransaction {
        producer_id: i64;
        first_offset: i64;
    }
}
