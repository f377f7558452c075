//! Confines four of DataFusion's physical rules to the parts of a plan in which they are right.
//!
//! It moves a filter down by the names of its columns, so above a join it can take `b.id` for `a.id`. The logical plan has already
//! moved conditions through the joins. And it moves a projection below a filter, so that `a / b` fails despite `WHERE b <> 0`.
//! The rule that ends a `DISTINCT` at its `LIMIT` fails if a window has sorted the rows. The one that answers aggregates from statistics
//! gives an aggregate with `FILTER` the answer of an aggregate below it.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{CastExpr, Column};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::{ProjectionExec, remove_unnecessary_projections};
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};

use crate::limits::PUSHED_PARTS_MAX;

type Plan = Arc<dyn ExecutionPlan>;

pub(super) fn confine(optimizer: &mut PhysicalOptimizer) {
    for slot in &mut optimizer.rules {
        let rule = slot.clone();
        if rule.name().starts_with("FilterPushdown") {
            *slot = Arc::new(Confined {
                rule,
                avoids: |operator| is_ambiguous(operator) || multiplies_expressions(operator),
                above: |it| Ok(Transformed::no(it)),
            });
        } else if rule.name() == "ProjectionPushdown" {
            *slot = Arc::new(Confined {
                rule,
                avoids: |operator| {
                    computes_above_filter(operator) || multiplies_expressions(operator)
                },
                above: remove_unnecessary_projections,
            });
        } else if rule.name() == "aggregate_statistics" {
            *slot = Arc::new(Confined {
                rule,
                avoids: is_filtered_aggregate,
                above: |operator| Ok(Transformed::no(operator)),
            });
        } else if rule.name() == "LimitedDistinctAggregation" {
            *slot = Arc::new(Confined {
                rule,
                avoids: is_window,
                above: |operator| Ok(Transformed::no(operator)),
            });
        }
    }
}

#[derive(Debug)]
struct Confined {
    rule: Arc<dyn PhysicalOptimizerRule + Send + Sync>,
    avoids: fn(&Plan) -> bool,
    /// Stands in for the rule at each operator above an avoided one.
    above: fn(Plan) -> Result<Transformed<Plan>>,
}

impl PhysicalOptimizerRule for Confined {
    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        let optimized = plan.transform_down(|node| {
            if (self.avoids)(&node) {
                Ok(Transformed::no(node))
            } else if node.exists(|it| Ok((self.avoids)(it)))? {
                (self.above)(node)
            } else {
                Ok(Transformed::new(
                    self.rule.optimize(node, options)?,
                    true,
                    TreeNodeRecursion::Jump,
                ))
            }
        });
        optimized.data()
    }

    fn name(&self) -> &str {
        self.rule.name()
    }

    fn schema_check(&self) -> bool {
        self.rule.schema_check()
    }
}

pub(super) fn is_window(node: &Plan) -> bool {
    node.is::<WindowAggExec>() || node.is::<BoundedWindowAggExec>()
}

fn is_ambiguous(node: &Plan) -> bool {
    let (schema, mut names) = (node.schema(), HashSet::new());
    node.children().len() > 1 || !schema.fields().iter().all(|it| names.insert(it.name()))
}

/// Whether an expression that moves down from here could grow too much: each projection puts its expressions in place of columns.
fn multiplies_expressions(mut node: &Plan) -> bool {
    let mut growth = growth_at(node);
    while (2..=PUSHED_PARTS_MAX).contains(&growth)
        && let Some(input) = node.children().first()
    {
        node = input;
        growth = growth.saturating_mul(growth_at(node));
    }
    growth > PUSHED_PARTS_MAX
}

/// The most columns and casts in one expression of a projection. DataFusion walks the operand of a cast twice.
fn growth_at(node: &Plan) -> usize {
    fn count(value: &Arc<dyn PhysicalExpr>) -> usize {
        let own = usize::from(value.is::<Column>() || value.is::<CastExpr>());
        own + value.children().into_iter().map(count).sum::<usize>()
    }
    let columns = node.downcast_ref::<ProjectionExec>().map_or(&[][..], ProjectionExec::expr);
    columns.iter().map(|column| count(&column.expr)).fold(1, usize::max)
}

/// Adjacent projections are merged, and move as one.
fn computes_above_filter(node: &Plan) -> bool {
    node.downcast_ref::<ProjectionExec>().is_some_and(|it| {
        if it.expr().iter().all(|it| it.expr.is::<Column>()) {
            computes_above_filter(it.input())
        } else {
            reaches_filter(node)
        }
    })
}

/// A projection that computes does not move through a join.
fn reaches_filter(node: &Plan) -> bool {
    let inputs = node.children();
    node.is::<FilterExec>()
        || (inputs.len() == 1 || node.is::<UnionExec>()) && inputs.into_iter().any(reaches_filter)
}

fn is_filtered_aggregate(node: &Plan) -> bool {
    let aggregate = node.downcast_ref::<AggregateExec>();
    aggregate.is_some_and(|aggregate| aggregate.filter_expr().iter().any(Option::is_some))
}
