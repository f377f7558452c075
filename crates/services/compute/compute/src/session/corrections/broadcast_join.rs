//! Keeps Ballista from repartitioning a hash join after the plan is complete.
//!
//! 1. DataFusion plans a join that collects its small side. The result has the partitions and the order of the other side, and the
//!    operators above rely on both.
//! 2. Ballista cannot broadcast that side, for example in a left join. It partitions both sides by hash, and changes nothing above.
//! 3. A sort that expects one partition reads only the first, so rows are lost.
//!
//! Such a query is planned again, with joins that are partitioned from the start. A plan in whose stages an operator still gets more
//! partitions than it reads is refused.

use std::sync::Arc;

use async_trait::async_trait;
use ballista_core::JobId;
use ballista_scheduler::planner::{DefaultDistributedPlanner, DistributedPlanner};
use datafusion::catalog::Session;
use datafusion::common::config::ConfigOptions;
use datafusion::common::plan_err;
use datafusion::common::tree_node::TreeNode;
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::execution::context::QueryPlanner;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::{Distribution, ExecutionPlan, ExecutionPlanProperties};
use datafusion::physical_planner::{DefaultPhysicalPlanner, PhysicalPlanner};

use super::colocation;

/// Creates plans that stay correct when Ballista divides them into stages.
#[derive(Debug)]
pub(super) struct PlannerForStages;

#[async_trait]
impl QueryPlanner for PlannerForStages {
    async fn create_physical_plan(
        &self,
        logical: &LogicalPlan,
        session: &dyn Session,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let planner = DefaultPhysicalPlanner::default();
        let plan = planner.create_physical_plan(logical, session).await?;
        let options = session.config_options();
        let changes_join = plan.exists(|node| Ok(would_be_repartitioned(node, options)))?;
        let divided = stages(&plan, options);
        if !changes_join && !loses_partitions(&divided)? {
            return colocation::ensure(plan, &divided, options);
        }
        let state = session.as_any().downcast_ref::<SessionState>();
        let mut state = state.expect("only a `SessionState` has this planner").clone();
        let optimizer = &mut state.config_mut().options_mut().optimizer;
        optimizer.hash_join_single_partition_threshold = 0;
        optimizer.hash_join_single_partition_threshold_rows = 0;
        let plan = planner.create_physical_plan(logical, &state).await?;
        let divided = stages(&plan, state.config_options());
        if loses_partitions(&divided)? {
            return plan_err!(
                "this query would lose rows in stages: run it after `SET datafusion.execution.target_partitions = 1`"
            );
        }
        colocation::ensure(plan, &divided, options)
    }
}

/// Whether an operator that requires one partition has an input with several.
fn ignores_partitions(node: &Arc<dyn ExecutionPlan>) -> bool {
    let required = node.input_distribution_requirements().into_per_child();
    required.iter().zip(node.children()).any(|(distribution, input)| {
        matches!(distribution, Distribution::SinglePartition)
            && input.output_partitioning().partition_count() > 1
    })
}

fn loses_partitions(stages: &[Arc<dyn ExecutionPlan>]) -> Result<bool> {
    for stage in stages {
        if stage.exists(|node| Ok(ignores_partitions(node)))? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// None if Ballista cannot divide the plan. The scheduler reports that when it gets the job.
fn stages(plan: &Arc<dyn ExecutionPlan>, options: &ConfigOptions) -> Vec<Arc<dyn ExecutionPlan>> {
    let job = JobId::new("trial");
    let planned = DefaultDistributedPlanner::new().plan_query_stages(&job, plan.clone(), options);
    planned.into_iter().flatten().map(|stage| stage as Arc<dyn ExecutionPlan>).collect()
}

fn collects_left_side(node: &Arc<dyn ExecutionPlan>) -> bool {
    let join = node.downcast_ref::<HashJoinExec>();
    join.is_some_and(|join| *join.partition_mode() == PartitionMode::CollectLeft)
}

/// Asks Ballista's own planner, because its decision depends on the join's type and on estimated sizes.
fn would_be_repartitioned(node: &Arc<dyn ExecutionPlan>, options: &ConfigOptions) -> bool {
    if !collects_left_side(node) {
        return false;
    }
    let last_stage = stages(node, options).pop();
    last_stage.is_some_and(|stage| !stage.children().into_iter().all(collects_left_side))
}
