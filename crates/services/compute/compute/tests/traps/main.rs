//! Unexpected behaviour of Ballista 55.0.0, demonstrated on its scheduler and its poll loop alone,
//! without the engine around them.
//!
//! Each test fails as soon as Ballista changes the behaviour. The engine's workaround should then
//! be reviewed.

#![allow(clippy::unwrap_used)]

mod ballista;
mod barrier;
mod operators;
#[allow(dead_code, reason = "Ballista's own polls have no numbers")]
#[path = "../../src/scheduler/poll_only.rs"]
mod poll_only;
mod recovery;
mod stale;

use ballista::{Ballista, Loss, State};
use operators::{Failing, Kind, leaf, over_memory_source};

/// Partitions of the plans here.
const PARTITIONS: usize = 4;

/// The scheduler reduces the plan of a task to the task's partitions only at kinds of leaves
/// that it knows. Any other leaf stays complete, so each of N tasks reads all N partitions,
/// without an error. Usually there are N times too many rows; once there were 15 of 16.
#[tokio::test(flavor = "multi_thread")]
async fn trap_a_leaf_of_our_own_is_read_by_more_than_one_task() {
    let ballista = Ballista::start(1, 1).await;
    let job = ballista.submit(leaf(PARTITIONS)).await;
    let rows = job.rows().await.unwrap();
    assert!(rows > PARTITIONS, "each partition is read once: {rows} rows");
}

/// The workaround: a memory source of split descriptions, and the reader above it.
#[tokio::test(flavor = "multi_thread")]
async fn a_reader_above_a_memory_source_of_splits_is_read_once() {
    let ballista = Ballista::start(1, 1).await;
    let plan = over_memory_source(PARTITIONS, Failing::never());
    let job = ballista.submit(plan).await;
    assert_eq!(job.rows().await.unwrap(), PARTITIONS);
}

/// Only an error whose root cause is an IO error is retried.
#[tokio::test(flavor = "multi_thread")]
async fn trap_an_execution_error_fails_the_job_when_it_first_occurs() {
    let ballista = Ballista::start(1, 1).await;
    let failing = Failing::times(1, Kind::Execution);
    let job = ballista.submit(over_memory_source(1, failing.clone())).await;
    let error = job.rows().await.unwrap_err();
    assert!(error.contains("injected"), "{error}");
    assert_eq!(failing.runs(), 1);
}

/// The same for an error of the object store, through which all files are read.
#[tokio::test(flavor = "multi_thread")]
async fn trap_an_object_store_error_fails_the_job_when_it_first_occurs() {
    let ballista = Ballista::start(1, 1).await;
    let failing = Failing::times(1, Kind::ObjectStore);
    let job = ballista.submit(over_memory_source(1, failing.clone())).await;
    assert!(job.rows().await.is_err());
    assert_eq!(failing.runs(), 1);
}

/// The same for exhausted memory.
#[tokio::test(flavor = "multi_thread")]
async fn trap_exhausted_memory_fails_the_job_when_it_first_occurs() {
    let ballista = Ballista::start(1, 1).await;
    let failing = Failing::times(1, Kind::ResourcesExhausted);
    let job = ballista.submit(over_memory_source(1, failing.clone())).await;
    assert!(job.rows().await.is_err());
    assert_eq!(failing.runs(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_io_error_is_tried_four_times() {
    let ballista = Ballista::start(1, 1).await;
    let failing = Failing::times(3, Kind::Io);
    let job = ballista.submit(over_memory_source(1, failing.clone())).await;
    assert_eq!(job.rows().await.unwrap(), 1);
    assert_eq!(failing.runs(), 4);

    let failing = Failing::times(usize::MAX, Kind::Io);
    let job = ballista.submit(over_memory_source(1, failing.clone())).await;
    assert!(job.rows().await.is_err());
    assert_eq!(failing.runs(), 4);
}

/// Tasks in a lost answer run nowhere, and the scheduler does not notice.
#[tokio::test(flavor = "multi_thread")]
async fn trap_a_lost_answer_with_tasks_hangs_the_job_until_the_executor_is_declared_lost() {
    let ballista = Ballista::start(2, 1).await;
    let failing = Failing::never();
    ballista.lose_next(Loss::AnswerWithTasks);
    let job = ballista.submit(over_memory_source(1, failing.clone())).await;
    let loser = ballista.lost().await;
    ballista.polls(60).await;
    assert_eq!(job.state().await, State::Running, "all executors polled thirty times");
    assert_eq!(failing.runs(), 0);

    ballista.declare_lost(&loser).await;
    assert_eq!(job.rows().await.unwrap(), 1);
    assert_eq!(failing.runs(), 1);
}

/// The report of the end of a task is not repeated if it is lost.
#[tokio::test(flavor = "multi_thread")]
async fn trap_a_lost_report_hangs_the_job_until_the_executor_is_declared_lost() {
    let ballista = Ballista::start(2, 1).await;
    let failing = Failing::never();
    ballista.lose_next(Loss::RequestWithReports);
    let job = ballista.submit(over_memory_source(1, failing.clone())).await;
    let loser = ballista.lost().await;
    ballista.polls(60).await;
    assert_eq!(job.state().await, State::Running, "all executors polled thirty times");
    assert_eq!(failing.runs(), 1);

    ballista.declare_lost(&loser).await;
    assert_eq!(job.rows().await.unwrap(), 1);
    assert_eq!(failing.runs(), 2);
}

/// The first executor that polls takes as many partitions into one task as it has free cores.
/// If one of them fails, all are run again.
#[tokio::test(flavor = "multi_thread")]
async fn trap_one_task_takes_all_partitions_and_one_failure_repeats_them_all() {
    let ballista = Ballista::start(1, PARTITIONS).await;
    let last = PARTITIONS - 1;
    let failing = Failing::runs_of(last..PARTITIONS, Kind::Io);
    let job = ballista.submit(over_memory_source(PARTITIONS, failing.clone())).await;
    assert_eq!(job.rows().await.unwrap(), PARTITIONS);
    assert_eq!(failing.runs(), 2 * PARTITIONS, "three ended well, and are run again");
}
