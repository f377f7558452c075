//! The members of a consumer group join, commit offsets and vanish. A generation is decided once, and only the newest commits.

use super::Workload;
use crate::checks::{History, State};
use crate::clients::Client;
use crate::clients::kafka::{Broker, Coordinated, Topic, check_code};
use crate::failure::{Attempt, Failure};
use crate::payload::{Value, payload, value_of};
use async_trait::async_trait;
use std::cell::RefCell;
use std::collections::BTreeMap;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use synod_kafka_wire::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use synod_kafka_wire::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse,
};
use synod_kafka_wire::sync_group::{
    SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse,
};

const TOPIC: Topic = Topic { name: "consumed", partitions: 1 };
const GROUP: &str = "readers";
const REGISTER: &str = "offset";
const SESSION_TIMEOUT_MS: i32 = 6000;
const REBALANCE_TIMEOUT_MS: i32 = 4000;

/// The refusals of a member whose generation is over.
const OUTDATED: [ErrorCode; 3] =
    [ErrorCode::ILLEGAL_GENERATION, ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::REBALANCE_IN_PROGRESS];

#[derive(Default)]
pub(super) struct ConsumerGroups {
    offsets: History,
    /// The assignment of each generation that a member has learnt.
    assignments: RefCell<BTreeMap<i32, Value>>,
}

struct Member {
    coordinator: Broker,
    id: String,
    generation: i32,
}

impl Member {
    /// Joins, and returns its assignment. A leader gives all members the same.
    async fn join(&mut self, client: &Client) -> Attempt<Value> {
        let joined = loop {
            let request = JoinGroupRequest {
                group_id: GROUP.into(),
                session_timeout_ms: SESSION_TIMEOUT_MS,
                rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
                member_id: self.id.clone(),
                protocol_type: "test".into(),
                protocols: vec![JoinGroupRequestProtocol {
                    name: "same".into(),
                    ..Default::default()
                }],
                ..Default::default()
            };
            let joined: JoinGroupResponse = self.coordinator.ask(request).await?;
            self.id.clone_from(&joined.member_id);
            if joined.error_code != ErrorCode::MEMBER_ID_REQUIRED {
                check_code(joined.error_code)?;
                break joined;
            }
        };
        self.generation = joined.generation_id;
        let assignment = payload(client.world.new_value(), 0);
        let assign =
            |member_id| SyncGroupRequestAssignment { member_id, assignment: assignment.clone() };
        let request = SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            assignments: joined
                .members
                .into_iter()
                .map(|member| assign(member.member_id))
                .collect(),
            ..Default::default()
        };
        let synced: SyncGroupResponse = self.coordinator.ask(request).await?;
        check_code(synced.error_code)?;
        Ok(value_of(&synced.assignment))
    }

    /// Returns whether its generation goes on.
    async fn heartbeat(&mut self) -> Attempt<bool> {
        let request = HeartbeatRequest {
            group_id: GROUP.into(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            ..Default::default()
        };
        match self.coordinator.ask::<HeartbeatResponse>(request).await?.error_code {
            ErrorCode::REBALANCE_IN_PROGRESS => Ok(false),
            code => check_code(code).map(|()| true),
        }
    }

    async fn commit(&mut self, offset: Value) -> Attempt {
        let partition =
            OffsetCommitRequestPartition { committed_offset: offset as i64, ..Default::default() };
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            generation_id_or_member_epoch: self.generation,
            member_id: self.id.clone(),
            topics: vec![OffsetCommitRequestTopic {
                name: TOPIC.name.into(),
                partitions: vec![partition],
            }],
            ..Default::default()
        };
        let committed: OffsetCommitResponse = self.coordinator.ask(request).await?;
        match committed.topics[0].partitions[0].error_code {
            code if OUTDATED.contains(&code) => Err(Failure::NotDone(code.name().into())),
            code => check_code(code),
        }
    }
}

async fn committed(client: &Client) -> Attempt<Option<Value>> {
    let offsets = client.kafka().committed(GROUP, TOPIC.name, &[0]).await?;
    Ok(offsets.get(&0).map(|offset| *offset as Value))
}

impl ConsumerGroups {
    async fn commit(&self, client: &Client, member: &mut Member) -> Attempt {
        let newest = self.assignments.borrow().keys().next_back().copied();
        let value = client.world.new_value();
        self.offsets.write(client, (REGISTER, Some(value)), member.commit(value)).await?;
        let own = member.generation;
        require!(History, Some(own) == newest, "generation {own} commits after {newest:?} began");
        Ok(())
    }

    async fn take_part(&self, client: &Client) -> Attempt {
        let coordinator = Broker::coordinator(client, Coordinated::Group, GROUP).await?;
        let mut member = Member { coordinator, id: String::new(), generation: -1 };
        loop {
            let assigned = member.join(client).await?;
            let generation = member.generation;
            let known = *self.assignments.borrow_mut().entry(generation).or_insert(assigned);
            require!(History, known == assigned, "generation {generation} has two assignments");
            while member.heartbeat().await? {
                client.succeeded().await;
                self.commit(client, &mut member).await?;
                if client.chance.one_in(50) {
                    return Ok(());
                }
            }
        }
    }
}

#[async_trait(?Send)]
impl Workload for ConsumerGroups {
    async fn prepare(&self, client: &Client) -> Attempt {
        TOPIC.create(client).await
    }

    fn roles(&self) -> &'static [&'static str] {
        &["member", "member", "member", "reader"]
    }

    async fn work(&self, role: &str, client: &Client) -> Attempt {
        if role == "member" {
            return self.take_part(client).await;
        }
        self.offsets.read(client, REGISTER, async { Ok((committed(client).await?, ())) }).await?;
        client.succeeded().await;
        Ok(())
    }

    /// The offsets are beyond the topic's end, so no backup keeps them.
    async fn check(&self, client: &Client) -> Attempt {
        let state = async {
            Ok(State::from_iter(committed(client).await?.map(|offset| (REGISTER.into(), offset))))
        };
        self.offsets.read_all_and_check(client, state).await
    }
}
