//! The operator that runs one task. It is the whole plan of that task.

use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties,
    SendableRecordBatchStream,
};

use super::report::{Report, SCHEMA};
use super::task::Task;
use super::work::{Shared, Work};
use super::{map, reduce};

/// A leaf with one partition, so Ballista makes one task of it.
#[derive(Debug)]
pub(super) struct TaskExec {
    pub(super) shared: Arc<Shared>,
    pub(super) work: Work,
    properties: Arc<PlanProperties>,
}

impl TaskExec {
    pub(super) fn leaf(shared: Arc<Shared>, work: Work) -> Arc<dyn ExecutionPlan> {
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(SCHEMA.clone()),
            Partitioning::UnknownPartitioning(1),
            EmissionType::Final,
            Boundedness::Bounded,
        ));
        Arc::new(Self { shared, work, properties })
    }
}

async fn run(task: &Task, work: Work) -> Result<Report> {
    match work {
        Work::Sample(window) => map::sample(task, &window).await,
        Work::Map { split, fingerprint } => map::run(task, &split, fingerprint).await,
        Work::Reduce { part, fingerprint, input } => {
            reduce::run(task, part, fingerprint, &input).await
        }
    }
}

impl DisplayAs for TaskExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for TaskExec {
    fn name(&self) -> &'static str {
        "TaskExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    /// Dropping the stream ends the task and its programs.
    fn execute(&self, _: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let (task, work) = (Task::new(self.shared.clone(), &context)?, self.work.clone());
        let result = async move {
            tokio::select! {
                report = run(&task, work) => report?.to_batch(),
                error = task.disk_limit_exceeded() => Err(error.into()),
            }
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(SCHEMA.clone(), futures::stream::once(result))))
    }
}
