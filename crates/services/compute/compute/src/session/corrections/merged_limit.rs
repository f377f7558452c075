//! DataFusion gives the `LIMIT` of a subquery to the operator that merges its partitions. Ballista plans the distribution of a stage
//! again if its rows are repartitioned, and can then remove that operator with its limit.
//!
//! This gives such a limit to an operator that is never removed: a sort, or a limit.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;

type Plan = Arc<dyn ExecutionPlan>;

#[derive(Debug)]
pub(super) struct KeepMergedLimits;

impl PhysicalOptimizerRule for KeepMergedLimits {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let corrected = plan.transform_down(|node| {
            if !node.is::<RepartitionExec>() {
                return Ok(Transformed::no(node));
            }
            let corrected = node.transform_up(|operator| Ok(with_own_limit(operator)))?;
            Ok(Transformed::new(corrected.data, corrected.transformed, TreeNodeRecursion::Jump))
        });
        corrected.data()
    }

    fn name(&self) -> &'static str {
        "keep_merged_limits"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn with_own_limit(node: Plan) -> Transformed<Plan> {
    let Some(rows) = node.fetch() else { return Transformed::no(node) };
    if let Some(merge) = node.downcast_ref::<SortPreservingMergeExec>() {
        let merged = Arc::new(CoalescePartitionsExec::new(merge.input().clone()));
        let sorted = SortExec::new(merge.expr().clone(), merged).with_fetch(Some(rows));
        return Transformed::yes(Arc::new(sorted));
    }
    if node.is::<CoalescePartitionsExec>() {
        return Transformed::yes(Arc::new(GlobalLimitExec::new(node, 0, Some(rows))));
    }
    Transformed::no(node)
}
