//! Ballista's scheduler counts rows twice in jobs that it recovers after an executor was lost.
//!
//! The end of a task publishes the location of its output at once, to the stage that will read it,
//! or to the job's answer if the stage is the last. When a running stage loses its *input*, the
//! whole stage is restarted (`rollback_running_stage`), and all its tasks publish again. Of their
//! earlier outputs, however, only those of the lost executor are revoked, and none are removed from
//! the job's answer. Everything that the other executors had done of that stage is therefore read
//! twice.

use std::sync::Arc;

use ballista_core::serde::protobuf::SuccessfulTask;
use ballista_core::serde::protobuf::task_status::Status as TaskState;
use ballista_scheduler::state::execution_stage::ExecutionStage;
use datafusion::physical_plan::ExecutionPlan;

use crate::ballista::{Ballista, Job, Stages};
use crate::barrier::Barrier;
use crate::operators::{Failing, over, over_memory_source, shuffled};

/// The rows of these plans, one in each partition of the source. There are enough for each
/// partition to have some after a shuffle.
const ROWS: usize = 16;

const EXECUTORS: [&str; 2] = ["executor0", "executor1"];

/// A task that has succeeded: its executor, and the number of rows that it wrote.
struct Done {
    executor: String,
    rows: usize,
}

/// Returns the one task of a stage that has succeeded.
fn done(stages: &Stages, stage: usize) -> Option<Done> {
    let Some(ExecutionStage::Running(running)) = stages.get(&stage) else { return None };
    running.task_infos.iter().find_map(|task| match &task.task_status {
        TaskState::Successful(task) => Some(done_by(task)),
        _ => None,
    })
}

fn done_by(task: &SuccessfulTask) -> Done {
    let rows = task.partitions.iter().map(|part| part.num_rows as usize).sum();
    Done { executor: task.executor_id.clone(), rows }
}

/// Returns whether a stage was restarted and waits for its input.
fn is_rolled_back(stages: &Stages, stage: usize) -> Option<()> {
    match stages.get(&stage) {
        Some(ExecutionStage::UnResolved(stage)) => (stage.stage_attempt_num == 1).then_some(()),
        _ => None,
    }
}

/// Returns a shuffle of rows that both executors have produced. Whichever executor is lost, the
/// next stage loses a part of its input.
fn input() -> Arc<dyn ExecutionPlan> {
    shuffled(over_memory_source(ROWS, Failing::held_by(Barrier::together(EXECUTORS.len()))))
}

/// Waits until one executor has ended one task of stage 2, then kills the other.
async fn lose_the_other(ballista: &Ballista, job: &Job, barrier: &Barrier) -> Done {
    let done = job.until(|stages| done(stages, 2)).await;
    let lost = EXECUTORS.into_iter().find(|executor| *executor != done.executor).unwrap();
    ballista.kill(lost).await;
    job.until(|stages| is_rolled_back(stages, 2)).await;
    barrier.open();
    assert!(done.rows > 0, "nothing could be counted twice");
    done
}

/// The worst defect, because nothing shows it.
#[tokio::test(flavor = "multi_thread")]
async fn trap_rows_are_counted_twice_when_a_stage_begins_again_that_another_will_read() {
    let ballista = Ballista::start(EXECUTORS.len(), 1).await;
    let barrier = Barrier::one_before_opening();
    let middle = over(input(), Failing::held_by(barrier.clone()));
    let job = ballista.submit(over(shuffled(middle), Failing::never())).await;
    let done = lose_the_other(&ballista, &job, &barrier).await;
    assert_eq!(job.rows().await.unwrap(), ROWS + done.rows, "rows of one task are read twice");
}

/// The same in the last stage: its outputs are listed twice as the job's answer.
#[tokio::test(flavor = "multi_thread")]
async fn trap_rows_are_counted_twice_when_the_last_stage_begins_again() {
    let ballista = Ballista::start(EXECUTORS.len(), 1).await;
    let barrier = Barrier::one_before_opening();
    let job = ballista.submit(over(input(), Failing::held_by(barrier.clone()))).await;
    let done = lose_the_other(&ballista, &job, &barrier).await;
    assert_eq!(job.rows().await.unwrap(), ROWS + done.rows, "rows of one task are listed twice");
}

/// The same without a shuffle: what a lost executor did in the last stage stays in the job's
/// answer, beside what was done again. If the executor is alive after all, its rows are there
/// twice; otherwise they cannot be fetched.
#[tokio::test(flavor = "multi_thread")]
async fn trap_a_lost_executors_part_of_the_answer_stays_in_it() {
    let ballista = Ballista::start(EXECUTORS.len(), 1).await;
    let barrier = Barrier::one_before_opening();
    let job = ballista.submit(over_memory_source(ROWS, Failing::held_by(barrier.clone()))).await;
    let done = job.until(|stages| done(stages, 1)).await;
    ballista.kill(&done.executor).await;
    job.until(|stages| match stages.get(&1) {
        Some(ExecutionStage::Running(stage)) => {
            assert_eq!(stage.stage_attempt_num, 0, "by its number nobody sees the loss");
            (stage.successful_tasks() == 0).then_some(())
        }
        _ => None,
    })
    .await;
    barrier.open();
    assert_eq!(
        job.rows().await.unwrap(),
        ROWS + done.rows,
        "the lost part is listed beside its like"
    );
}

/// The comparison for the tests above: without a loss, each row is there once.
#[tokio::test(flavor = "multi_thread")]
async fn rows_are_counted_once_when_no_executor_is_lost() {
    let ballista = Ballista::start(EXECUTORS.len(), 1).await;
    let middle = over(input(), Failing::never());
    let job = ballista.submit(over(shuffled(middle), Failing::never())).await;
    assert_eq!(job.rows().await.unwrap(), ROWS);
}
