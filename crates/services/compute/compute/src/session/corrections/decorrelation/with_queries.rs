//! Leaves a `WITH` query that runs several times no choice among its rows: see `session/repeatable.rs`.

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::{
    Aggregate, Expr, LogicalPlan, WindowFrame, WindowFrameBound, WindowFrameUnits,
};

use super::super::order::ORDERED_AGGREGATES;
use super::super::plans::{Names, pin_name, unaliased, unaliased_mut};
use super::repeatable::{has_volatile_call, without_ties};
use super::unsupported;
use crate::session::repeatable::is_repeated_query;

pub(super) fn make_repeatable(plan: LogicalPlan, names: &mut Names) -> Result<LogicalPlan> {
    let corrected = plan.transform_down_with_subqueries(|node| {
        if !is_repeated_query(&node) {
            return Ok(Transformed::no(node));
        }
        let ordered = node.transform_up_with_subqueries(order_calls)?.data;
        Ok(Transformed::new(without_ties(ordered, names)?, true, TreeNodeRecursion::Jump))
    });
    Ok(corrected?.data)
}

fn order_calls(mut node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if has_volatile_call(&node) {
        return Err(unsupported(
            "random() or uuid() in a WITH query that is named more than once",
            "store its rows with COPY first, or compute the value from a key, as with md5(id::text)",
        ));
    }
    match &mut node {
        LogicalPlan::Aggregate(aggregate) => order_by_arguments(aggregate),
        LogicalPlan::Window(window) => window.window_expr.iter_mut().try_for_each(count_rows)?,
        _ => return Ok(Transformed::no(node)),
    }
    Ok(Transformed::yes(node))
}

/// All calls get the same last keys, so that the elements of two `array_agg`s still belong to the same rows.
fn order_by_arguments(aggregate: &mut Aggregate) {
    let calls = aggregate.aggr_expr.iter().filter_map(ordered_arguments);
    let keys = Vec::from_iter(calls.flatten().filter(|value| value.any_column_refs()).cloned());
    for call in aggregate.aggr_expr.iter_mut().filter(|call| ordered_arguments(call).is_some()) {
        pin_name(call);
        let Expr::AggregateFunction(call) = unaliased_mut(call) else { continue };
        let call = &mut call.params;
        // With `DISTINCT`, the only possible key is the value.
        for key in keys.iter().filter(|key| !call.distinct || **key == call.args[0]) {
            if !call.order_by.iter().any(|sort| sort.expr == *key) {
                call.order_by.push(key.clone().sort(true, false));
            }
        }
    }
}

/// The arguments of an aggregate whose result depends on the order of its rows.
fn ordered_arguments(call: &Expr) -> Option<&[Expr]> {
    let Expr::AggregateFunction(call) = unaliased(call) else { return None };
    ORDERED_AGGREGATES.contains(&call.func.name()).then_some(&call.params.args)
}

/// Gives a call that depends on the order of tied rows a frame of `ROWS` with the same result, whose ties can be broken.
fn count_rows(call: &mut Expr) -> Result<()> {
    let Expr::WindowFunction(window) = unaliased(call) else { return Ok(()) };
    let (name, frame) = (window.fun.name(), &window.params.window_frame);
    if !ORDERED_AGGREGATES.contains(&name) || frame.units == WindowFrameUnits::Rows {
        return Ok(());
    }
    let has_first_row = name == "first_value"
        && frame.end_bound == WindowFrameBound::CurrentRow
        && window.params.null_treatment.is_none();
    if !frame.start_bound.is_unbounded() || !(has_first_row || frame.end_bound.is_unbounded()) {
        return Err(unsupported(
            &format!("{name}() over this frame in a WITH query that is named more than once"),
            "give it a frame of ROWS",
        ));
    }
    pin_name(call);
    if let Expr::WindowFunction(window) = unaliased_mut(call) {
        window.params.window_frame = WindowFrame::new(has_first_row.then_some(true));
    }
    Ok(())
}
