//! Lists brokers, topics and the leaders of partitions.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    MetadataRequest {
        #[null_from(1)]
        topics: Option<Vec<MetadataRequestTopic>> = Some(Vec::new());
        allow_auto_topic_creation: bool = true, 4..;
        include_cluster_authorized_operations: bool, 8..=10;
        include_topic_authorized_operations: bool, 8..;
    }

    /// An element of [`MetadataRequest::topics`].
    MetadataRequestTopic {
        topic_id: [u8; 16], 10..;
        #[null_from(10)]
        name: Option<String> = Some(String::new());
    }

    /// The response.
    MetadataResponse {
        throttle_time_ms: i32, 3..;
        brokers: Vec<MetadataResponseBroker>;
        cluster_id: Option<String>, 2..;
        controller_id: i32 = -1, 1..;
        topics: Vec<MetadataResponseTopic>;
        cluster_authorized_operations: i32 = i32::MIN, 8..=10;
    }

    /// An element of [`MetadataResponse::brokers`].
    MetadataResponseBroker {
        node_id: i32;
        host: String;
        port: i32;
        rack: Option<String>, 1..;
    }

    /// An element of [`MetadataResponse::topics`].
    MetadataResponseTopic {
        error_code: ErrorCode;
        #[null_from(12)]
        name: Option<String> = Some(String::new());
        topic_id: [u8; 16], 10..;
        is_internal: bool, 1..;
        partitions: Vec<MetadataResponsePartition>;
        topic_authorized_operations: i32 = i32::MIN, 8..;
    }

    /// An element of [`MetadataResponseTopic::partitions`].
    MetadataResponsePartition {
        error_code: ErrorCode;
        partition_index: i32;
        leader_id: i32;
        leader_epoch: i32 = -1, 7..;
        replica_nodes: Vec<i32>;
        isr_nodes: Vec<i32>;
        offline_replicas: Vec<i32>, 5..;
    }
}
