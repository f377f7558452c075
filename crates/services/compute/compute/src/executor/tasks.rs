//! Tracks the tasks of this node's executor, and has their ends reported at once.
//!
//! Ballista's poll loop reports the end of a task with its next poll, and polls when it is
//! notified or after a second. The report becomes available shortly after the task's work
//! has ended, which the engine cannot observe. [`Tasks`] therefore notifies the loop every
//! [`limits::REPORT_INTERVAL`] from the end of the work until a poll has carried the report.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use ballista_core::JobId;
use ballista_core::serde::protobuf::TaskColumnStats;
use ballista_core::serde::protobuf::{
    RuntimeStatsReport, ShuffleWritePartition, TaskStatus, WindowStateReport,
};
use ballista_core::serde::scheduler::TaskKey;
use ballista_executor::execution_engine::{
    DefaultExecutionEngine, ExecutionEngine, QueryStageExecutor,
};
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::metrics::MetricsSet;
use datafusion::prelude::SessionConfig;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;

use super::guard::{Permit, guard};
use super::resources::Resources;
use crate::limits;

/// Ballista's name of a task: job, stage and task.
type Name = (String, usize, usize);

/// The tasks of one executor.
pub(crate) struct Tasks {
    runtime: Handle,
    poll_now: Arc<Notify>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    running: BTreeSet<Name>,
    unreported: BTreeSet<Name>,
}

impl Tasks {
    /// The poll loop waits for `poll_now`, which is notified from `runtime`.
    pub(crate) fn new(runtime: Handle, poll_now: Arc<Notify>) -> Arc<Self> {
        Arc::new(Self { runtime, poll_now, state: Mutex::default() })
    }

    /// Returns the tasks whose work has begun and not ended.
    pub(crate) fn running(&self) -> Vec<TaskKey> {
        let state = self.lock();
        let keys = state.running.iter().map(|(job, stage_id, task_id)| TaskKey {
            job_id: JobId::from(job.clone()),
            stage_id: *stage_id,
            task_id: *task_id,
        });
        keys.collect()
    }

    /// Records that a poll has carried the ends of these tasks to the scheduler.
    pub(crate) fn reported(&self, ends: &[TaskStatus]) {
        let mut state = self.lock();
        for end in ends {
            let name = (end.job_id.clone(), end.stage_id as usize, end.task_id as usize);
            state.unreported.remove(&name);
        }
    }

    fn begun(self: &Arc<Self>, name: Name) -> Work {
        self.lock().running.insert(name.clone());
        Work { tasks: self.clone(), name }
    }

    fn ended(self: &Arc<Self>, name: &Name) {
        let mut state = self.lock();
        state.running.remove(name);
        let first = state.unreported.is_empty();
        state.unreported.insert(name.clone());
        drop(state);
        if first {
            self.runtime.spawn(self.clone().nudge());
        }
    }

    async fn nudge(self: Arc<Self>) {
        for _ in 0..limits::REPORT_ATTEMPTS_MAX {
            self.poll_now.notify_one();
            tokio::time::sleep(limits::REPORT_INTERVAL).await;
            if self.lock().unreported.is_empty() {
                return;
            }
        }
        self.lock().unreported.clear();
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// Represents the work of a task. Dropping it records the end, whatever the reason.
struct Work {
    tasks: Arc<Tasks>,
    name: Name,
}

impl Drop for Work {
    fn drop(&mut self) {
        self.tasks.ended(&self.name);
    }
}

/// Ballista's execution engine, which also records its tasks in [`Tasks`], and holds them to the limits.
pub(crate) struct Watched {
    inner: DefaultExecutionEngine,
    tasks: Arc<Tasks>,
    resources: Arc<Resources>,
}

impl Watched {
    pub(crate) fn new(
        inner: DefaultExecutionEngine,
        tasks: Arc<Tasks>,
        resources: Arc<Resources>,
    ) -> Self {
        Self { inner, tasks, resources }
    }
}

impl ExecutionEngine for Watched {
    fn create_query_stage_exec(
        &self,
        job_id: JobId,
        stage_id: usize,
        task_id: usize,
        output_partitions: Vec<usize>,
        plan: Arc<dyn ExecutionPlan>,
        work_dir: &str,
        config: &SessionConfig,
    ) -> Result<Arc<dyn QueryStageExecutor>> {
        let name = (job_id.as_str().to_owned(), stage_id, task_id);
        let (plan, permit) = guard(crate::tables::adapt_readers(plan)?)?;
        let inner = self.inner.create_query_stage_exec(
            job_id,
            stage_id,
            task_id,
            output_partitions,
            plan,
            work_dir,
            config,
        )?;
        let (tasks, resources) = (self.tasks.clone(), self.resources.clone());
        Ok(Arc::new(WatchedStage { inner, name, permit, tasks, resources }))
    }
}

struct WatchedStage {
    inner: Arc<dyn QueryStageExecutor>,
    name: Name,
    permit: Permit,
    tasks: Arc<Tasks>,
    resources: Arc<Resources>,
}

impl fmt::Debug for WatchedStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.inner, f)
    }
}

impl fmt::Display for WatchedStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.inner, f)
    }
}

#[tonic::async_trait]
impl QueryStageExecutor for WatchedStage {
    async fn execute_query_stage(
        &self,
        task_id: usize,
        context: Arc<TaskContext>,
    ) -> Result<Vec<ShuffleWritePartition>> {
        let _work = self.tasks.begun(self.name.clone());
        // Ballista cancels a task by dropping this future, which drops the permit.
        let _permit = self.permit.take();
        tokio::select! {
            ended = self.inner.execute_query_stage(task_id, context) => ended.map_err(|it| self.resources.explain(it)),
            error = self.resources.exceeded_by(&self.name.0) => Err(error.into()),
        }
    }

    fn collect_plan_metrics(&self) -> Vec<MetricsSet> {
        self.inner.collect_plan_metrics()
    }

    fn collect_runtime_stats_reports(&self) -> Vec<RuntimeStatsReport> {
        self.inner.collect_runtime_stats_reports()
    }

    fn collect_window_state_reports(&self) -> Result<Vec<WindowStateReport>> {
        self.inner.collect_window_state_reports()
    }

    fn collect_column_stats(&self) -> Vec<TaskColumnStats> {
        self.inner.collect_column_stats()
    }
}
