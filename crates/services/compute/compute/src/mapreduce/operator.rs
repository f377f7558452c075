//! The operator that runs the tasks of a stage, one for each partition of its input.

use std::fmt;
use std::sync::Arc;

use datafusion::common::internal_datafusion_err;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchReceiverStream;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, Partitioning,
    PlanProperties, SendableRecordBatchStream,
};
use serde::{Deserialize, Serialize};

use super::rows::ROWS;
use super::task::{Shared, Task};
use super::{map, reduce, shuffle};

/// What a task does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    Sample,
    Map,
    Reduce,
}

#[derive(Debug)]
pub(super) struct TaskExec {
    pub(super) stage: Stage,
    pub(super) shared: Arc<Shared>,
    input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
}

impl TaskExec {
    pub(super) fn above(
        input: Arc<dyn ExecutionPlan>,
        stage: Stage,
        shared: Arc<Shared>,
    ) -> Arc<dyn ExecutionPlan> {
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(ROWS.clone()),
            Partitioning::UnknownPartitioning(input.output_partitioning().partition_count()),
            EmissionType::Incremental,
            Boundedness::Bounded,
        ));
        Arc::new(Self { stage, shared, input, properties })
    }
}

/// Returns the only element of `inputs`, and fails if there is not exactly one.
pub(super) fn only_input(inputs: &[Arc<dyn ExecutionPlan>]) -> Result<Arc<dyn ExecutionPlan>> {
    match inputs {
        [input] => Ok(input.clone()),
        _ => Err(internal_datafusion_err!("TaskExec has exactly one input")),
    }
}

impl DisplayAs for TaskExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TaskExec: {:?}", self.stage)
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
        vec![&self.input]
    }

    /// A partition is a split or a part; the engine must not repartition them.
    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(Self::above(only_input(&children)?, self.stage, self.shared.clone()))
    }

    /// Dropping the stream ends the task and its programs.
    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let rows = shuffle::read(&self.input, partition, &context)?;
        let mut output = RecordBatchReceiverStream::builder(ROWS.clone(), 1);
        let task = Task::new(self.shared.clone(), &context, output.tx())?;
        match self.stage {
            Stage::Sample => output.spawn(map::sample(task, rows)),
            Stage::Map => output.spawn(map::run(task, rows)),
            Stage::Reduce => output.spawn(reduce::run(task, rows)),
        }
        Ok(output.build())
    }
}
