//! Creates topics.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    CreateTopicsRequest {
        topics: Vec<CreatableTopic>;
        timeout_ms: i32 = 60_000;
        validate_only: bool;
    }

    /// An element of [`CreateTopicsRequest::topics`].
    CreatableTopic {
        name: String;
        num_partitions: i32;
        replication_factor: i16;
        assignments: Vec<CreatableReplicaAssignment>;
        configs: Vec<CreatableTopicConfig>;
    }

    /// An element of [`CreatableTopic::assignments`].
    CreatableReplicaAssignment {
        partition_index: i32;
        broker_ids: Vec<i32>;
    }

    /// An element of [`CreatableTopic::configs`].
    CreatableTopicConfig {
        name: String;
        value: Option<String> = Some(String::new());
    }

    /// The response.
    CreateTopicsResponse {
        throttle_time_ms: i32;
        topics: Vec<CreatableTopicResult>;
    }

    /// An element of [`CreateTopicsResponse::topics`].
    CreatableTopicResult {
        name: String;
        topic_id: [u8; 16], 7..;
        error_code: ErrorCode;
        error_message: Option<String>;
        num_partitions: i32 = -1, 5..;
        replication_factor: i16 = -1, 5..;
        configs: Option<Vec<CreatableTopicConfigs>> = Some(Vec::new()), 5..;
    }

    /// An element of [`CreatableTopicResult::configs`].
    CreatableTopicConfigs {
        name: String;
        value: Option<String> = Some(String::new());
        read_only: bool;
        config_source: i8 = -1;
        is_sensitive: bool;
    }
}
