//! Ends the planning of a request that was cancelled, or that takes too long.
//!
//! DataFusion plans without a pause, and nothing can stop a thread from outside. So the planner calls [`checkpoint`] for each
//! table, each corrected expression and each step of an optimizer. `complexity.rs` bounds the work between two of these.

use std::sync::Arc;
use std::time::Instant;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use datafusion::physical_optimizer::{PhysicalOptimizerContext, PhysicalOptimizerRule};
use datafusion::physical_plan::ExecutionPlan;
use tokio_util::sync::CancellationToken;

use super::complexity::too_complex;
use crate::error::Error;
use crate::limits::PLANNING_TIME_MAX;

tokio::task_local! {
    /// Cancelled when the caller stops waiting for this task's request.
    pub(crate) static REQUEST: CancellationToken;
    /// When the planning that this thread does now has used up its time.
    pub(crate) static DEADLINE: Instant;
}

/// Fails if the planning must end. Outside of planning, as on an executor, it does nothing.
pub(crate) fn checkpoint() -> Result<(), Error> {
    if REQUEST.try_with(CancellationToken::is_cancelled).unwrap_or(false) {
        return Err(Error::failed("the statement was cancelled"));
    }
    if DEADLINE.try_with(|deadline| Instant::now() > *deadline).unwrap_or(false) {
        let seconds = PLANNING_TIME_MAX.as_secs();
        return Err(too_complex(
            format!("planning it takes more than {seconds} seconds"),
            "store a part of it with COPY, and query that",
        ));
    }
    Ok(())
}

/// A rule of an optimizer, with a checkpoint before each use.
#[derive(Debug)]
pub(super) struct Interruptible<Rule: ?Sized>(pub(super) Arc<Rule>);

impl OptimizerRule for Interruptible<dyn OptimizerRule + Send + Sync> {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.0.apply_order()
    }

    fn rewrite(
        &self,
        node: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        checkpoint()?;
        self.0.rewrite(node, config)
    }
}

impl PhysicalOptimizerRule for Interruptible<dyn PhysicalOptimizerRule + Send + Sync> {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        checkpoint()?;
        self.0.optimize(plan, config)
    }

    fn optimize_with_context(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        context: &dyn PhysicalOptimizerContext,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        checkpoint()?;
        self.0.optimize_with_context(plan, context)
    }
}
