//! The subqueries that DataFusion turns into joins correctly, and with the best plans: semi joins, anti joins and joins with groups.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Column;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Distinct, Expr, FetchType, Filter, LogicalPlan, Operator, SkipType, lit,
};

use super::super::numeric_origin::{Origin, origin_of};
use super::super::plans::{self, Names, has_part, unaliased};
use super::super::with_final_types;
use super::{Context, has_subquery, is_in, outer_columns};

/// Whether an expression of `node` is left to DataFusion. Its parts have been handled before.
pub(super) fn stays(context: &Context<'_>, expression: &Expr, node: &LogicalPlan) -> Result<bool> {
    let outer = node.inputs()[0];
    let is_condition = matches!(node, LogicalPlan::Filter(_));
    let (subquery, operand) = match expression {
        Expr::ScalarSubquery(subquery) => {
            let has_place = is_condition || matches!(node, LogicalPlan::Projection(_));
            return Ok(has_place && is_simple_total(context, &subquery.subquery, outer)?);
        }
        Expr::Exists(exists) => (&exists.subquery, None),
        Expr::InSubquery(membership) => (&membership.subquery, Some(&membership.expr)),
        Expr::SetComparison(comparison) => (&comparison.subquery, Some(&comparison.expr)),
        _ => return Ok(true),
    };
    let is_plain = |operand: &Expr| {
        operand.any_column_refs() && !operand.contains_outer() && !has_subquery(operand)
    };
    if !is_condition || !operand.is_none_or(|operand| is_plain(operand)) {
        return Ok(false);
    }
    is_simple_selection(context, &subquery.subquery, outer)
}

/// Renames the column of a subquery that stays. DataFusion adds the columns of its condition beside it, and confuses equal names.
pub(super) fn prepared(mut expression: Expr, names: &mut Names) -> Result<Expr> {
    let (subquery, is_existence) = match &mut expression {
        Expr::Exists(exists) => (&mut exists.subquery, true),
        Expr::InSubquery(membership) => (&mut membership.subquery, false),
        Expr::SetComparison(comparison) => (&mut comparison.subquery, false),
        Expr::ScalarSubquery(subquery) => (subquery, false),
        _ => return Ok(expression),
    };
    let (values, input) = if outer_columns(&subquery.subquery).is_empty() {
        (plans::columns_of(subquery.subquery.schema()), subquery.subquery.as_ref())
    } else {
        let (values, input) = select_list(&subquery.subquery).expect("a simple subquery has one");
        (values.to_vec(), input)
    };
    let value = if is_existence { lit(1) } else { unaliased(&values[0]).clone() };
    let renamed = plans::project(input.clone(), vec![value.alias(names.fresh("value"))])?;
    subquery.subquery = Arc::new(renamed);
    // The corrections of subqueries within this one can have added or removed uses of outer columns.
    subquery.outer_ref_columns = subquery.subquery.all_out_ref_exprs();
    Ok(expression)
}

/// The select list of a plan, and its input. `DISTINCT` does not change which values a subquery has.
fn select_list(plan: &LogicalPlan) -> Option<(&[Expr], &LogicalPlan)> {
    match plan {
        LogicalPlan::Distinct(Distinct::All(input)) => select_list(input),
        LogicalPlan::Projection(projection) => {
            let is_plain = |value: &Expr| !value.contains_outer() && !has_subquery(value);
            let values = &projection.expr[..];
            values.iter().all(is_plain).then_some((values, &projection.input))
        }
        _ => None,
    }
}

/// `SELECT values FROM rows WHERE condition`, in which at most the condition uses outer columns.
fn is_simple_selection(
    context: &Context<'_>,
    subquery: &LogicalPlan,
    outer: &LogicalPlan,
) -> Result<bool> {
    if outer_columns(subquery).is_empty() {
        return Ok(true);
    }
    let Some((_, LogicalPlan::Filter(filter))) = select_list(subquery) else { return Ok(false) };
    is_simple_filter(context, filter, outer)
}

/// `SELECT aggregates FROM rows WHERE condition`, in which at most equalities with columns of `rows` use outer columns.
fn is_simple_total(
    context: &Context<'_>,
    subquery: &LogicalPlan,
    outer: &LogicalPlan,
) -> Result<bool> {
    let Some(([value], LogicalPlan::Aggregate(aggregate))) = select_list(subquery) else {
        return Ok(false);
    };
    if !aggregate.group_expr.is_empty() || !value.any_column_refs() {
        return Ok(false);
    }
    if outer_columns(subquery).is_empty() {
        return Ok(true);
    }
    let LogicalPlan::Filter(filter) = aggregate.input.as_ref() else { return Ok(false) };
    // DataFusion computes the value for outer rows without a match only if an aggregate is left in it after simplification.
    if unaliased(value).try_as_col().is_none() && !is_null_without_rows(value, aggregate)? {
        return Ok(false);
    }
    if aggregate.aggr_expr.iter().any(Expr::contains_outer)
        || !is_simple_filter(context, filter, outer)?
    {
        return Ok(false);
    }
    for condition in correlations(filter) {
        let Some((inner, outer_value)) = equated(condition) else { return Ok(false) };
        // DataFusion groups by the column, even if the condition converts it.
        let column = match inner {
            Expr::Cast(cast) => &cast.expr,
            other => other,
        };
        let inner_type = final_type(context, &filter.input, column)?;
        let outer_type = final_type(context, outer, &as_inner(outer_value)?)?;
        let keeps_values = stay_distinct(&inner_type, &final_type(context, &filter.input, inner)?);
        if column.try_as_col().is_none()
            || !keeps_values
            || !stay_distinct(&inner_type, &outer_type)
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a value is arithmetic on aggregates that are NULL if there are no rows, as `0.2 * avg(x)` is.
fn is_null_without_rows(value: &Expr, aggregate: &Aggregate) -> Result<bool> {
    let ignores_null = |part: &Expr| match part {
        Expr::BinaryExpr(BinaryExpr { op, .. }) => !op.is_numerical_operators(),
        Expr::Alias(_) | Expr::Cast(_) | Expr::Column(_) | Expr::Literal(..) => false,
        _ => true,
    };
    for (call, field) in aggregate.aggr_expr.iter().zip(aggregate.schema.fields()) {
        let Expr::AggregateFunction(call) = unaliased(call) else { return Ok(false) };
        if !call.func.default_value(field.data_type())?.is_null() {
            return Ok(false);
        }
    }
    Ok(!has_part(value, ignores_null))
}

fn is_simple_filter(context: &Context<'_>, filter: &Filter, outer: &LogicalPlan) -> Result<bool> {
    let correlations = correlations(filter);
    let has_nested_subquery = correlations.iter().any(|condition| has_subquery(condition));
    if has_nested_subquery || !outer_columns(&filter.input).is_empty() {
        return Ok(false);
    }
    // DataFusion finds the columns of the condition by their names alone.
    let inner_columns =
        BTreeSet::from_iter(correlations.iter().flat_map(|part| part.column_refs()));
    let inner_names = BTreeSet::from_iter(inner_columns.iter().map(|column| &column.name));
    if inner_names.len() < inner_columns.len() {
        return Ok(false);
    }
    for column in outer_columns(&LogicalPlan::Filter(filter.clone())) {
        if !is_in(&column, outer.schema()) {
            return Ok(false);
        }
        // DataFusion keeps the type that the column had when the subquery was planned.
        let data_type = final_type(context, outer, &Expr::Column(column.clone()))?;
        let is_stale = |part: &Expr| match part {
            Expr::OuterReferenceColumn(field, used) => {
                *used == column && *field.data_type() != data_type
            }
            _ => false,
        };
        if has_part(&filter.predicate, is_stale) || may_divide_extract(filter, column, outer)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a condition may divide an outer column that comes from `extract`. Only in a join does that quotient get its fraction.
fn may_divide_extract(filter: &Filter, column: Column, outer: &LogicalPlan) -> Result<bool> {
    let is_outer_division = |part: &Expr| {
        matches!(part, Expr::BinaryExpr(BinaryExpr { op: Operator::Divide, .. }))
            && part.contains_outer()
    };
    if !has_part(&filter.predicate, is_outer_division) {
        return Ok(false);
    }
    let value = Expr::Column(column);
    let node = plans::project(outer.clone(), vec![value.clone()])?;
    Ok(origin_of(&value, &node)? >= Origin::Numeric)
}

/// The parts of a condition that use outer columns.
pub(super) fn correlations(filter: &Filter) -> Vec<&Expr> {
    let mut conditions = split_conjunction(&filter.predicate);
    conditions.retain(|condition| condition.contains_outer());
    conditions
}

/// The sides of a condition that equates a value of the subquery's rows with one of the outer rows, in this order.
pub(super) fn equated(condition: &Expr) -> Option<(&Expr, &Expr)> {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = condition else {
        return None;
    };
    let (inner, outer) = if left.contains_outer() { (right, left) } else { (left, right) };
    let is_inner = inner.any_column_refs() && !inner.contains_outer();
    let is_repeatable = !condition.is_volatile() && !has_subquery(condition);
    (is_inner && !outer.any_column_refs() && is_repeatable).then_some((inner, outer))
}

/// Moves an expression of outer columns to the outer query.
fn as_inner(expression: &Expr) -> Result<Expr> {
    let moved = expression.clone().transform_up(|part| match part {
        Expr::OuterReferenceColumn(_, column) => Ok(Transformed::yes(Expr::Column(column))),
        other => Ok(Transformed::no(other)),
    });
    Ok(moved?.data)
}

/// Whether equal values of these types are the same value. That is not so for 0 and -0, or for a day and 24 hours.
pub(super) fn are_interchangeable(one: &DataType, other: &DataType) -> bool {
    let (one, other) = (without_dictionary(one), without_dictionary(other));
    let is_inexact = one.is_floating() || one.is_nested() || matches!(one, DataType::Interval(_));
    one == other && !is_inexact
        || one.is_integer() && other.is_integer()
        || one.is_string() && other.is_string()
}

fn without_dictionary(data_type: &DataType) -> &DataType {
    match data_type {
        DataType::Dictionary(_, values) => values,
        other => other,
    }
}

/// Whether different values of the first type are still different when they are compared with one of the second.
fn stay_distinct(own: &DataType, other: &DataType) -> bool {
    are_interchangeable(own, other)
        || own.is_floating() && (other == own || *other == DataType::Float64)
        || own.is_decimal() && other.is_integer()
        || own.is_integer() && other.is_decimal()
}

/// The type of an expression's values once the corrections have given all expressions theirs.
pub(super) fn final_type(
    context: &Context<'_>,
    rows: &LogicalPlan,
    value: &Expr,
) -> Result<DataType> {
    let selected = plans::project(rows.clone(), vec![value.clone()])?;
    let typed = with_final_types(selected, context.options)?;
    Ok(typed.schema().field(0).data_type().clone())
}

/// Removes what does not change whether a subquery has rows: an order, and a limit above 0.
pub(super) fn without_limit(mut expression: Expr) -> Result<Expr> {
    let Expr::Exists(exists) = &mut expression else { return Ok(expression) };
    loop {
        let rows = exists.subquery.subquery.clone();
        exists.subquery.subquery = match rows.as_ref() {
            LogicalPlan::Sort(sort) => sort.input.clone(),
            LogicalPlan::Limit(limit)
                if matches!(limit.get_skip_type()?, SkipType::Literal(0))
                    && matches!(limit.get_fetch_type()?, FetchType::Literal(Some(1..)))
                    && !outer_columns(&rows).is_empty() =>
            {
                limit.input.clone()
            }
            _ => return Ok(expression),
        };
    }
}
