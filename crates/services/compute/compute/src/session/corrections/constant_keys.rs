//! DataFusion does not sort the input of a window by keys that it knows to be constant, or equal to other columns. That knowledge ends
//! with the stage, and the window then refuses its input. This sorts by those keys too, which changes no order.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::error::Result;
use datafusion::physical_expr::{LexOrdering, PhysicalSortExpr};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};

#[derive(Debug)]
pub(super) struct SortByConstantKeys;

impl PhysicalOptimizerRule for SortByConstantKeys {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let corrected = plan.transform_up(|node| match sorted_input(&*node) {
            Some(input) => node.map_children(|_| Ok(Transformed::yes(input.clone()))),
            None => Ok(Transformed::no(node)),
        });
        corrected.data()
    }

    fn name(&self) -> &'static str {
        "sort_by_constant_keys"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Whether rows are sorted only because one sorted partition was divided. The stage that reads them does not know that.
fn has_order_of_earlier_stage(rows: &Arc<dyn ExecutionPlan>) -> bool {
    if rows.is::<SortExec>() || rows.output_ordering().is_none() {
        return false;
    }
    rows.is::<RepartitionExec>() || rows.children().into_iter().any(has_order_of_earlier_stage)
}

fn sorted_input(node: &dyn ExecutionPlan) -> Option<Arc<dyn ExecutionPlan>> {
    let bounded =
        node.downcast_ref::<BoundedWindowAggExec>().map(|it| (it.window_expr(), it.input()));
    let (calls, input) = bounded.or_else(|| {
        node.downcast_ref::<WindowAggExec>().map(|it| (it.window_expr(), it.input()))
    })?;
    let (keys, known) = (calls.first()?.partition_by(), input.equivalence_properties());
    let (sorted, is_constant) =
        (Vec::from_iter(input.output_ordering().into_iter().flatten()), |key: &_| {
            known.is_expr_constant(key).is_some()
        });
    let has_all_keys = keys.iter().all(|key| sorted.iter().any(|by| by.expr.eq(key)));
    if has_all_keys && !has_order_of_earlier_stage(input) {
        return None;
    }
    let mut order = Vec::from_iter(
        keys.iter().filter(|it| is_constant(it)).cloned().map(PhysicalSortExpr::new_default),
    );
    for by in &sorted {
        let equal = keys.iter().filter(|key| known.eq_group().exprs_equal(key, &by.expr));
        order.extend(equal.map(|key| PhysicalSortExpr::new(key.clone(), by.options)));
    }
    // A key that only follows from the order cannot be moved to its front.
    let order = LexOrdering::new(order.into_iter().chain(sorted.into_iter().cloned()))
        .filter(|it| known.ordering_satisfy(it.clone()).unwrap_or(false))?;
    Some(Arc::new(SortExec::new(order, input.clone()).with_preserve_partitioning(true)))
}
