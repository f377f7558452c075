//! Reads the sizes of the replicas that a broker stores.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    DescribeLogDirsRequest {
        topics: Option<Vec<DescribableLogDirTopic>> = Some(Vec::new());
    }

    /// An element of [`DescribeLogDirsRequest::topics`].
    DescribableLogDirTopic {
        topic: String;
        partitions: Vec<i32>;
    }

    /// The response.
    DescribeLogDirsResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode, 3..;
        results: Vec<DescribeLogDirsResult>;
    }

    /// An element of [`DescribeLogDirsResponse::results`].
    DescribeLogDirsResult {
        error_code: ErrorCode;
        log_dir: String;
        topics: Vec<DescribeLogDirsTopic>;
    }

    /// An element of [`DescribeLogDirsResult::topics`].
    DescribeLogDirsTopic {
        name: String;
        partitions: Vec<DescribeLogDirsPartition>;
    }

    /// An element of [`DescribeLogDirsTopic::partitions`].
    DescribeLogDirsPartition {
        partition_index: i32;
        partition_size: i64;
        offset_lag: i64;
        is_future_key: bool;
    }
}
