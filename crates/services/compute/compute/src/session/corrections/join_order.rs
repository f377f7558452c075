//! DataFusion sorts the probe side of a hash join in place of its result, because the join keeps that order. Ballista swaps the sides
//! once it knows their sizes, and the order is lost.
//!
//! This plans such a query again, with a barrier above each join. The barrier is a filter that passes all rows: no sort moves below a
//! filter, also when Ballista plans a stage again.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::error::Result;
use datafusion::physical_expr::expressions::lit;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};

type Plan = Arc<dyn ExecutionPlan>;

/// Takes the place of DataFusion's rule that adds and moves sorts.
#[derive(Debug)]
pub(super) struct SortAboveJoins(pub(super) Arc<dyn PhysicalOptimizerRule + Send + Sync>);

impl PhysicalOptimizerRule for SortAboveJoins {
    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        let sorted = self.0.optimize(plan.clone(), options)?;
        if !sorted.exists(|node| Ok(may_be_swapped(node) && node.output_ordering().is_some()))? {
            return Ok(sorted);
        }
        self.0.optimize(plan.transform_up(with_barrier).data()?, options)
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }
}

fn may_be_swapped(node: &Plan) -> bool {
    node.is::<HashJoinExec>() || node.is::<NestedLoopJoinExec>()
}

fn with_barrier(node: Plan) -> Result<Transformed<Plan>> {
    if !may_be_swapped(&node) {
        return Ok(Transformed::no(node));
    }
    let all_rows = FilterExec::try_new(lit(true), node)?.with_default_selectivity(100)?;
    Ok(Transformed::yes(Arc::new(all_rows)))
}
