//! Decides whether a job may continue after Ballista has reacted to the loss of an executor. Pure.
//!
//! Ballista 55.0.0 reacts in three ways. They show in the state of the job's stages, also for losses that only the scheduler has
//! noticed.
//!
//! 1. It repeats the executor's tasks in a stage that still runs. That is right: no other stage has read their output, it revokes
//!    that output, and it ignores their late reports. Only in the last stage it revokes nothing, which
//!    [`without_lost_tasks`] makes up for.
//! 2. It reopens a finished stage whose output is still needed, and repeats the executor's tasks. That is right for the same
//!    reasons, if the stage's one reader has not begun.
//! 3. It restarts a running stage whose input is lost. That gives wrong rows, without an error. It does not revoke what the
//!    stage had published, so rows are counted twice (`tests/traps/recovery.rs`). It also takes the files of the old tasks for
//!    those of new tasks with the same numbers (`tests/traps/stale.rs`).
//!
//! The second and the third way both raise the stage's attempt number. Only a stage without inputs is certain to have taken the
//! second. If its reader had begun, that reader has taken the third.

use std::collections::HashMap;

use ballista_core::serde::protobuf::failed_task::FailedReason;
use ballista_core::serde::protobuf::task_status::Status as TaskState;
use ballista_core::serde::protobuf::{FailedTask, PartitionLocation};
use ballista_scheduler::state::execution_stage::{ExecutionStage, TaskInfo};
use tonic::Status;

use crate::limits::TASK_ATTEMPTS_MAX;

/// The stages of a job, by their ids.
type Stages = HashMap<usize, ExecutionStage>;

const CRASH_LOOP: &str = "a task of the job has lost one node after another";

/// Whether a job has ended because one of its tasks seems to crash the nodes that run it.
pub(crate) fn is_crash_loop(error: &Status) -> bool {
    error.message() == CRASH_LOOP
}

/// Fails with `Unavailable` if the job must be restarted.
pub(super) fn check(stages: &Stages) -> Result<(), Status> {
    for (id, stage) in stages {
        let has_inputs = stages.values().any(|other| other.output_links().contains(id));
        let may_be_reopened = !has_inputs && stage.output_links().len() == 1;
        if attempt(stage) > 0 && !may_be_reopened {
            return Err(Status::unavailable("a node was lost while the job ran"));
        }
        // Ballista would repeat for ever a task that crashes its nodes.
        if most_losses(stage.task_infos().unwrap_or_default()) >= TASK_ATTEMPTS_MAX {
            return Err(Status::unavailable(CRASH_LOOP));
        }
    }
    Ok(())
}

/// Returns those locations of a job's result whose tasks were not repeated.
pub(super) fn without_lost_tasks(
    stages: &Stages,
    mut locations: Vec<PartitionLocation>,
) -> Vec<PartitionLocation> {
    let last_stage = stages.values().find(|stage| stage.output_links().is_empty());
    let tasks = last_stage.and_then(ExecutionStage::task_infos).unwrap_or_default();
    // This field has the number of the task.
    locations
        .retain(|location| !tasks.get(location.map_partition_id as usize).is_some_and(was_lost));
    locations
}

fn attempt(stage: &ExecutionStage) -> usize {
    match stage {
        ExecutionStage::UnResolved(stage) => stage.stage_attempt_num,
        ExecutionStage::Resolved(stage) => stage.stage_attempt_num,
        ExecutionStage::Running(stage) => stage.stage_attempt_num,
        ExecutionStage::Successful(stage) => stage.stage_attempt_num,
        ExecutionStage::Failed(stage) => stage.stage_attempt_num,
    }
}

/// Returns how often the partition with the most losses was lost.
fn most_losses(tasks: &[TaskInfo]) -> usize {
    let mut losses = HashMap::new();
    for task in tasks.iter().filter(|task| was_lost(task)) {
        for partition in &task.global_input_partition_ids {
            *losses.entry(partition).or_insert(0) += 1;
        }
    }
    losses.into_values().max().unwrap_or(0)
}

fn was_lost(task: &TaskInfo) -> bool {
    let TaskState::Failed(FailedTask { failed_reason, .. }) = &task.task_status else {
        return false;
    };
    matches!(failed_reason, Some(FailedReason::ResultLost(_)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ballista_core::serde::protobuf::{ResultLost, SuccessfulTask};
    use ballista_scheduler::state::execution_stage::SuccessfulStage;
    use datafusion::arrow::datatypes::Schema;
    use datafusion::physical_plan::empty::EmptyExec;
    use datafusion::prelude::SessionConfig;

    use super::*;

    /// Three stages, of which each reads the one before. Each has lost its task `losses` times.
    fn chain(attempts: [usize; 3], losses: usize) -> Stages {
        let stage = |(stage_id, stage_attempt_num): (usize, usize)| SuccessfulStage {
            stage_id,
            stage_attempt_num,
            partitions: 1,
            output_links: if stage_id < 3 { vec![stage_id + 1] } else { vec![] },
            inputs: HashMap::new(),
            plan: Arc::new(EmptyExec::new(Arc::new(Schema::empty()))),
            task_infos: (0..=losses).map(|number| task(number, number < losses)).collect(),
            stage_metrics: vec![],
            session_config: Arc::new(SessionConfig::new()),
            output_column_stats: vec![],
        };
        let stages = (1..).zip(attempts).map(stage);
        stages.map(|stage| (stage.stage_id, ExecutionStage::Successful(stage))).collect()
    }

    fn task(task_id: usize, is_lost: bool) -> TaskInfo {
        let failed_reason = Some(FailedReason::ResultLost(ResultLost {}));
        let lost = TaskState::Failed(FailedTask { failed_reason, ..FailedTask::default() });
        TaskInfo {
            task_id,
            scheduled_time: 0,
            launch_time: 0,
            start_exec_time: 0,
            end_exec_time: 0,
            finish_time: 0,
            task_status: if is_lost {
                lost
            } else {
                TaskState::Successful(SuccessfulTask::default())
            },
            global_input_partition_ids: vec![0],
            vcores_consumed: 1,
        }
    }

    #[test]
    fn only_a_stage_without_inputs_may_have_a_second_attempt() {
        assert!(check(&chain([0, 0, 0], 1)).is_ok());
        assert!(check(&chain([1, 0, 0], 1)).is_ok());
        assert!(check(&chain([0, 1, 0], 0)).is_err());
        assert!(check(&chain([1, 0, 1], 0)).is_err());
    }

    #[test]
    fn a_task_is_not_lost_for_ever() {
        assert!(check(&chain([0, 0, 0], TASK_ATTEMPTS_MAX - 1)).is_ok());
        assert!(is_crash_loop(&check(&chain([0, 0, 0], TASK_ATTEMPTS_MAX)).unwrap_err()));
    }

    #[test]
    fn the_result_has_no_rows_of_a_task_that_was_repeated() {
        let of_task = |task| PartitionLocation { map_partition_id: task, ..Default::default() };
        let kept = without_lost_tasks(&chain([0, 0, 0], 1), vec![of_task(0), of_task(1)]);
        assert_eq!(kept, [of_task(1)]);
    }
}
