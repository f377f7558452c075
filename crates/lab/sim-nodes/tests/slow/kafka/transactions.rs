//! The coordinator of transactions, and the leaders that write their markers.

use super::{Fixture, SECOND, TOPIC, WITH_SUBSTITUTE};
use std::time::Duration;
use synod_kafka_rules::transactions::{Ending, Holder, State, TransactionalId};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
};
use synod_kafka_wire::end_txn::{EndTxnRequest, EndTxnResponse};
use synod_kafka_wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use synod_sim_nodes::scripted::{Nodes, eventually};
use synod_sim_os::DiskState;
use tokio::time::sleep;

const ID: &str = "checkout";
const TIMEOUT_SECONDS: u32 = 10;

/// Starts a producer, and opens a transaction with the topic's partition.
async fn begin(test: &Fixture, coordinator: usize) -> Holder {
    let init = InitProducerIdRequest {
        transactional_id: Some(ID.into()),
        transaction_timeout_ms: (1000 * TIMEOUT_SECONDS).cast_signed(),
        ..Default::default()
    };
    let started: InitProducerIdResponse = test.ask(coordinator, init).await;
    assert_eq!(started.error_code, ErrorCode::NONE);
    let holder = Holder { producer: started.producer_id, epoch: started.producer_epoch };
    add_partition(test, coordinator, holder).await;
    holder
}

async fn add_partition(test: &Fixture, coordinator: usize, holder: Holder) {
    let add = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: ID.into(),
        v3_and_below_producer_id: holder.producer,
        v3_and_below_producer_epoch: holder.epoch,
        v3_and_below_topics: vec![AddPartitionsToTxnTopic {
            name: TOPIC.into(),
            partitions: vec![0],
        }],
    };
    let added: AddPartitionsToTxnResponse = test.ask(coordinator, add).await;
    let result = &added.results_by_topic_v3_and_below[0].results_by_partition[0];
    assert_eq!(result.partition_error_code, ErrorCode::NONE);
}

async fn commit(test: &Fixture, member: usize, holder: Holder) -> ErrorCode {
    let request = EndTxnRequest {
        transactional_id: ID.into(),
        producer_id: holder.producer,
        producer_epoch: holder.epoch,
        committed: true,
    };
    test.ask::<EndTxnResponse>(member, request).await.error_code
}

async fn stored_state(test: &Fixture) -> Option<State> {
    Some(TransactionalId::read(&test.service_state().await, ID).unwrap()?.state)
}

async fn until_markers_are_written(test: &Fixture) {
    eventually("the markers are written", async || endings(test).await == 0).await;
}

#[test]
fn a_new_coordinator_commits_and_a_new_leader_writes_the_markers() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        let holder = begin(&test, 0).await;

        test.cluster.elect(test.service, 1).await;
        test.cluster.elect(test.data, 2).await;
        assert_eq!(commit(&test, 0, holder).await, ErrorCode::NOT_COORDINATOR);
        assert_eq!(commit(&test, 1, holder).await, ErrorCode::NONE);
        assert_eq!(stored_state(&test).await, Some(State::Committed));
        until_markers_are_written(&test).await;
    });
}

#[test]
fn a_stalled_former_coordinator_aborts_no_committed_transaction() {
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        let holder = begin(&test, 0).await;

        test.cluster.stall().await;
        assert_eq!(commit(&test, 1, holder).await, ErrorCode::NONE);
        // For member 0, the transaction is still open, and times out.
        sleep(2 * TIMEOUT_SECONDS * SECOND).await;
        test.cluster.resume_without_effect(test.service).await;
        assert_eq!(stored_state(&test).await, Some(State::Committed));
    });
}

async fn endings(test: &Fixture) -> usize {
    Ending::all(&test.service_state().await).unwrap().len()
}

/// 1. Member 0 writes the markers of a transaction. Its command that removes the ending waits.
/// 2. Its successor finishes that transaction. The next one of the producer ends, and its ending has the same key.
/// 3. The command arrives.
#[test]
fn a_former_leader_does_not_finish_the_next_transaction() {
    const HOLD: Duration = Duration::from_mins(1);
    Nodes::DEFAULT.run(async |cluster| {
        let test = Fixture::start(cluster).await;
        let [former, successor] = [0, 1].map(|it| test.cluster.members()[it].handle().host());
        test.cluster.elect(test.service, 2).await;
        sleep(SECOND).await;
        let holder = begin(&test, 2).await;
        let markers_before = test.cluster.state_of(test.data).await.applied();
        let disks = test.cluster.members().iter().map(|member| member.machine());
        disks.clone().for_each(|it| it.set_disk(DiskState::Working(SECOND / 20)));
        let hold_after_markers = async {
            eventually("markers are proposed", async || {
                former.metrics(test.data).proposals_pending > 0
            })
            .await;
            sleep(SECOND / 1000).await;
            former.hold_proposals(HOLD);
        };
        let (code, ()) = tokio::join!(commit(&test, 2, holder), hold_after_markers);
        assert_eq!(code, ErrorCode::NONE);
        sleep(SECOND / 2).await;
        disks.for_each(|it| it.set_disk(DiskState::default()));
        assert!(test.cluster.state_of(test.data).await.applied() > markers_before);
        assert_eq!(endings(&test).await, 1);

        test.cluster.elect(test.data, 1).await;
        until_markers_are_written(&test).await;
        successor.hold_proposals(HOLD);
        add_partition(&test, 2, holder).await;
        assert_eq!(commit(&test, 2, holder).await, ErrorCode::NONE);

        let before = test.service_state().await.applied();
        former.hold_proposals(Duration::ZERO);
        eventually("the command has arrived", async || {
            test.service_state().await.applied() > before
        })
        .await;
        assert_eq!(endings(&test).await, 1);
        successor.hold_proposals(Duration::ZERO);
        until_markers_are_written(&test).await;
    });
}

async fn check_that_abandoned_ids_expire(test: &Fixture, coordinator: usize) {
    let holder = begin(test, coordinator).await;
    sleep((TIMEOUT_SECONDS + 2) * SECOND).await;
    assert_eq!(stored_state(test).await, Some(State::TimedOut));
    assert_eq!(commit(test, coordinator, holder).await, ErrorCode::PRODUCER_FENCED);
    until_markers_are_written(test).await;

    test.pass_a_day().await;
    assert_eq!(stored_state(test).await, Some(State::TimedOut));
    test.pass_a_year().await;
    assert_eq!(stored_state(test).await, None);
}

#[test]
fn an_abandoned_transaction_is_aborted_and_its_id_expires() {
    Nodes::DEFAULT.run(async |cluster| {
        check_that_abandoned_ids_expire(&Fixture::start(cluster).await, 0).await;
    });
}

#[test]
fn a_substitute_aborts_transactions_and_expires_their_ids() {
    WITH_SUBSTITUTE.run(async |cluster| {
        check_that_abandoned_ids_expire(&Fixture::start(cluster).await, 1).await;
    });
}
