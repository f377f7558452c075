//! The coordinator of consumer groups.

use super::{Fixture, SECOND, TOPIC, WITH_SUBSTITUTE};
use synod_kafka_rules::groups;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use synod_kafka_wire::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use synod_kafka_wire::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse,
};
use synod_kafka_wire::sync_group::{SyncGroupRequest, SyncGroupResponse};
use synod_sim_nodes::scripted::Nodes;
use tokio::time::sleep;

const GROUP: &str = "billing";
const SESSION_SECONDS: u32 = 10;

/// The only member of [`GROUP`].
struct Consumer {
    id: String,
    generation: i32,
}

impl Consumer {
    /// It assigns its partitions itself.
    const OUTSIDE: Self = Self { id: String::new(), generation: -1 };

    async fn join(test: &Fixture, member: usize) -> Self {
        let timeout_ms = (1000 * SESSION_SECONDS).cast_signed();
        let join = |member_id| JoinGroupRequest {
            group_id: GROUP.into(),
            session_timeout_ms: timeout_ms,
            rebalance_timeout_ms: timeout_ms,
            member_id,
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol {
                name: "range".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let named: JoinGroupResponse = test.ask(member, join(String::new())).await;
        assert_eq!(named.error_code, ErrorCode::MEMBER_ID_REQUIRED);
        let joined: JoinGroupResponse = test.ask(member, join(named.member_id)).await;
        assert_eq!(joined.error_code, ErrorCode::NONE);

        let sync = SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id: joined.generation_id,
            member_id: joined.member_id.clone(),
            ..Default::default()
        };
        let synced: SyncGroupResponse = test.ask(member, sync).await;
        assert_eq!(synced.error_code, ErrorCode::NONE);
        Self { id: joined.member_id, generation: joined.generation_id }
    }

    async fn heartbeat(&self, test: &Fixture, member: usize) -> ErrorCode {
        let request = HeartbeatRequest {
            group_id: GROUP.into(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            group_instance_id: None,
        };
        test.ask::<HeartbeatResponse>(member, request).await.error_code
    }

    async fn commit(&self, test: &Fixture, member: usize, committed_offset: i64) -> ErrorCode {
        let partition = OffsetCommitRequestPartition { committed_offset, ..Default::default() };
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            generation_id_or_member_epoch: self.generation,
            member_id: self.id.clone(),
            topics: vec![OffsetCommitRequestTopic {
                name: TOPIC.into(),
                partitions: vec![partition],
            }],
            ..Default::default()
        };
        let response: OffsetCommitResponse = test.ask(member, request).await;
        response.topics[0].partitions[0].error_code
    }
}

async fn stored_offset(test: &Fixture) -> Option<i64> {
    let committed =
        groups::offset(&test.service_state().await, GROUP, test.topic.id, 0).unwrap()?;
    Some(committed.offset)
}

#[test]
fn a_consumer_keeps_its_generation_with_a_new_coordinator_until_it_falls_silent() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        let consumer = Consumer::join(&test, 0).await;
        assert_eq!(consumer.commit(&test, 0, 5).await, ErrorCode::NONE);

        test.cluster.elect(test.service, 1).await;
        sleep(SECOND).await;
        assert_eq!(consumer.commit(&test, 0, 6).await, ErrorCode::NOT_COORDINATOR);
        assert_eq!(stored_offset(&test).await, Some(5));
        assert_eq!(consumer.commit(&test, 1, 7).await, ErrorCode::NONE);
        assert_eq!(stored_offset(&test).await, Some(7));

        sleep((SESSION_SECONDS + 1) * SECOND).await;
        assert_eq!(consumer.heartbeat(&test, 1).await, ErrorCode::UNKNOWN_MEMBER_ID);
    });
}

#[test]
fn a_stalled_former_coordinator_expels_no_consumer() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        let consumer = Consumer::join(&test, 0).await;

        // Member 0 gets no heartbeats, and ends the session.
        test.cluster.stall().await;
        for _ in 0..2 * SESSION_SECONDS {
            assert_eq!(consumer.heartbeat(&test, 1).await, ErrorCode::NONE);
            sleep(SECOND).await;
        }
        test.cluster.resume_without_effect(test.service).await;

        // This one knows only what is stored.
        test.cluster.elect(test.service, 2).await;
        assert_eq!(consumer.heartbeat(&test, 2).await, ErrorCode::NONE);
    });
}

#[test]
fn a_stalled_former_coordinator_expires_no_offset_that_is_in_use() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        assert_eq!(Consumer::OUTSIDE.commit(&test, 0, 5).await, ErrorCode::NONE);
        test.pass_a_day().await;

        // Only member 0 finds the offset a week old.
        test.cluster.stall().await;
        for _ in 0..8 {
            assert_eq!(Consumer::OUTSIDE.commit(&test, 1, 6).await, ErrorCode::NONE);
            test.pass_a_day().await;
        }
        test.cluster.resume_without_effect(test.service).await;
        assert_eq!(stored_offset(&test).await, Some(6));
    });
}

async fn check_that_offsets_expire(test: &Fixture, coordinator: usize) {
    assert_eq!(Consumer::OUTSIDE.commit(test, coordinator, 5).await, ErrorCode::NONE);
    // The first sweep only notes that the group is empty.
    test.pass_a_day().await;
    test.pass_a_day().await;
    assert_eq!(stored_offset(test).await, Some(5));
    test.pass_a_year().await;
    assert_eq!(stored_offset(test).await, None);
}

#[test]
fn unused_offsets_expire() {
    Nodes::DEFAULT.run(async |cluster| {
        check_that_offsets_expire(&Fixture::start(cluster).await, 0).await;
    });
}

#[test]
fn a_substitute_stores_offsets_and_expires_them() {
    WITH_SUBSTITUTE.run(async |cluster| {
        check_that_offsets_expire(&Fixture::start(cluster).await, 1).await;
    });
}

#[test]
fn the_offsets_of_a_group_with_a_member_stay() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        let consumer = Consumer::join(&test, 0).await;
        assert_eq!(consumer.commit(&test, 0, 5).await, ErrorCode::NONE);
        test.pass_a_year().await;
        test.pass_a_year().await;
        assert_eq!(stored_offset(&test).await, Some(5));
    });
}
