//! A job on the scheduler: submission, progress, result and cleanup.
//!
//! # Invariants
//!
//! A job continues after the loss of an executor only as far as `recovery.rs` shows that to be right. Otherwise it fails with
//! `Unavailable`, and the caller restarts it.

use std::sync::{Arc, Weak};

use ballista_core::JobId;
use ballista_core::serde::protobuf::scheduler_grpc_server::SchedulerGrpc;
use ballista_core::serde::protobuf::{
    CleanJobDataParams, JobStatus, PartitionLocation, SuccessfulJob, job_status::Status as State,
    task_status::Status as TaskState,
};
use ballista_scheduler::scheduler_server::event::SubmitPlan;
use ballista_scheduler::state::execution_graph::ExecutionGraphBox;
use ballista_scheduler::state::execution_stage::ExecutionStage;
use datafusion::prelude::SessionContext;
use tokio::sync::{OwnedSemaphorePermit, RwLock, mpsc};
use tokio::time::{MissedTickBehavior, sleep, timeout};
use tonic::{Request, Status};

use super::leader_term::LeaderTerm;
use super::recovery;
use crate::error::Error;
use crate::limits;
use crate::wire::Progress;

/// Sends the progress of a job to its client.
pub(crate) trait ProgressSender: Sync {
    /// Sends progress, and waits for capacity. Returns `false` if the client is gone.
    fn send_progress(&self, progress: Progress) -> impl Future<Output = bool> + Send;

    /// Sends progress unless it equals `last_sent`, which it replaces. Fails with `Cancelled` if the client is gone.
    fn send_if_changed(
        &self,
        progress: Progress,
        last_sent: &mut Progress,
    ) -> impl Future<Output = Result<(), Status>> + Send {
        async move {
            if progress != *last_sent && !self.send_progress(progress.clone()).await {
                return Err(Status::cancelled("the client no longer reads the answer"));
            }
            *last_sent = progress;
            Ok(())
        }
    }
}

/// Discards progress. A MapReduce task uses this, because its job reports the progress of all tasks.
impl ProgressSender for () {
    async fn send_progress(&self, _: Progress) -> bool {
        true
    }
}

/// One of the [`limits::JOBS_MAX`] places for running jobs. It is free again when all clones are dropped.
#[derive(Clone)]
pub(crate) struct JobSlot {
    leader_term: Arc<LeaderTerm>,
    _permit: Arc<OwnedSemaphorePermit>,
}

impl JobSlot {
    /// # Errors
    ///
    /// `ResourceExhausted` if all are taken.
    pub(crate) fn take(leader_term: Arc<LeaderTerm>) -> Result<Self, Status> {
        let permit = leader_term.jobs().clone().try_acquire_owned().map_err(|_| {
            Status::resource_exhausted(format!(
                "{} jobs are running, which is the limit; try again when one of them has ended",
                limits::JOBS_MAX
            ))
        })?;
        Ok(Self { leader_term, _permit: Arc::new(permit) })
    }
}

/// A submitted job. Dropping it cancels the job, or removes its data if it has ended.
pub(crate) struct SubmittedJob {
    slot: JobSlot,
    id: JobId,
    changes: mpsc::Receiver<JobStatus>,
    /// The scheduler's state of the job, once it was seen running.
    graph: Option<Arc<RwLock<ExecutionGraphBox>>>,
    done: bool,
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
        Self::submit_in(JobSlot::take(leader_term)?, name, session, plan).await
    }

    /// Submits a plan that may share its slot with others.
    ///
    /// # Errors
    ///
    /// `Unavailable` if the scheduler is stopping.
    pub(crate) async fn submit_in(
        slot: JobSlot,
        name: &str,
        session: SessionContext,
        plan: SubmitPlan,
    ) -> Result<Self, Status> {
        slot.leader_term.wait_for_executors().await;
        let (status_sender, changes) = mpsc::channel(limits::STATUS_QUEUE);
        let scheduler = slot.leader_term.scheduler();
        let submitted = scheduler.submit_plan(name, Arc::new(session), &plan, Some(status_sender));
        let id = submitted.await.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Self { slot, id, changes, graph: None, done: false })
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
        let mut progress_ticks = tokio::time::interval(limits::PROGRESS_INTERVAL);
        progress_ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut status_ticks = tokio::time::interval(limits::STATUS_INTERVAL);
        status_ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut last_sent = Progress::default();
        loop {
            let state = tokio::select! {
                change = self.changes.recv() => change.and_then(|change| change.status),
                _ = status_ticks.tick() => status(&self.slot.leader_term, &self.id).await,
                _ = progress_ticks.tick() => {
                    let progress = self.inspect().await?;
                    sender.send_if_changed(progress, &mut last_sent).await?;
                    None
                }
            };
            match state {
                Some(State::Successful(SuccessfulJob { partition_location, .. })) => {
                    self.done = true;
                    return self.verified(partition_location).await;
                }
                Some(State::Failed(failed)) => {
                    self.done = true;
                    // An error of a recovery that went wrong is not the query's.
                    self.inspect().await?;
                    return Err(failure(failed.error));
                }
                _ => {}
            }
        }
    }

    /// Returns the progress of the job, or fails if it must be restarted.
    async fn inspect(&mut self) -> Result<Progress, Status> {
        let mut progress = Progress { job: self.id.to_string(), ..Progress::default() };
        if self.graph.is_none() {
            self.graph = running_graph(&self.slot.leader_term, &self.id);
        }
        let Some(graph) = &self.graph else { return Ok(progress) };
        let graph = graph.read().await;
        if !self.slot.leader_term.sessions().recovers_jobs() {
            recovery::check(graph.stages())?;
        }
        for stage in graph.stages().values() {
            add_progress(stage, &mut progress);
        }
        Ok(progress)
    }

    /// Returns the result of a job that has succeeded, or fails if that cannot be trusted.
    async fn verified(
        &self,
        locations: Vec<PartitionLocation>,
    ) -> Result<Vec<PartitionLocation>, Status> {
        if self.slot.leader_term.sessions().recovers_jobs() {
            return Ok(locations);
        }
        let state = self.slot.leader_term.cluster().job_state();
        for _ in 0..limits::GRAPH_ATTEMPTS_MAX {
            if let Ok(Some(graph)) = state.get_execution_graph(&self.id).await {
                recovery::check(graph.stages())?;
                return Ok(recovery::without_lost_tasks(graph.stages(), locations));
            }
            // The scheduler reports the end shortly before it stores the graph.
            sleep(limits::GRAPH_RETRY_DELAY).await;
        }
        Err(Status::unavailable("the scheduler has no record of how the job was run"))
    }
}

async fn status(leader_term: &LeaderTerm, id: &JobId) -> Option<State> {
    let tasks = &leader_term.scheduler().state.task_manager;
    tasks.get_job_status(id).await.ok().flatten().and_then(|status| status.status)
}

fn running_graph(leader_term: &LeaderTerm, id: &JobId) -> Option<Arc<RwLock<ExecutionGraphBox>>> {
    let running = leader_term.scheduler().state.task_manager.get_running_job_cache();
    running.get(id).map(|job| job.execution_graph.clone())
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
        let leader_term = &self.slot.leader_term;
        let cleaning = clean_up(Arc::downgrade(leader_term), self.id.clone(), self.done);
        leader_term.runtime().spawn(cleaning);
    }
}

/// Removes the data of a job that is done, and cancels any other.
async fn clean_up(leader_term: Weak<LeaderTerm>, id: JobId, done: bool) {
    if !done {
        let _never_planned = timeout(limits::DATA_RETENTION, planned(&leader_term, &id)).await;
    }
    let Some(leader_term) = leader_term.upgrade() else { return };
    let scheduler = leader_term.scheduler();
    let ended = if done {
        let params = CleanJobDataParams { job_id: id.to_string(), remove_stage_ids: vec![] };
        scheduler.clean_job_data(Request::new(params)).await.map(drop)
    } else {
        let cancelled = scheduler.cancel_job(id.clone()).await;
        cancelled.map_err(|error| Status::internal(error.to_string()))
    };
    if let Err(status) = ended {
        tracing::warn!(job = %id, %status, "cannot clean up a job");
    }
}

/// Waits until a job runs or has ended. The scheduler ignores the cancellation of a job that it still plans, and runs it.
async fn planned(leader_term: &Weak<LeaderTerm>, id: &JobId) {
    while let Some(leader_term) = leader_term.upgrade() {
        let has_ended =
            matches!(status(&leader_term, id).await, Some(State::Successful(_) | State::Failed(_)));
        if has_ended || running_graph(&leader_term, id).is_some() {
            return;
        }
        drop(leader_term);
        sleep(limits::PLANNING_CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_that_failed_because_another_node_stopped_is_worth_another_try() {
        let text = "Ipc error: code: 'Internal error', message: \"I/O error: task was cancelled\"";
        assert_eq!(failure(text.to_owned()).code(), tonic::Code::Unavailable);
        assert_eq!(failure("no such column".to_owned()).code(), tonic::Code::Internal);
    }
}
