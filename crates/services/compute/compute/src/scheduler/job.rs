//! A job on the scheduler: submission, progress, result and cleanup.
//!
//! # Invariants
//!
//! A job that lost an executor is restarted, never recovered.
//!
//! When an executor is lost, or shuffle data cannot be fetched, Ballista 55.0.0 reruns the lost
//! tasks, and restarts a running stage whose input is lost. Two defects then make the answer wrong,
//! without an error:
//!
//! - It does not revoke what the tasks of that stage had already published, so rows are counted
//!   twice (`tests/traps/recovery.rs`).
//! - It keeps their files, and takes them for those of new tasks with the same numbers
//!   (`tests/traps/stale.rs`).
//!
//! With adaptive planning such a job hangs. Ballista's documentation says that the loss of
//! executors is not covered.
//!
//! Therefore a job fails with `Unavailable` when an executor is lost while it runs. Its answer is
//! also rejected if any part was rerun because of a loss: the scheduler itself looks for silent
//! executors too, so the engine may not know of every loss. The caller then restarts the job.

use std::sync::Arc;

use ballista_core::JobId;
use ballista_core::serde::protobuf::scheduler_grpc_server::SchedulerGrpc;
use ballista_core::serde::protobuf::{
    CleanJobDataParams, FailedTask, JobStatus, PartitionLocation, SuccessfulJob,
    failed_task::FailedReason, job_status::Status as State, task_status::Status as TaskState,
};
use ballista_scheduler::scheduler_server::event::SubmitPlan;
use ballista_scheduler::state::execution_stage::ExecutionStage;
use datafusion::prelude::SessionContext;
use tokio::sync::{OwnedSemaphorePermit, mpsc, watch};
use tokio::time::MissedTickBehavior;
use tonic::{Request, Status};

use super::leader_term::LeaderTerm;
use crate::error::Error;
use crate::limits;
use crate::wire::Progress;

/// Sends the progress of a job to its client.
pub(crate) trait ProgressSender: Sync {
    /// Sends progress, and waits for capacity. Returns `false` if the client is gone.
    fn send_progress(&self, progress: Progress) -> impl Future<Output = bool> + Send;
}

/// A submitted job. Dropping it cancels the job, or removes its data if it has ended.
pub(crate) struct SubmittedJob {
    leader_term: Arc<LeaderTerm>,
    id: JobId,
    changes: mpsc::Receiver<JobStatus>,
    losses: watch::Receiver<u64>,
    done: bool,
    _permit: OwnedSemaphorePermit,
}

impl SubmittedJob {
    /// Submits a plan to the scheduler.
    ///
    /// # Errors
    ///
    /// `ResourceExhausted` if [`limits::JOBS_MAX`] jobs are running; `Unavailable` if the scheduler
    /// is stopping.
    pub(crate) async fn submit(
        leader_term: Arc<LeaderTerm>,
        name: &str,
        session: SessionContext,
        plan: SubmitPlan,
    ) -> Result<Self, Status> {
        let permit = leader_term.jobs().clone().try_acquire_owned().map_err(|_| {
            Status::resource_exhausted(format!(
                "{} jobs are running, which is the limit; try again when one of them has ended",
                limits::JOBS_MAX
            ))
        })?;
        leader_term.wait_for_executors().await;
        let losses = leader_term.losses();
        let (status_sender, changes) = mpsc::channel(limits::STATUS_QUEUE);
        let submitted = leader_term.scheduler().submit_plan(
            name,
            Arc::new(session),
            &plan,
            Some(status_sender),
        );
        let id = submitted.await.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Self { leader_term, id, changes, losses, done: false, _permit: permit })
    }

    /// Waits until the job has succeeded, and returns where its result is. Sends progress when it
    /// changes.
    ///
    /// # Errors
    ///
    /// `Unavailable` if the job must be restarted, as the module describes; `Internal` with the
    /// scheduler's reason if the job failed; `Cancelled` if the client is gone.
    pub(crate) async fn finish(
        &mut self,
        sender: &impl ProgressSender,
    ) -> Result<Vec<PartitionLocation>, Status> {
        let recovers = self.leader_term.sessions().recovers_jobs();
        let mut progress_ticks = tokio::time::interval(limits::PROGRESS_INTERVAL);
        progress_ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut status_ticks = tokio::time::interval(limits::STATUS_INTERVAL);
        status_ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut last = Progress::default();
        loop {
            let state = tokio::select! {
                change = self.changes.recv() => change.and_then(|change| change.status),
                _ = self.losses.changed(), if !recovers => {
                    return Err(Status::unavailable("a node was lost while the job ran"));
                }
                _ = status_ticks.tick() => self.status().await,
                _ = progress_ticks.tick() => {
                    let progress = self.progress().await;
                    if progress != last && !sender.send_progress(progress.clone()).await {
                        return Err(Status::cancelled("the client no longer reads the answer"));
                    }
                    last = progress;
                    None
                }
            };
            match state {
                Some(State::Successful(SuccessfulJob { partition_location, .. })) => {
                    self.done = true;
                    if !recovers {
                        self.check_not_rerun().await?;
                    }
                    return Ok(partition_location);
                }
                Some(State::Failed(failed)) => {
                    self.done = true;
                    return Err(failure(failed.error));
                }
                _ => {}
            }
        }
    }

    /// Fails if any part of the job was rerun because of a loss.
    async fn check_not_rerun(&self) -> Result<(), Status> {
        let state = self.leader_term.cluster().job_state();
        for _ in 0..limits::GRAPH_ATTEMPTS_MAX {
            let graph = state.get_execution_graph(&self.id).await;
            if let Ok(Some(graph)) = graph {
                return if graph.stages().values().all(lost_nothing) {
                    Ok(())
                } else {
                    Err(Status::unavailable("part of the job was run twice"))
                };
            }
            // The scheduler reports the end shortly before it stores the graph.
            tokio::time::sleep(limits::GRAPH_RETRY_DELAY).await;
        }
        Err(Status::unavailable("the scheduler has no record of how the job was run"))
    }

    async fn status(&self) -> Option<State> {
        let tasks = &self.leader_term.scheduler().state.task_manager;
        tasks.get_job_status(&self.id).await.ok().flatten().and_then(|status| status.status)
    }

    async fn progress(&self) -> Progress {
        let mut progress = Progress { job: self.id.to_string(), ..Progress::default() };
        let running = self.leader_term.scheduler().state.task_manager.get_running_job_cache();
        let Some(job) = running.get(&self.id) else { return progress };
        let graph = job.execution_graph.read().await;
        for stage in graph.stages().values() {
            add_progress(stage, &mut progress);
        }
        progress
    }
}

/// Returns whether a stage succeeded without a loss. A restarted stage has a higher attempt number.
/// A stage of which only the lost executor's tasks were rerun keeps its number, but still lists the
/// lost tasks.
fn lost_nothing(stage: &ExecutionStage) -> bool {
    let ExecutionStage::Successful(stage) = stage else { return false };
    stage.stage_attempt_num == 0 && !stage.task_infos.iter().any(|task| was_lost(&task.task_status))
}

fn was_lost(task: &TaskState) -> bool {
    let TaskState::Failed(FailedTask { failed_reason, .. }) = task else { return false };
    matches!(failed_reason, Some(FailedReason::ResultLost(_)))
}

/// Converts the error of a failed job.
fn failure(error: String) -> Status {
    if let Some(error) = Error::within(&error) {
        return error.into();
    }
    if is_connection_error(&error) {
        return Status::unavailable(format!("a connection between nodes broke: {error}"));
    }
    Error::of_execution(&error).into()
}

/// Whether shuffle data could not be read from another node. The scheduler treats a connection that breaks while rows are read
/// like any other error, and does not retry; only the text identifies it.
pub(crate) fn is_connection_error(text: &str) -> bool {
    // The last text is that of a node that shuts down while another reads from it.
    let signs = [
        "FetchPartitionError",
        "h2 protocol error",
        "transport error",
        "hyper::Error",
        "I/O error: task was cancelled",
    ];
    signs.iter().any(|sign| text.contains(sign))
}

fn add_progress(stage: &ExecutionStage, progress: &mut Progress) {
    progress.stages += 1;
    match stage {
        ExecutionStage::Successful(stage) => {
            progress.stages_done += 1;
            progress.partitions += stage.partitions as u32;
            progress.partitions_done += stage.partitions as u32;
        }
        ExecutionStage::Running(stage) => {
            let waiting = stage.pending.remaining();
            let ended = |status: &TaskState| matches!(status, TaskState::Successful(_));
            let done: usize = stage
                .task_infos
                .iter()
                .filter(|task| ended(&task.task_status))
                .map(|task| task.global_input_partition_ids.len())
                .sum();
            progress.partitions += stage.partitions as u32;
            progress.partitions_done += done.min(stage.partitions - waiting) as u32;
        }
        ExecutionStage::Resolved(stage) => progress.partitions += stage.partitions as u32,
        ExecutionStage::UnResolved(_) | ExecutionStage::Failed(_) => {}
    }
}

impl Drop for SubmittedJob {
    fn drop(&mut self) {
        let leader_term = self.leader_term.clone();
        let id = self.id.clone();
        let done = self.done;
        let runtime = leader_term.runtime().clone();
        let leader_term = Arc::downgrade(&leader_term);
        runtime.spawn(async move {
            let Some(leader_term) = leader_term.upgrade() else { return };
            let scheduler = leader_term.scheduler();
            let ended = if done {
                let params =
                    CleanJobDataParams { job_id: id.to_string(), remove_stage_ids: vec![] };
                scheduler.clean_job_data(Request::new(params)).await.map(drop)
            } else {
                let cancelled = scheduler.cancel_job(id.clone()).await;
                cancelled.map_err(|error| Status::internal(error.to_string()))
            };
            if let Err(status) = ended {
                tracing::warn!(job = %id, %status, "cannot clean up a job");
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use ballista_core::serde::protobuf::{ResultLost, SuccessfulTask, TaskKilled};
    use ballista_scheduler::state::execution_stage::{SuccessfulStage, TaskInfo};
    use datafusion::arrow::datatypes::Schema;
    use datafusion::physical_plan::empty::EmptyExec;
    use datafusion::prelude::SessionConfig;

    use super::*;

    fn stage(stage_attempt_num: usize, tasks: Vec<TaskState>) -> ExecutionStage {
        ExecutionStage::Successful(SuccessfulStage {
            stage_id: 1,
            stage_attempt_num,
            partitions: 1,
            output_links: vec![],
            inputs: HashMap::new(),
            plan: Arc::new(EmptyExec::new(Arc::new(Schema::empty()))),
            task_infos: tasks.into_iter().enumerate().map(task).collect(),
            stage_metrics: vec![],
            session_config: Arc::new(SessionConfig::new()),
            output_column_stats: vec![],
        })
    }

    fn task((task_id, task_status): (usize, TaskState)) -> TaskInfo {
        TaskInfo {
            task_id,
            scheduled_time: 0,
            launch_time: 0,
            start_exec_time: 0,
            end_exec_time: 0,
            finish_time: 0,
            task_status,
            global_input_partition_ids: vec![0],
            vcores_consumed: 1,
        }
    }

    fn failed(reason: FailedReason) -> TaskState {
        TaskState::Failed(FailedTask { failed_reason: Some(reason), ..FailedTask::default() })
    }

    fn ended() -> TaskState {
        TaskState::Successful(SuccessfulTask::default())
    }

    #[test]
    fn an_answer_is_believed_if_tasks_only_failed_but_not_if_one_was_lost() {
        let failed_once = failed(FailedReason::TaskKilled(TaskKilled {}));
        assert!(lost_nothing(&stage(0, vec![ended()])));
        assert!(lost_nothing(&stage(0, vec![failed_once, ended()])));

        let lost_once = failed(FailedReason::ResultLost(ResultLost {}));
        assert!(!lost_nothing(&stage(0, vec![lost_once, ended()])));
        assert!(!lost_nothing(&stage(1, vec![ended()])));
    }

    #[test]
    fn a_job_that_failed_because_another_node_stopped_is_worth_another_try() {
        let text = "Ipc error: code: 'Internal error', message: \"I/O error: task was cancelled\"";
        assert_eq!(failure(text.to_owned()).code(), tonic::Code::Unavailable);
        assert_eq!(failure("no such column".to_owned()).code(), tonic::Code::Internal);
    }
}
