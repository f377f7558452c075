//! A nested loop join reports the rows of its left side, with or without a match, once all partitions of its right side are done.
//! Ballista runs these partitions in different tasks, each of which would report them. This gives such a join one partition.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::error::Result;
use datafusion::logical_expr::JoinType::{Full, Left, LeftAnti, LeftMark, LeftSemi};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::joins::NestedLoopJoinExec;
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::{
    ExecutionPlan, ExecutionPlanProperties, replace_children_if_necessary,
};

#[derive(Debug)]
pub(super) struct OneProbeTask;

impl PhysicalOptimizerRule for OneProbeTask {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up(correct).data()
    }

    fn name(&self) -> &'static str {
        "OneProbeTask"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn correct(node: Arc<dyn ExecutionPlan>) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    let join = node.downcast_ref::<NestedLoopJoinExec>();
    let Some(join) =
        join.filter(|it| matches!(it.join_type(), Full | Left | LeftAnti | LeftMark | LeftSemi))
    else {
        return Ok(Transformed::no(node));
    };
    let mut right = join.right().clone();
    if right.output_partitioning().partition_count() > 1 {
        right = Arc::new(CoalescePartitionsExec::new(right));
    }
    // Ballista plans each stage's distribution again. A limit requires one partition, and this one passes all rows.
    let children = vec![join.left().clone(), Arc::new(GlobalLimitExec::new(right, 0, None))];
    replace_children_if_necessary(node, children).map(Transformed::yes)
}
