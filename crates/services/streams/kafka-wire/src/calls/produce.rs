//! Appends batches to partitions. Only versions 3 and later carry batches of the current format.

use bytes::Bytes;

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    ProduceRequest {
        transactional_id: Option<String>, 3..;
        acks: i16;
        timeout_ms: i32;
        topic_data: Vec<TopicProduceData>;
    }

    /// An element of [`ProduceRequest::topic_data`].
    TopicProduceData {
        name: String;
        partition_data: Vec<PartitionProduceData>;
    }

    /// An element of [`TopicProduceData::partition_data`].
    PartitionProduceData {
        index: i32;
        records: Option<Bytes> = Some(Bytes::new());
    }

    /// The response.
    ProduceResponse {
        responses: Vec<TopicProduceResponse>;
        throttle_time_ms: i32, 1..;
    }

    /// An element of [`ProduceResponse::responses`].
    TopicProduceResponse {
        name: String;
        partition_responses: Vec<PartitionProduceResponse>;
    }

    /// An element of [`TopicProduceResponse::partition_responses`].
    PartitionProduceResponse {
        index: i32;
        error_code: ErrorCode;
        base_offset: i64;
        log_append_time_ms: i64 = -1, 2..;
        log_start_offset: i64 = -1, 5..;
        record_errors: Vec<BatchIndexAndErrorMessage>, 8..;
        error_message: Option<String>, 8..;
    }

    /// An element of [`PartitionProduceResponse::record_errors`].
    BatchIndexAndErrorMessage {
        batch_index: i32;
        batch_index_error_message: Option<String>;
    }
}
