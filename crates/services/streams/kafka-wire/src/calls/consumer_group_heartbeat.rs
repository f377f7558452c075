//! Joins, keeps or leaves a group of the consumer protocol (KIP-848). A null field has not changed since the last heartbeat.

use crate::ErrorCode;
use crate::field::{Field, structs};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

structs! {
    /// The request.
    ConsumerGroupHeartbeatRequest {
        group_id: String;
        member_id: String;
        member_epoch: i32;
        instance_id: Option<String>;
        rack_id: Option<String>;
        rebalance_timeout_ms: i32 = -1;
        subscribed_topic_names: Option<Vec<String>>;
        subscribed_topic_regex: Option<String>, 1..;
        server_assignor: Option<String>;
        topic_partitions: Option<Vec<TopicPartitions>>;
    }

    /// Some partitions of one topic.
    TopicPartitions {
        topic_id: [u8; 16];
        partitions: Vec<i32>;
    }

    /// The response.
    ConsumerGroupHeartbeatResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
        member_id: Option<String>;
        member_epoch: i32;
        heartbeat_interval_ms: i32;
        assignment: Option<Assignment>;
    }

    /// All partitions that the member may use.
    Assignment {
        topic_partitions: Vec<TopicPartitions>;
    }
}

/// A structure that may be null begins with a byte: -1 for null, or else 1.
impl Field for Option<Assignment> {
    fn read(reader: &mut Reader) -> Result<Self, Malformed> {
        let is_present = i8::read(reader)? >= 0;
        is_present.then(|| Assignment::read(reader)).transpose()
    }

    fn write(&self, writer: &mut Writer) {
        let Some(assignment) = self else { return (-1_i8).write(writer) };
        1_i8.write(writer);
        assignment.write(writer);
    }
}
