//! Stops a task's operators when the task is cancelled.
//!
//! Ballista cancels a task by dropping the future that waits for it. The work itself runs in
//! separate tokio tasks that nothing aborts (`drive_shuffle_writer_stage` in its executor, and its
//! shuffle writers), so a cancelled query, or the programs of a cancelled MapReduce job, would run
//! on without limit. An operator below the shuffle writer therefore watches for the cancellation.
//! It then drops its input, with everything that runs there, and returns an error to the writer.

use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, SendableRecordBatchStream,
    replace_children_if_necessary,
};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::compact::compacted;

/// Keeps a task's operators running. Dropping it stops them.
#[derive(Debug)]
pub(crate) struct Permit(Mutex<Option<watch::Sender<()>>>);

impl Permit {
    /// Returns the sender whose drop cancels the task. Only the first call returns it.
    pub(crate) fn take(&self) -> Option<watch::Sender<()>> {
        self.0.lock().take()
    }
}

/// Inserts a `GuardExec` between the shuffle writer, which is the root of the plan, and its input.
///
/// # Errors
///
/// If an operator rejects its new input.
pub(crate) fn guard(plan: Arc<dyn ExecutionPlan>) -> Result<(Arc<dyn ExecutionPlan>, Permit)> {
    let (permit, permitted) = watch::channel(());
    let guarded = plan
        .children()
        .into_iter()
        .map(|input| {
            let (input, permitted) = (Arc::clone(input), permitted.clone());
            Arc::new(GuardExec { input, permitted }) as Arc<dyn ExecutionPlan>
        })
        .collect();
    Ok((replace_children_if_necessary(plan, guarded)?, Permit(Mutex::new(Some(permit)))))
}

/// Passes its input through until the task is cancelled. Code that searches the plan for an
/// operator sees the input in its place.
#[derive(Debug)]
struct GuardExec {
    input: Arc<dyn ExecutionPlan>,
    permitted: watch::Receiver<()>,
}

impl DisplayAs for GuardExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "GuardExec")
    }
}

impl ExecutionPlan for GuardExec {
    fn name(&self) -> &'static str {
        "GuardExec"
    }

    fn downcast_delegate(&self) -> Option<&dyn ExecutionPlan> {
        Some(self.input.as_ref())
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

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
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let input = children.pop().filter(|_| children.is_empty());
        let input = input.ok_or_else(|| {
            DataFusionError::Internal("GuardExec has exactly one input".to_owned())
        })?;
        Ok(Arc::new(Self { input, permitted: self.permitted.clone() }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let input = self.input.execute(partition, context)?;
        let guarded = stream::unfold((Some(input), self.permitted.clone()), next);
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), guarded)))
    }
}

type Guarded = (Option<SendableRecordBatchStream>, watch::Receiver<()>);
type Batch = Result<datafusion::arrow::record_batch::RecordBatch>;

async fn next((input, mut permitted): Guarded) -> Option<(Batch, Guarded)> {
    let mut input = input?;
    tokio::select! {
        biased;
        // Nothing is ever sent: this returns when the permit is dropped.
        _ = permitted.changed() => {
            drop(input);
            let cancelled = DataFusionError::Execution("the task was cancelled".to_owned());
            Some((Err(cancelled), (None, permitted)))
        }
        batch = input.next() => batch.map(|batch| (batch.and_then(compacted), (Some(input), permitted))),
    }
}
