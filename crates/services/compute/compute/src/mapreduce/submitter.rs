//! Has the scheduler run single tasks.
//!
//! Each task is a job of its own for Ballista, which places it on an executor and retries it if its program fails. So the
//! leader learns of each result at once, and a failed task cancels no other.

use std::sync::Arc;

use ballista_scheduler::scheduler_server::event::SubmitPlan;
use datafusion::common::runtime::SpawnedTask;
use datafusion::prelude::SessionContext;
use futures::TryStreamExt;
use tonic::Status;

use super::limits::{SUBMITTED_TASKS_MIN, SUBMITTED_TASKS_PER_CORE};
use super::operator::TaskExec;
use super::report::Report;
use super::work::{Shared, Work};
use crate::error::Error;
use crate::scheduler::job::{JobSlot, SubmittedJob};
use crate::scheduler::results;
use crate::scope::Scope;

/// Submits the tasks of one attempt of a job. Together they count as one running job.
pub(super) struct Submitter<'a> {
    pub(super) scope: &'a Scope,
    session: SessionContext,
    slot: JobSlot,
}

impl<'a> Submitter<'a> {
    pub(super) async fn new(scope: &'a Scope) -> Result<Self, Status> {
        let slot = JobSlot::take(scope.leader_term.clone())?;
        Ok(Self { scope, session: scope.session(&[]).await?, slot })
    }

    /// Returns the name of this attempt in reports of progress.
    pub(super) fn job_name(&self) -> String {
        let Scope { leader_term, job, .. } = self.scope;
        format!("{}-{}-{}", leader_term.name(), job.id, job.attempt)
    }

    /// Returns how many tasks should be submitted at a time.
    pub(super) async fn window(&self) -> usize {
        (SUBMITTED_TASKS_PER_CORE * self.scope.leader_term.cores().await).max(SUBMITTED_TASKS_MIN)
    }

    /// Runs a task to its end. Dropping the future cancels the task.
    ///
    /// # Errors
    ///
    /// `Unavailable` if the task, its input or its report was lost with a node. Any other error is final.
    pub(super) async fn run(&self, shared: Arc<Shared>, work: Work) -> Result<Report, Status> {
        let (slot, session) = (self.slot.clone(), self.session.clone());
        let plan = SubmitPlan::Physical(TaskExec::leaf(shared, work));
        // Following a job takes locks of the scheduler. It must go on while the caller waits for something else.
        let following = SpawnedTask::spawn(follow(self.scope.clone(), slot, session, plan));
        following.join_unwind().await.map_err(|_| Status::unavailable("this node is stopping"))?
    }
}

async fn follow(
    scope: Scope,
    slot: JobSlot,
    session: SessionContext,
    plan: SubmitPlan,
) -> Result<Report, Status> {
    let mut job = SubmittedJob::submit_in(slot, "mapreduce", session, plan).await?;
    let location = job.finish(&()).await?.pop().ok_or_else(|| lost("it has no result"))?;
    let mut batches = results::fetch(&scope.leader_term, &scope.connections, location).await?;
    let batch = batches.try_next().await.map_err(lost)?;
    let report = batch.as_ref().and_then(Report::of_batch);
    Ok(report.ok_or_else(|| lost("it is incomplete"))?)
}

fn lost(cause: impl std::fmt::Display) -> Error {
    Error::unavailable(format!("the report of a task was lost with its node: {cause}"))
}
