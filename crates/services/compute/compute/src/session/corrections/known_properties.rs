//! DataFusion skips a sort, or groups rows as they come, if it knows their order or that a key is constant. Some operators pass on
//! knowledge that no longer holds:
//!
//! - An outer join and a grouping set add NULLs to a column that was constant or sorted.
//! - A join appends the order of one side to that of the other, although rows of the first can tie.
//! - A join has the order of its probe side only until Ballista swaps its sides.
//! - A window sorts by only one of two equal keys, and later cannot prove that they are equal.
//!
//! This keeps the knowledge from reaching them. The barrier is a union with no rows, because every node can decode that operator.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::error::Result;
use datafusion::logical_expr::JoinType;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec, SortMergeJoinExec};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{
    ExecutionPlan, ExecutionPlanProperties, replace_children_if_necessary,
};

use super::pushdown::is_window;

type Plan = Arc<dyn ExecutionPlan>;

/// Must be the first physical rule.
#[derive(Debug)]
pub(super) struct ForgetProperties;

impl PhysicalOptimizerRule for ForgetProperties {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        plan.transform_up(correct).data()
    }

    fn name(&self) -> &'static str {
        "forget_properties"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Wraps DataFusion's rule that adds and moves sorts. That fails at some sorts whose keys are all constant, because they have no order.
#[derive(Debug)]
pub(super) struct SortConstants(pub(super) Arc<dyn PhysicalOptimizerRule + Send + Sync>);

impl PhysicalOptimizerRule for SortConstants {
    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        match self.0.optimize(plan.clone(), options) {
            Err(error) if error.to_string().contains("SortExec should have output ordering") => {
                self.0.optimize(plan.transform_up(hide_constants).data()?, options)
            }
            sorted => sorted,
        }
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }
}

fn hide_constants(node: Plan) -> Result<Transformed<Plan>> {
    if !node.is::<FilterExec>() && !node.is::<ProjectionExec>() || !has_computed_values(&node) {
        return Ok(Transformed::no(node));
    }
    behind_barrier(&node).map(Transformed::yes)
}

fn correct(node: Plan) -> Result<Transformed<Plan>> {
    let adds_nulls: &[bool] = match join_type(&node) {
        Some(JoinType::Left) => &[false, true],
        Some(JoinType::Right) => &[true, false],
        Some(JoinType::Full) => &[true, true],
        Some(_) => &[false, false],
        None if has_grouping_sets(&node) => &[true],
        None if has_equal_partition_keys(&node) => {
            return node.map_children(|input| behind_barrier(&input).map(Transformed::yes));
        }
        None => return Ok(Transformed::no(node)),
    };
    let mut inputs = Vec::new();
    for (input, adds_nulls) in node.children().into_iter().zip(adds_nulls) {
        let misleads = may_be_sorted(input) || *adds_nulls && has_computed_values(input);
        inputs.push(if misleads { behind_barrier(input)? } else { input.clone() });
    }
    replace_children_if_necessary(node, inputs).map(Transformed::yes)
}

fn join_type(node: &Plan) -> Option<JoinType> {
    let hash = node.downcast_ref::<HashJoinExec>().map(|join| *join.join_type());
    let merge = node.downcast_ref::<SortMergeJoinExec>().map(SortMergeJoinExec::join_type);
    let nested = node.downcast_ref::<NestedLoopJoinExec>().map(|join| *join.join_type());
    hash.or(merge).or(nested)
}

fn has_grouping_sets(node: &Plan) -> bool {
    let aggregate = node.downcast_ref::<AggregateExec>();
    aggregate.is_some_and(|aggregate| aggregate.group_expr().has_grouping_set())
}

fn has_equal_partition_keys(node: &Plan) -> bool {
    let bounded = node.downcast_ref::<BoundedWindowAggExec>().map(|window| window.window_expr());
    let calls = bounded.or(node.downcast_ref::<WindowAggExec>().map(|window| window.window_expr()));
    let Some([call, ..]) = calls else { return false };
    let classes = node.children()[0].equivalence_properties().eq_group();
    let keys = call.partition_by();
    let mut pairs =
        (0..keys.len()).flat_map(|later| (0..later).map(move |earlier| (earlier, later)));
    pairs.any(|(earlier, later)| classes.exprs_equal(&keys[earlier], &keys[later]))
}

/// Whether rows have an order, or get one when a later rule sorts the input of a window.
fn may_be_sorted(rows: &Plan) -> bool {
    if rows.output_ordering().is_some() || is_window(rows) {
        return true;
    }
    matches!(rows.children()[..], [input] if may_be_sorted(input))
}

/// Whether a column is known to equal a constant or an expression. Two equal columns stay equal if both become NULL.
fn has_computed_values(rows: &Plan) -> bool {
    let known = rows.equivalence_properties();
    let mut equal_values = known.eq_group().iter().flat_map(|class| class.iter());
    !known.constants().is_empty() || equal_values.any(|value| !value.is::<Column>())
}

fn behind_barrier(rows: &Plan) -> Result<Plan> {
    UnionExec::try_new(vec![rows.clone(), Arc::new(EmptyExec::new(rows.schema()))])
}
