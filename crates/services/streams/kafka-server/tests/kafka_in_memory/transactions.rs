//! The coordinator of transactions, and the leaders that write their markers.

use crate::fixture::{Fixture, SECOND, TOPIC};
use synod_kafka_rules::transactions::{Ending, Holder, State, TransactionalId};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
};
use synod_kafka_wire::end_txn::{EndTxnRequest, EndTxnResponse};
use synod_kafka_wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use synod_memory_cluster::eventually;
use tokio::task::yield_now;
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

fn stored_state(test: &Fixture) -> Option<State> {
    Some(TransactionalId::read(&test.service_state(), ID).unwrap()?.state)
}

async fn until_markers_are_written(test: &Fixture) {
    let are_written = async || Ending::all(&test.service_state()).unwrap().is_empty();
    eventually("the markers are written", are_written).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_coordinator_commits_and_a_new_leader_writes_the_markers() {
    let test = Fixture::start().await;
    let holder = begin(&test, 0).await;

    test.cluster.elect(test.service, 1);
    test.cluster.elect(test.data, 2);
    assert_eq!(commit(&test, 0, holder).await, ErrorCode::NOT_COORDINATOR);
    assert_eq!(commit(&test, 1, holder).await, ErrorCode::NONE);
    assert_eq!(stored_state(&test), Some(State::Committed));
    until_markers_are_written(&test).await;
}

#[tokio::test(start_paused = true)]
async fn a_paused_former_coordinator_aborts_no_committed_transaction() {
    let test = Fixture::start().await;
    let holder = begin(&test, 0).await;

    test.cluster.pause(0);
    assert_eq!(commit(&test, 1, holder).await, ErrorCode::NONE);
    // For member 0, the transaction is still open, and times out.
    sleep(2 * TIMEOUT_SECONDS * SECOND).await;
    test.resume_without_effect();
    assert_eq!(stored_state(&test), Some(State::Committed));
}

/// Commits, and calls `then` after the leader has proposed the markers, and before it has their response.
async fn commit_up_to_markers(test: &Fixture, coordinator: usize, holder: Holder, then: impl Fn()) {
    /// More than the leader's task needs to react. No virtual time passes meanwhile.
    const TURNS: usize = 20;
    let decided = test.streams[coordinator].next_service_change();
    let interrupt = async {
        decided.await;
        for _ in 0..TURNS {
            yield_now().await;
        }
        assert_eq!(Ending::all(&test.service_state()).unwrap().len(), 1);
        then();
    };
    let (code, ()) = tokio::join!(commit(test, coordinator, holder), interrupt);
    assert_eq!(code, ErrorCode::NONE);
}

#[tokio::test(start_paused = true)]
async fn a_paused_former_leader_does_not_finish_the_next_transaction() {
    let test = Fixture::start().await;
    test.cluster.elect(test.service, 2);
    let holder = begin(&test, 2).await;
    commit_up_to_markers(&test, 2, holder, || test.cluster.pause(0)).await;
    until_markers_are_written(&test).await;

    // The ending of this transaction has the key that member 0 wants to remove.
    add_partition(&test, 2, holder).await;
    commit_up_to_markers(&test, 2, holder, || test.resume_without_effect()).await;
    until_markers_are_written(&test).await;
}

async fn check_that_abandoned_ids_expire(test: &Fixture, coordinator: usize) {
    let holder = begin(test, coordinator).await;
    sleep((TIMEOUT_SECONDS + 2) * SECOND).await;
    assert_eq!(stored_state(test), Some(State::TimedOut));
    assert_eq!(commit(test, coordinator, holder).await, ErrorCode::PRODUCER_FENCED);
    until_markers_are_written(test).await;

    test.pass_a_day().await;
    assert_eq!(stored_state(test), Some(State::TimedOut));
    test.pass_a_year().await;
    assert_eq!(stored_state(test), None);
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_transaction_is_aborted_and_its_id_expires() {
    check_that_abandoned_ids_expire(&Fixture::start().await, 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_substitute_aborts_transactions_and_expires_their_ids() {
    check_that_abandoned_ids_expire(&Fixture::with_substitute().await, 1).await;
}
