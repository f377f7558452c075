//! What the coordinator is asked, and what it responds.

use super::{Heartbeat, Permit};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::consumer_group_heartbeat::ConsumerGroupHeartbeatResponse;
use synod_kafka_wire::join_group::{JoinGroupRequest, JoinGroupResponse};
use synod_kafka_wire::sync_group::{SyncGroupRequest, SyncGroupResponse};
use synod_partitions::PartitionId;

/// The host's number for a request. Each gets one response, unless the coordinator ends first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Ticket(pub u64);

/// Who a client claims to be.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Identity {
    /// The member's id; empty for a client outside of the group.
    pub member: String,
    /// The instance of a static member.
    pub instance: Option<String>,
}

/// A `JoinGroup` request with what the host knows of its sender.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Join {
    /// The request.
    pub request: JoinGroupRequest,
    /// Whether the client understands `MEMBER_ID_REQUIRED`: from version 4 on.
    pub fetches_id: bool,
    /// Whether the client can lead without assigning: from version 9 on.
    pub skips_assignment: bool,
    /// Its `client.id`.
    pub client_id: String,
    /// Its address.
    pub client_host: String,
    /// A random number, for the id of a new member.
    pub random: u128,
}

/// A request about one group.
#[derive(Clone, PartialEq, Debug)]
pub enum Request {
    /// `JoinGroup`.
    Join(Box<Join>),
    /// `SyncGroup`.
    Sync(Box<SyncGroupRequest>),
    /// `Heartbeat`, with the generation.
    Heartbeat(Identity, i32),
    /// `LeaveGroup`.
    Leave(Vec<Identity>),
    /// `ConsumerGroupHeartbeat`.
    Consumer(Box<Heartbeat>),
    /// Asks for the permission to commit offsets.
    Commit {
        /// The sender.
        from: Identity,
        /// Its generation or epoch; negative for a client outside of the group.
        generation: i32,
        /// The partitions of the offsets.
        partitions: Vec<PartitionId>,
        /// The command of an earlier permit had no effect.
        is_retry: bool,
    },
    /// The same for a member whose offsets join a transaction. As in Kafka, it need not have its assignment yet.
    CommitInTransaction {
        /// The sender.
        from: Identity,
        /// Its generation or epoch.
        generation: i32,
        /// The partitions of the offsets.
        partitions: Vec<PartitionId>,
    },
    /// Deletes an empty group with its offsets.
    Delete,
}

/// The response to a [`Request`].
#[derive(Clone, PartialEq, Debug)]
pub enum Response {
    /// The request has failed, or a heartbeat or deletion has succeeded.
    Code(ErrorCode),
    /// To a join.
    Join(Box<JoinGroupResponse>),
    /// To a sync.
    Sync(Box<SyncGroupResponse>),
    /// To a leave: a code for each member.
    Left(Vec<ErrorCode>),
    /// To a heartbeat of the consumer protocol.
    Heartbeat(Box<ConsumerGroupHeartbeatResponse>),
    /// To the same: the host searches the topics for this pattern, and asks again with [`Heartbeat::matched`].
    Match(String),
    /// To a commit.
    Permit(Permit),
}
