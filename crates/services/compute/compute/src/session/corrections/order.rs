//! The rows of a sorted subquery or view keep their order under select lists, conditions and limits, as in PostgreSQL and DuckDB.
//!
//! DataFusion keeps an order only where an operator asks for it. So this moves the `ORDER BY` up to whatever depends on it: the
//! answer, a limit, or a call such as `array_agg(x)` or `row_number() OVER ()`.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::logical_expr::{
    Expr, Limit, LogicalPlan, SortExpr, WindowFrameUnits, cast, ident, lit,
};

use super::plans::{self, Names, has_part, pin_name, unaliased, unaliased_mut};

/// The aggregates whose result depends on the order of their rows.
pub(super) const ORDERED_AGGREGATES: [&str; 5] =
    ["array_agg", "first_value", "last_value", "nth_value", "string_agg"];

/// The window functions that take all rows of a window without `ORDER BY` for ties.
pub(super) const RANKS: [&str; 4] = ["cume_dist", "dense_rank", "percent_rank", "rank"];

/// Rows in no order, with additional columns by which they are to be sorted.
pub(super) struct Unsorted {
    pub(super) rows: LogicalPlan,
    /// Each is a column of `rows`. Empty if the rows had no order.
    pub(super) keys: Vec<SortExpr>,
}

/// Passes the order of a node's input on to the node, if it depends on it. Otherwise the input need not be sorted.
pub(super) fn inherit(node: LogicalPlan, names: &mut Names) -> Result<LogicalPlan> {
    match &node {
        // DataFusion removes the sort below an `OFFSET` without `LIMIT`.
        LogicalPlan::Limit(limit) if only_skips(limit) && has_order(&limit.input) => {
            let rows = unsorted(limit.input.as_ref().clone(), names)?;
            let keys = rows.keys.clone();
            let kept = limit_each_partition(rows, Vec::new(), limit, names)?;
            plans::restrict(plans::sort(kept, keys), node.schema())
        }
        LogicalPlan::Limit(limit) => {
            let input = sorted_at_top(limit.input.as_ref().clone(), names)?;
            plans::with_input(node, input)
        }
        LogicalPlan::Aggregate(aggregate)
            if has_order(&aggregate.input) && aggregate.aggr_expr.iter().any(lacks_order) =>
        {
            order_calls(node, names)
        }
        LogicalPlan::Window(window)
            if has_order(&window.input) && window.window_expr.iter().all(lacks_order) =>
        {
            order_calls(node, names)
        }
        LogicalPlan::Aggregate(_)
        | LogicalPlan::Distinct(_)
        | LogicalPlan::Join(_)
        | LogicalPlan::Sort(_) => Ok(node.map_children(without_sort)?.data),
        _ => Ok(node),
    }
}

/// Returns the same rows, with their sort where DataFusion does not lose it.
pub(super) fn sorted_at_top(plan: LogicalPlan, names: &mut Names) -> Result<LogicalPlan> {
    if !has_order(&plan) || is_sorted_at_top(&plan) {
        return Ok(plan);
    }
    let schema = plan.schema().clone();
    let Unsorted { rows, keys } = unsorted(plan, names)?;
    plans::restrict(plans::sort(rows, keys), &schema)
}

/// Takes the sort out of a plan.
pub(super) fn unsorted(plan: LogicalPlan, names: &mut Names) -> Result<Unsorted> {
    if !has_order(&plan) {
        return Ok(Unsorted { rows: plan, keys: Vec::new() });
    }
    if let LogicalPlan::Sort(sort) = plan {
        let mut columns = Vec::new();
        let mut keys = Vec::new();
        for key in sort.expr {
            let name = names.fresh("order");
            keys.push(key.with_expr(ident(&name)));
            columns.push(key.expr.alias(name));
        }
        return Ok(Unsorted { rows: plans::extend(plans::owned(sort.input), columns)?, keys });
    }
    let Unsorted { rows, keys } = unsorted(plan.inputs()[0].clone(), names)?;
    let rows = match plan {
        LogicalPlan::Projection(mut projection) => {
            projection.expr.extend(keys.iter().map(|key| key.expr.clone()));
            plans::project(rows, projection.expr)?
        }
        LogicalPlan::Limit(_) => plans::with_input(plan, plans::sort(rows, keys.clone()))?,
        _ => plans::with_input(plan, rows)?,
    };
    let keys = keys.into_iter().map(|key| requalified(key, &rows)).collect::<Result<_>>()?;
    Ok(Unsorted { rows, keys })
}

/// Applies `OFFSET` and `LIMIT` to the rows of each partition, by numbering them. The result has their numbers as a further column.
pub(super) fn limit_each_partition(
    input: Unsorted,
    partition: Vec<Expr>,
    limit: &Limit,
    names: &mut Names,
) -> Result<LogicalPlan> {
    let count_or = |count: &Option<Box<Expr>>, default: i64| match count {
        Some(count) => coalesce(vec![cast(count.as_ref().clone(), DataType::Int64), lit(default)]),
        None => lit(default),
    };
    let number = names.fresh("number");
    let numbered = plans::number_rows(input.rows, partition, input.keys, &number)?;
    let position = cast(ident(number), DataType::Int64) - count_or(&limit.skip, 0);
    let is_kept = position.between(lit(1_i64), count_or(&limit.fetch, i64::MAX));
    plans::filter(numbered, Some(is_kept))
}

fn only_skips(limit: &Limit) -> bool {
    let is_null =
        |count: &Expr| has_part(count, |part| part.as_literal().is_some_and(ScalarValue::is_null));
    limit.skip.is_some() && limit.fetch.as_deref().is_none_or(is_null)
}

/// An alias of a table also qualifies the columns that were added below it.
fn requalified(key: SortExpr, rows: &LogicalPlan) -> Result<SortExpr> {
    let column = key.expr.try_as_col().expect("keys are columns");
    let field = rows.schema().qualified_field_with_unqualified_name(&column.name)?;
    Ok(key.with_expr(Expr::from(field)))
}

fn has_order(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Sort(sort) => sort.fetch.is_none(),
        LogicalPlan::Filter(_)
        | LogicalPlan::Limit(_)
        | LogicalPlan::Projection(_)
        | LogicalPlan::SubqueryAlias(_) => has_order(plan.inputs()[0]),
        LogicalPlan::Window(window) => {
            window.window_expr.iter().all(is_over_all_rows) && has_order(&window.input)
        }
        _ => false,
    }
}

/// Whether a plan has the form of one `SELECT ... ORDER BY ... LIMIT`.
fn is_sorted_at_top(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Limit(limit) => is_sorted_at_top(&limit.input),
        LogicalPlan::Projection(projection) => {
            let only_selects = projection.expr.iter().all(|column| column.try_as_col().is_some());
            only_selects && matches!(*projection.input, LogicalPlan::Sort(_))
        }
        other => matches!(other, LogicalPlan::Sort(_)),
    }
}

fn without_sort(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Sort(sort) if sort.fetch.is_none() => {
            Ok(Transformed::yes(plans::owned(sort.input)))
        }
        LogicalPlan::Filter(_) | LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) => {
            plan.map_children(without_sort)
        }
        other => Ok(Transformed::no(other)),
    }
}

/// Whether a call has the window `OVER ()`.
fn is_over_all_rows(call: &Expr) -> bool {
    let Expr::WindowFunction(call) = unaliased(call) else { return false };
    call.params.partition_by.is_empty() && call.params.order_by.is_empty()
}

/// Whether a call has no `ORDER BY`, and can get one without another change of its meaning.
fn lacks_order(call: &Expr) -> bool {
    match unaliased(call) {
        Expr::AggregateFunction(call) => {
            ORDERED_AGGREGATES.contains(&call.func.name())
                && call.params.order_by.is_empty()
                && !call.params.distinct
        }
        Expr::WindowFunction(call) => {
            call.params.order_by.is_empty()
                && call.params.window_frame.units == WindowFrameUnits::Rows
                && !RANKS.contains(&call.fun.name())
        }
        _ => false,
    }
}

/// Gives the calls of an aggregate or a window the order of their input.
fn order_calls(mut node: LogicalPlan, names: &mut Names) -> Result<LogicalPlan> {
    let schema = node.schema().clone();
    let Unsorted { rows, keys } = unsorted(node.inputs()[0].clone(), names)?;
    let (calls, keeps_order) = match &mut node {
        LogicalPlan::Aggregate(aggregate) => (&mut aggregate.aggr_expr, false),
        LogicalPlan::Window(window) => {
            let keeps_order = window.window_expr.iter().all(is_over_all_rows);
            (&mut window.window_expr, keeps_order)
        }
        _ => unreachable!("only aggregates and windows have calls"),
    };
    for call in calls.iter_mut().filter(|call| lacks_order(call)) {
        pin_name(call);
        match unaliased_mut(call) {
            Expr::AggregateFunction(call) => call.params.order_by.clone_from(&keys),
            Expr::WindowFunction(call) => call.params.order_by.clone_from(&keys),
            _ => unreachable!("only calls lack an order"),
        }
    }
    let ordered = plans::with_input(node, rows)?;
    let ordered = if keeps_order { plans::sort(ordered, keys) } else { ordered };
    plans::restrict(ordered, &schema)
}
