//! Keeps Ballista from repartitioning a hash join after the plan is complete.
//!
//! 1. DataFusion plans a join that collects its small side. The result has the partitions and the order of the other side, and the
//!    operators above rely on both.
//! 2. Ballista cannot broadcast that side, for example in a left join. It partitions both sides by hash, and changes nothing above.
//! 3. A sort that expects one partition reads only the first, so rows are lost.
//!
//! Such a query is planned again, with joins that are partitioned from the start.

use std::sync::Arc;

use async_trait::async_trait;
use ballista_core::JobId;
use ballista_scheduler::planner::{DefaultDistributedPlanner, DistributedPlanner};
use datafusion::catalog::Session;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TreeNode;
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::execution::context::QueryPlanner;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_planner::{DefaultPhysicalPlanner, PhysicalPlanner};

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
        if !plan.exists(|node| Ok(would_be_repartitioned(node, session.config_options())))? {
            return Ok(plan);
        }
        let state = session.as_any().downcast_ref::<SessionState>();
        let mut state = state.expect("only a `SessionState` has this planner").clone();
        let optimizer = &mut state.config_mut().options_mut().optimizer;
        optimizer.hash_join_single_partition_threshold = 0;
        optimizer.hash_join_single_partition_threshold_rows = 0;
        planner.create_physical_plan(logical, &state).await
    }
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
    let job = JobId::new("trial");
    let planned = DefaultDistributedPlanner::new().plan_query_stages(&job, node.clone(), options);
    // The scheduler reports such an error when it divides the whole plan.
    let Ok(stages) = planned else { return false };
    let last_stage = stages.last().expect("every plan has a stage");
    !last_stage.children().into_iter().all(collects_left_side)
}
