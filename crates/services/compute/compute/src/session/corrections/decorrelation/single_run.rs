//! Joins subqueries with outer rows that differ from run to run, and so cannot be computed again for a domain.
//!
//! The conditions of the subquery move up into one left join with the outer rows. That is right only for operators that look at one
//! row at a time.

use std::collections::HashMap;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::functions_aggregate::expr_fn::first_value;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Aggregate, Expr, JoinType, LogicalPlan, cast, ident, lit, when};

use super::super::plans::{self, Names};
use super::{can_move, inlined, is_in, outer_columns, repeatable};

/// A subquery in the form `SELECT values FROM rows WHERE conditions`. The rows use no column of the outer query.
struct Flat {
    rows: LogicalPlan,
    conditions: Vec<Expr>,
    values: Vec<Expr>,
}

/// Outer rows, each beside each of its rows of the subquery, or once beside NULLs.
struct Pairs {
    rows: LogicalPlan,
    /// True where the subquery has a row.
    is_match: Expr,
    /// The columns of the subquery.
    values: Vec<Expr>,
}

/// Returns the result of `outer LEFT JOIN LATERAL subquery ON conditions`.
pub(super) fn left_join(
    outer: LogicalPlan,
    subquery: LogicalPlan,
    conditions: Vec<Expr>,
    names: &mut Names,
) -> Result<LogicalPlan> {
    let mut columns = plans::columns_of(outer.schema());
    let mut flat = flatten(&subquery, outer.schema(), names)?;
    let conditions = replaced(&conditions, subquery.schema(), &flat.values, outer.schema())?;
    flat.conditions.extend(conditions);
    let pairs = pair(outer, flat, names)?;
    columns.extend(plans::named_like(pairs.values, subquery.schema()));
    plans::project(pairs.rows, columns)
}

/// Returns the outer rows with a further column for each call of an aggregate without `GROUP BY`, and these columns.
pub(super) fn totals(
    outer: LogicalPlan,
    aggregate: &Aggregate,
    names: &mut Names,
) -> Result<(LogicalPlan, Vec<Expr>)> {
    let schema = outer.schema().clone();
    let number = names.fresh("row");
    let numbered = plans::number_rows(outer, Vec::new(), Vec::new(), &number)?;
    let flat = flatten(&aggregate.input, &schema, names)?;
    let pairs = pair(numbered, flat, names)?;

    let mut calls = Vec::new();
    let mut kept = Vec::new();
    for (column, field) in plans::columns_of(&schema).into_iter().zip(schema.fields()) {
        // The results would overflow the keys of a dictionary.
        let column = match field.data_type() {
            DataType::Dictionary(_, values) => cast(column, values.as_ref().clone()),
            _ => column,
        };
        let name = names.fresh("total");
        calls.push(first_value(column, Vec::new()).alias(&name));
        kept.push(ident(name));
    }
    let mut results = Vec::new();
    for call in replaced(&aggregate.aggr_expr, aggregate.input.schema(), &pairs.values, &schema)? {
        let name = names.fresh("total");
        calls.push(only_where(call, &pairs.is_match)?.alias(&name));
        results.push(ident(name));
    }
    let grouped = Aggregate::try_new(pairs.rows.into(), vec![ident(number)], calls)?;
    let mut columns = plans::named_like(kept, &schema);
    columns.extend(results.clone());
    Ok((plans::project(LogicalPlan::Aggregate(grouped), columns)?, results))
}

/// Restricts a call to some rows. `FILTER` alone would still evaluate the arguments of the others, which can fail.
fn only_where(call: Expr, condition: &Expr) -> Result<Expr> {
    let Expr::AggregateFunction(mut call) = call else {
        unreachable!("an aggregate has only calls");
    };
    let keys = call.params.order_by.iter_mut().map(|key| &mut key.expr);
    for value in call.params.args.iter_mut().chain(keys).filter(|value| value.any_column_refs()) {
        *value = when(condition.clone(), std::mem::take(value)).end()?;
    }
    let own = call.params.filter.take().map_or(lit(true), |filter| *filter);
    call.params.filter = Some(when(condition.clone(), own).otherwise(lit(false))?.into());
    Ok(Expr::AggregateFunction(call))
}

fn pair(outer: LogicalPlan, flat: Flat, names: &mut Names) -> Result<Pairs> {
    let mark = names.fresh("match");
    let marked = plans::extend(flat.rows, vec![lit(true).alias(&mark)])?;
    let condition = conjunction(flat.conditions).unwrap_or(lit(true));
    let rows = plans::join(outer, JoinType::Left, marked, Some(condition))?;
    let is_match = ident(mark).is_not_null();
    let values = flat.values.into_iter().map(|value| when(is_match.clone(), value).end());
    Ok(Pairs { rows, values: values.collect::<Result<_>>()?, is_match })
}

fn flatten(plan: &LogicalPlan, outer: &DFSchema, names: &mut Names) -> Result<Flat> {
    if !outer_columns(plan).iter().any(|column| is_in(column, outer)) {
        return renamed(plan, names);
    }
    match plan {
        LogicalPlan::Sort(_) | LogicalPlan::Subquery(_) | LogicalPlan::SubqueryAlias(_) => {
            flatten(plan.inputs()[0], outer, names)
        }
        LogicalPlan::Filter(filter) => {
            let mut flat = flatten(&filter.input, outer, names)?;
            let condition = [filter.predicate.clone()];
            flat.conditions.extend(replaced(&condition, plan.schema(), &flat.values, outer)?);
            Ok(flat)
        }
        LogicalPlan::Projection(projection) => {
            let flat = flatten(&projection.input, outer, names)?;
            let values =
                replaced(&projection.expr, projection.input.schema(), &flat.values, outer)?;
            Ok(Flat { values, ..flat })
        }
        LogicalPlan::Join(join) if join.join_type == JoinType::Inner => {
            let left = flatten(&join.left, outer, names)?;
            let right = flatten(&join.right, outer, names)?;
            let values = [left.values, right.values].concat();
            let keys = join.on.iter().map(|(left, right)| left.clone().eq(right.clone()));
            let own = Vec::from_iter(keys.chain(join.filter.clone()));
            let own = replaced(&own, &join.schema, &values, outer)?;
            Ok(Flat {
                rows: plans::join(left.rows, JoinType::Inner, right.rows, None)?,
                conditions: [left.conditions, right.conditions, own].concat(),
                values,
            })
        }
        _ => Err(repeatable::refusal()),
    }
}

/// Gives columns names that the outer rows do not have.
fn renamed(plan: &LogicalPlan, names: &mut Names) -> Result<Flat> {
    let mut columns = Vec::new();
    let mut values = Vec::new();
    for column in plans::columns_of(plan.schema()) {
        let name = names.fresh("inner");
        columns.push(column.alias(&name));
        values.push(ident(name));
    }
    Ok(Flat { rows: plans::project(plan.clone(), columns)?, conditions: Vec::new(), values })
}

/// Moves expressions to the join with the outer rows, where `values` stand for the columns of `schema`.
fn replaced(
    expressions: &[Expr],
    schema: &DFSchema,
    values: &[Expr],
    outer: &DFSchema,
) -> Result<Vec<Expr>> {
    if !expressions.iter().all(can_move) {
        return Err(repeatable::refusal());
    }
    let inputs = HashMap::from_iter(schema.columns().into_iter().zip(values.iter().cloned()));
    expressions.iter().map(|expression| inlined(expression, &inputs, outer)).collect()
}
