//! What the leaders of data groups delete.

use super::{ANY, Fixture, SECOND, TOPIC, WITH_SUBSTITUTE, YEAR};
use std::ops::Range;
use synod_kafka_rules::commits::Produce;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use synod_kafka_wire::records::{self, Record};
use synod_mvcc::{Author, CommitProtocol, Reader};
use synod_sim_nodes::scripted::Nodes;
use tokio::time::sleep;

/// The `resource_type` of a topic.
const TOPIC_RESOURCE: i8 = 2;

/// Appends a message in a commit. All have the same key.
async fn append(test: &Fixture, value: &'static str) {
    let record = Record { key: Some("key".into()), value: Some(value.into()), ..Record::default() };
    let messages = [Produce { topic: TOPIC.into(), partition: Some(0), record }];
    let user = test.user(ANY);
    let shares = test.streams[ANY].shares(&user, (&messages, &[]), false).await.unwrap();
    user.commit(&shares, CommitProtocol::TwoPhase, None, &Author::default()).await.unwrap();
}

async fn set(test: &Fixture, name: &str, value: &str) {
    let config =
        AlterableConfig { name: name.into(), value: Some(value.into()), ..Default::default() };
    let resource = AlterConfigsResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: TOPIC.into(),
        configs: vec![config],
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let response: IncrementalAlterConfigsResponse = test.ask(ANY, request).await;
    assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
}

async fn data(test: &Fixture) -> Reader {
    test.cluster.state_of(test.data).await
}

async fn offsets(test: &Fixture) -> Range<i64> {
    let (id, _) = test.topic.partition(0).unwrap();
    let partition = data(test).await.partition(id).unwrap();
    partition.start..partition.end
}

#[test]
fn messages_expire_under_each_leader() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        for (end, leader) in (1..).zip([0, 1, 1, 0]) {
            append(&test, "message").await;
            test.cluster.elect(test.data, leader).await;
            test.pass_a_day().await;
            assert_eq!(offsets(&test).await, end - 1..end);
            test.pass_a_year().await;
            assert_eq!(offsets(&test).await, end..end);
        }
    });
}

#[test]
fn a_leader_without_a_port_expires_messages() {
    WITH_SUBSTITUTE.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        append(&test, "message").await;
        test.pass_a_year().await;
        assert_eq!(offsets(&test).await, 1..1);
    });
}

#[test]
fn a_stalled_former_leader_deletes_no_message_by_old_settings() {
    Nodes::DEFAULT.run_with_and_without_fence(async |cluster| {
        let test = Fixture::start(cluster).await;
        append(&test, "message").await;

        test.cluster.hold_proposals();
        test.pass_a_year().await;
        set(&test, "retention.ms", "-1").await;
        test.cluster.elect(test.data, 1).await;
        test.cluster.resume().await;
        sleep(3 * SECOND).await;
        assert_eq!(offsets(&test).await, 0..1);
    });
}

#[test]
fn a_new_leader_compacts() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        set(&test, "cleanup.policy", "compact").await;
        append(&test, "old").await;
        append(&test, "new").await;

        test.cluster.elect(test.data, 1).await;
        test.pass_a_year().await;
        let (id, _) = test.topic.partition(0).unwrap();
        let mut values = Vec::new();
        for stored in data(&test).await.batches(id, 0, 1 << 20).unwrap() {
            let records = records::read(stored.batch.bytes(), usize::MAX).unwrap();
            values.extend(records.map(|record| record.unwrap().value.unwrap()));
        }
        assert_eq!(values, ["new"]);
    });
}

/// Deletes the topic, and lets a sweep give its mark a time.
async fn leave_mark(test: &Fixture) {
    append(test, "message").await;
    test.streams[ANY].delete_topic(&test.user(ANY), TOPIC, None).await.unwrap();
    assert!(data(test).await.partitions().unwrap().is_empty());
    test.pass_a_day().await;
}

async fn has_mark(test: &Fixture) -> bool {
    !data(test).await.marks_to_age(i64::MAX, 1).unwrap().is_empty()
}

#[test]
fn the_mark_of_a_deleted_topic_expires_under_a_new_leader() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        leave_mark(&test).await;

        test.cluster.elect(test.data, 1).await;
        test.pass_a_day().await;
        assert!(has_mark(&test).await);
        test.pass_a_year().await;
        assert!(!has_mark(&test).await);
    });
}

/// Only the clock of the former leader advances, so that its command differs from those of its successor. Only the fence refuses it.
#[test]
fn a_stalled_former_leader_removes_no_mark() {
    Nodes::DEFAULT.run_with_and_without_fence(async |cluster| {
        let test = Fixture::start(cluster).await;
        leave_mark(&test).await;

        test.cluster.stall().await;
        test.cluster.step_time_of_stalled(YEAR);
        sleep(SECOND).await;
        test.cluster.resume().await;
        assert!(has_mark(&test).await);
    });
}
