//! A member of the consumer group, which follows the classic protocol as Java's client does.

use super::{PARTITIONS, SHARED_TOPIC};
use crate::network::StoreIndex;
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_kafka_rules::groups::{Committed, Identity, Join, Offset, Request, Response};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use synod_kafka_wire::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};

pub(crate) const CONSUMER_GROUP: &str = "group";

/// By the coordinator's clock, which runs faster than the stores'.
const SESSION_TIMEOUT_MS: i32 = 6_000;
const REBALANCE_TIMEOUT_MS: i32 = 5_000;

/// What a consumer does next.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) enum Phase {
    #[default]
    Join,
    /// The leader has the assignments of all.
    Sync(Vec<SyncGroupRequestAssignment>),
    FetchOffsets,
    Consume,
}

#[derive(Debug, Default)]
pub(crate) struct Consumer {
    pub identity: Identity,
    pub generation: i32,
    pub phase: Phase,
    /// The next offset in each of its partitions.
    pub positions: BTreeMap<u32, i64>,
    /// The store that it takes for the coordinator.
    pub coordinator: Option<StoreIndex>,
    /// The number of its current step. Responses and timeouts of earlier ones are ignored.
    pub turn: u64,
    /// Whether it waits for a response.
    pub is_waiting: bool,
}

impl Consumer {
    /// Every other consumer is a static member.
    pub(crate) fn new(number: usize) -> Self {
        let instance = (number % 2 == 1).then(|| format!("instance{number}"));
        Self { identity: Identity { member: String::new(), instance }, ..Self::default() }
    }

    /// Continues as a new process.
    pub(crate) fn forget(&mut self) {
        self.identity.member.clear();
        self.phase = Phase::Join;
    }

    pub(crate) fn join(&self, random: u128) -> Request {
        let protocol =
            JoinGroupRequestProtocol { name: "turns".to_owned(), metadata: Bytes::new() };
        let request = JoinGroupRequest {
            session_timeout_ms: SESSION_TIMEOUT_MS,
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            member_id: self.identity.member.clone(),
            group_instance_id: self.identity.instance.clone(),
            protocol_type: "simulated".to_owned(),
            protocols: vec![protocol],
            ..JoinGroupRequest::default()
        };
        Request::Join(Box::new(Join { request, fetches_id: true, random, ..Join::default() }))
    }

    pub(crate) fn sync(&self, assignments: Vec<SyncGroupRequestAssignment>) -> Request {
        Request::Sync(Box::new(SyncGroupRequest {
            generation_id: self.generation,
            member_id: self.identity.member.clone(),
            group_instance_id: self.identity.instance.clone(),
            assignments,
            ..SyncGroupRequest::default()
        }))
    }

    /// Its positions. Their metadata tells the checks who committed them.
    pub(crate) fn offsets(&self) -> Vec<Offset> {
        let metadata = format!("{} {}", self.generation, self.identity.member);
        let offset = |(partition, offset): (&u32, &i64)| Offset {
            topic: SHARED_TOPIC,
            partition: *partition,
            committed: Committed {
                offset: *offset,
                metadata: metadata.clone(),
                ..Committed::default()
            },
        };
        self.positions.iter().map(offset).collect()
    }

    pub(crate) fn receive(&mut self, response: Response) {
        match response {
            Response::Join(joined) => {
                self.identity.member.clone_from(&joined.member_id);
                if joined.error_code.is_ok() {
                    (self.generation, self.phase) =
                        (joined.generation_id, Phase::Sync(assign(&joined)));
                }
            }
            Response::Sync(synced) => {
                self.positions = synced.assignment.iter().map(|it| (u32::from(*it), 0)).collect();
                self.phase = Phase::FetchOffsets;
            }
            Response::Left(_)
            | Response::Code(ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_INSTANCE_ID) => {
                self.forget();
            }
            Response::Code(ErrorCode::ILLEGAL_GENERATION | ErrorCode::REBALANCE_IN_PROGRESS) => {
                self.phase = Phase::Join;
            }
            Response::Code(ErrorCode::NONE) | Response::Permit(_) => {}
            Response::Code(_) => self.coordinator = None,
            Response::Heartbeat(_) | Response::Match(_) => unreachable!("it is a classic member"),
        }
    }
}

/// Deals the partitions out in turn, differently in each generation. An assignment has one byte for each.
fn assign(joined: &JoinGroupResponse) -> Vec<SyncGroupRequestAssignment> {
    let (count, shift) = (joined.members.len(), joined.generation_id as usize);
    let members = joined.members.iter().enumerate();
    let assignments = members.map(|(place, member)| SyncGroupRequestAssignment {
        member_id: member.member_id.clone(),
        assignment: (0..PARTITIONS as u8)
            .filter(|it| (*it as usize + shift) % count == place)
            .collect(),
    });
    assignments.collect()
}
