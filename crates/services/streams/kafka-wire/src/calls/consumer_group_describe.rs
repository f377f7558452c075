//! Shows the epochs, members and assignments of groups of the consumer protocol (KIP-848).

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    ConsumerGroupDescribeRequest {
        group_ids: Vec<String>;
        include_authorized_operations: bool;
    }

    /// The response.
    ConsumerGroupDescribeResponse {
        throttle_time_ms: i32;
        groups: Vec<DescribedGroup>;
    }

    /// An element of [`ConsumerGroupDescribeResponse::groups`].
    DescribedGroup {
        error_code: ErrorCode;
        error_message: Option<String>;
        group_id: String;
        group_state: String;
        group_epoch: i32;
        assignment_epoch: i32;
        assignor_name: String;
        members: Vec<Member>;
        authorized_operations: i32 = i32::MIN;
    }

    /// An element of [`DescribedGroup::members`].
    Member {
        member_id: String;
        instance_id: Option<String>;
        rack_id: Option<String>;
        member_epoch: i32;
        client_id: String;
        client_host: String;
        subscribed_topic_names: Vec<String>;
        subscribed_topic_regex: Option<String>;
        assignment: Assignment;
        target_assignment: Assignment;
        member_type: i8 = -1, 1..;
    }

    /// The partitions of a member.
    Assignment {
        topic_partitions: Vec<TopicPartitions>;
    }

    /// An element of [`Assignment::topic_partitions`].
    TopicPartitions {
        topic_id: [u8; 16];
        topic_name: String;
        partitions: Vec<i32>;
    }
}
