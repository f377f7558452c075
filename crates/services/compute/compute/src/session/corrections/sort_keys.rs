//! DataFusion does not recognize its own sort by a key such as `abs(x) > 3` or `random()`, because it fails to estimate the key's range, and
//! refuses the plan. This computes such keys first, and sorts by columns.
//!
//! It also runs a window backwards over rows that have the opposite order. That reverses the result of `array_agg`, and makes a
//! running `sum` of floats subtract. This hides the order of the keys of aggregates from it.

use std::mem::{replace, take};

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, WindowFunctionDefinition, ident};

use super::plans;
use super::rewriter::Rewriter;

impl Rewriter<'_> {
    pub(super) fn compute_sort_keys(&self, node: LogicalPlan) -> Result<LogicalPlan> {
        let is_aggregate = |it: &Expr| matches!(it.clone().unalias_nested().data, Expr::WindowFunction(call) if matches!(call.fun, WindowFunctionDefinition::AggregateUDF(_)));
        match &node {
            LogicalPlan::Window(window) if window.window_expr.iter().any(is_aggregate) => {
                let results = window.window_expr.len();
                let node = self.rewrite(node, Self::hide_order)?;
                self.hide_results(Self::with_keys_as_columns(node)?, results)
            }
            _ => Self::with_keys_as_columns(node),
        }
    }

    /// Hides the last `results` columns. DataFusion takes a running `max` or `sum` for sorted, even if it begins with NULLs.
    fn hide_results(&self, window: LogicalPlan, results: usize) -> Result<LogicalPlan> {
        let rewriter = Rewriter::above(&window, self.zone);
        let mut columns = plans::columns_of(window.schema());
        let first_result = columns.len() - results;
        for column in &mut columns[first_result..] {
            let (table, name) = column.qualified_name();
            *column = rewriter.hidden(take(column))?.alias_qualified(table, name);
        }
        plans::project(window, columns)
    }

    fn with_keys_as_columns(node: LogicalPlan) -> Result<LogicalPlan> {
        let name = |position: usize| format!("__sort_key_{position}");
        let mut keys = Vec::new();
        let node = change_keys(node, |key, usage| {
            // Ballista cannot partition rows that have no column left, so a constant partition needs one too.
            let needs_column =
                key.any_column_refs() || key.is_volatile() || usage == Usage::Partition;
            if needs_column && !matches!(key, Expr::Column(_)) {
                // The calls of one window must have equal keys.
                match keys.iter().position(|it| it == key) {
                    Some(known) => *key = ident(name(known)),
                    None => keys.push(replace(key, ident(name(keys.len())))),
                }
            }
        })?;
        if keys.is_empty() {
            return Ok(node);
        }
        let columns = |plan: &LogicalPlan| {
            Vec::from_iter(plan.schema().columns().into_iter().map(Expr::Column))
        };
        let project = |all, plan: LogicalPlan| {
            Projection::try_new(all, plan.into()).map(LogicalPlan::Projection)
        };
        let output = columns(&node);
        let node = node.map_children(|input| {
            let mut all = columns(&input);
            for (position, key) in keys.drain(..).enumerate() {
                all.push(key.alias(name(position)));
            }
            project(all, input).map(Transformed::yes)
        })?;
        project(output, node.data.recompute_schema()?)
    }

    fn hide_order(&self, mut expression: Expr) -> Result<Expr> {
        if let Expr::WindowFunction(call) = &mut expression {
            for key in &mut call.params.order_by {
                key.expr = self.hidden(take(&mut key.expr))?;
            }
        }
        Ok(expression)
    }
}

/// What a key is for.
#[derive(PartialEq, Eq)]
enum Usage {
    Partition,
    Order,
}

fn change_keys(
    mut node: LogicalPlan,
    mut change: impl FnMut(&mut Expr, Usage),
) -> Result<LogicalPlan> {
    let calls = match &mut node {
        LogicalPlan::Window(it) => &mut it.window_expr[..],
        LogicalPlan::Aggregate(it) => &mut it.aggr_expr,
        LogicalPlan::Sort(sort) => {
            sort.expr.iter_mut().for_each(|it| change(&mut it.expr, Usage::Order));
            &mut []
        }
        _ => &mut [],
    };
    for call in calls {
        let name = NamePreserver::new_for_projection().save(call);
        let changed = take(call).transform_down(|mut part| {
            match &mut part {
                Expr::WindowFunction(call) => {
                    call.params.partition_by.iter_mut().for_each(|it| change(it, Usage::Partition));
                    call.params
                        .order_by
                        .iter_mut()
                        .for_each(|it| change(&mut it.expr, Usage::Order));
                }
                Expr::AggregateFunction(call)
                    if !call.params.distinct && !call.func.supports_within_group_clause() =>
                {
                    call.params
                        .order_by
                        .iter_mut()
                        .for_each(|it| change(&mut it.expr, Usage::Order));
                }
                _ => {}
            }
            Ok(Transformed::yes(part))
        });
        *call = name.restore(changed?.data);
    }
    Ok(node)
}
