//! Joins the rows of an outer query with the results of its subqueries.
//!
//! Every subquery in an expression comes down to aggregates of its rows: `EXISTS` counts them, and a value is the first of them.

use std::collections::HashMap;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, DFSchema, ScalarValue, plan_datafusion_err};
use datafusion::error::Result;
use datafusion::functions_aggregate::expr_fn::{count, first_value};
use datafusion::logical_expr::expr::SetQuantifier;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Aggregate, Expr, Join, JoinType, LogicalPlan, Operator, binary_expr, ident, lit, when,
};

use super::super::plans::{self, unaliased};
use super::domain::{Domain, Keyed};
use super::{
    Context, can_move, inlined, is_in, outer_columns, repeatable, single_run, unsupported,
};
use crate::session::functions::Function;
use crate::time::Zone;

/// The rows of an outer query, which get further columns from each subquery.
pub(super) struct OuterRows {
    original: LogicalPlan,
    joined: LogicalPlan,
    is_copied: bool,
}

impl OuterRows {
    pub(super) fn new(rows: LogicalPlan) -> Self {
        Self { original: rows.clone(), joined: rows, is_copied: false }
    }

    /// Whether the plan now computes the rows more than once.
    pub(super) fn is_copied(&self) -> bool {
        self.is_copied
    }

    pub(super) fn into_joined(self) -> LogicalPlan {
        self.joined
    }

    /// Returns an expression over the joined rows that has the value of a subquery.
    pub(super) fn value_of(&mut self, context: &mut Context<'_>, subquery: Expr) -> Result<Expr> {
        match subquery {
            Expr::ScalarSubquery(scalar) => self.scalar(context, plans::owned(scalar.subquery)),
            Expr::Exists(exists) => {
                let rows = self.count(context, plans::owned(exists.subquery.subquery))?;
                Ok(if exists.negated { rows.eq(lit(0_i64)) } else { rows.gt(lit(0_i64)) })
            }
            Expr::InSubquery(membership) => {
                let rows = plans::owned(membership.subquery.subquery);
                let is_member = self.any(context, *membership.expr, Operator::Eq, rows)?;
                Ok(if membership.negated { !is_member } else { is_member })
            }
            Expr::SetComparison(comparison) => {
                let rows = plans::owned(comparison.subquery.subquery);
                if comparison.quantifier == SetQuantifier::Any {
                    return self.any(context, *comparison.expr, comparison.op, rows);
                }
                let opposite = comparison.op.negate();
                let opposite =
                    opposite.ok_or_else(|| plan_datafusion_err!("ALL needs a comparison"))?;
                Ok(!self.any(context, *comparison.expr, opposite, rows)?)
            }
            other => Ok(other),
        }
    }

    fn count(&mut self, context: &mut Context<'_>, rows: LogicalPlan) -> Result<Expr> {
        Ok(self.totals(context, rows, vec![count(lit(1))])?.remove(0))
    }

    fn scalar(&mut self, context: &mut Context<'_>, rows: LogicalPlan) -> Result<Expr> {
        if let Some(mut values) = self.single_row(context, &rows)? {
            return Ok(values.remove(0));
        }
        let value = Expr::from(rows.schema().qualified_field(0));
        let calls = vec![first_value(value, Vec::new()), count(lit(1))];
        let [value, rows] = pair(self.totals(context, rows, calls)?);
        // The check comes after the join, so that only the outer rows which use the value can fail it.
        let checked = Function::Single.call([rows.clone(), rows], &Zone::UTC, &DataType::Int64)?;
        when(checked.eq(lit(1_i64)), value).end()
    }

    /// `operand operator ANY (rows)`, which is NULL if no row matches and a NULL is involved.
    fn any(
        &mut self,
        context: &mut Context<'_>,
        operand: Expr,
        operator: Operator,
        rows: LogicalPlan,
    ) -> Result<Expr> {
        let value = Expr::from(rows.schema().qualified_field(0));
        let operand = self.as_column(context, operand)?;
        context.count_copy(&rows)?;
        let outer_operand = as_outer(operand.clone(), self.joined.schema())?;
        let matches = binary_expr(outer_operand, operator, value.clone());
        let matching = self.count(context, plans::filter(rows.clone(), Some(matches))?)?;
        let [all, known] = pair(self.totals(context, rows, vec![count(lit(1)), count(value)])?);
        let is_unknown = all.clone().gt(known).or(operand.is_null().and(all.gt(lit(0_i64))));
        when(matching.gt(lit(0_i64)), lit(true))
            .when(is_unknown, lit(ScalarValue::Boolean(None)))
            .otherwise(lit(false))
    }

    /// Computes an expression once for each outer row, unless it is a column or a constant.
    fn as_column(&mut self, context: &mut Context<'_>, value: Expr) -> Result<Expr> {
        let varies = value.any_column_refs() || value.is_volatile();
        if !varies || value.try_as_col().is_some() {
            return Ok(value);
        }
        let name = context.names.fresh("operand");
        self.joined = plans::extend(self.joined.clone(), vec![value.alias(&name)])?;
        Ok(ident(name))
    }

    /// Returns the result of each aggregate call over the rows of a subquery.
    fn totals(
        &mut self,
        context: &mut Context<'_>,
        rows: LogicalPlan,
        calls: Vec<Expr>,
    ) -> Result<Vec<Expr>> {
        let aggregate = Aggregate::try_new(rows.into(), Vec::new(), named(context, calls))?;
        let mut domain = self.domain(context, &LogicalPlan::Aggregate(aggregate.clone()));
        let (groups, values) = domain.totals(aggregate.clone())?;
        if domain.may_differ() {
            let (joined, values) =
                single_run::totals(self.joined.clone(), &aggregate, context.names)?;
            self.joined = joined;
            return Ok(values);
        }
        let condition = domain.matching(&groups)?;
        self.is_copied |= domain.is_computed();
        // Without outer columns, there is exactly one group.
        let kind = if condition.is_some() { JoinType::Left } else { JoinType::Inner };
        self.joined = plans::join(self.joined.clone(), kind, groups.rows, condition)?;
        Ok(values)
    }

    /// Returns the columns of a subquery that computes them from aggregates without `GROUP BY`, and so has exactly one row.
    fn single_row(
        &mut self,
        context: &mut Context<'_>,
        rows: &LogicalPlan,
    ) -> Result<Option<Vec<Expr>>> {
        match rows {
            LogicalPlan::Aggregate(aggregate) if aggregate.group_expr.is_empty() => {
                let input = aggregate.input.as_ref().clone();
                self.totals(context, input, aggregate.aggr_expr.clone()).map(Some)
            }
            LogicalPlan::Subquery(_) | LogicalPlan::SubqueryAlias(_) => {
                self.single_row(context, rows.inputs()[0])
            }
            LogicalPlan::Projection(projection) if projection.expr.iter().all(can_move) => {
                let Some(inputs) = self.single_row(context, &projection.input)? else {
                    return Ok(None);
                };
                let inputs =
                    HashMap::from_iter(projection.input.schema().columns().into_iter().zip(inputs));
                let outer = self.joined.schema();
                let values = projection.expr.iter().map(|value| inlined(value, &inputs, outer));
                values.collect::<Result<_>>().map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Joins the rows with the right side of a lateral join, whose left side they are.
    pub(super) fn join_lateral(&mut self, context: &mut Context<'_>, join: &Join) -> Result<()> {
        let right = join.right.as_ref().clone();
        let keys = join.on.iter().map(|(left, right)| left.clone().eq(right.clone()));
        let mut conditions = Vec::from_iter(keys.chain(join.filter.clone()));
        conditions.retain(|condition| *condition != lit(true));
        if !matches!(join.join_type, JoinType::Inner | JoinType::Left) {
            return Err(unsupported("LATERAL in this kind of join", "use JOIN or LEFT JOIN"));
        }
        let is_inner = join.join_type == JoinType::Inner;
        let can_repeat_conditions = is_inner || !conditions.iter().any(Expr::is_volatile);
        if can_repeat_conditions && let Some(values) = self.single_row(context, &right)? {
            let joined =
                plans::extend(self.joined.clone(), plans::named_like(values, right.schema()))?;
            self.joined = match conjunction(conditions) {
                Some(condition) if !is_inner => null_unless(joined, condition, right.schema())?,
                condition => plans::filter(joined, condition)?,
            };
            return Ok(());
        }
        if is_inner && handles_rows_singly(&right) {
            let joined = Domain::of_all_columns(context, &self.joined).carry_through(right)?;
            self.joined = plans::filter(joined, conjunction(conditions))?;
            return Ok(());
        }
        let mut domain = self.domain(context, &right);
        let results: Keyed = domain.push(right.clone())?;
        self.joined = if !domain.may_differ() {
            conditions.extend(domain.matching(&results)?);
            self.is_copied |= domain.is_computed();
            let condition = conjunction(conditions);
            plans::join(self.joined.clone(), join.join_type, results.rows, condition)?
        } else if is_inner {
            plans::filter(self.carry_numbered(context, right)?, conjunction(conditions))?
        } else {
            single_run::left_join(self.joined.clone(), right, conditions, context.names)?
        };
        Ok(())
    }

    /// Passes the rows through a subquery in one run. A number keeps equal rows apart in its groups and windows.
    fn carry_numbered(&self, context: &mut Context<'_>, right: LogicalPlan) -> Result<LogicalPlan> {
        let number = context.names.fresh("row");
        let numbered = plans::number_rows(self.joined.clone(), Vec::new(), Vec::new(), &number)?;
        let mut domain = Domain::of_all_columns(context, &numbered);
        let joined = domain.carry_through(right)?;
        if domain.may_differ() { Err(repeatable::refusal()) } else { Ok(joined) }
    }

    /// The values of the columns that a subquery uses.
    fn domain<'a, 'b>(
        &self,
        context: &'a mut Context<'b>,
        subquery: &LogicalPlan,
    ) -> Domain<'a, 'b> {
        let mut columns = outer_columns(subquery);
        columns.retain(|column| is_in(column, self.joined.schema()));
        // The original rows are cheaper to copy, but lack the results of earlier subqueries.
        let are_original = columns.iter().all(|column| is_in(column, self.original.schema()));
        let rows = if are_original { &self.original } else { &self.joined };
        Domain::new(context, rows.clone(), columns)
    }
}

/// Makes NULLs of the last columns, which are those of `right`, in the rows that do not meet a condition.
fn null_unless(rows: LogicalPlan, condition: Expr, right: &DFSchema) -> Result<LogicalPlan> {
    let mut columns = plans::columns_of(rows.schema());
    let own = columns.split_off(columns.len() - right.fields().len());
    let values = own.into_iter().map(|column| when(condition.clone(), column).end());
    columns.extend(plans::named_like(values.collect::<Result<_>>()?, right));
    plans::project(rows, columns)
}

fn pair(values: Vec<Expr>) -> [Expr; 2] {
    values.try_into().expect("two calls have two results")
}

fn named(context: &mut Context<'_>, calls: Vec<Expr>) -> Vec<Expr> {
    calls.iter().map(|call| unaliased(call).clone().alias(context.names.fresh("total"))).collect()
}

/// Moves an expression of the outer query into a subquery.
fn as_outer(expression: Expr, schema: &DFSchema) -> Result<Expr> {
    let moved = expression.transform_up(|part| {
        let Expr::Column(column) = &part else { return Ok(Transformed::no(part)) };
        let (table, field) = schema.qualified_field_from_column(column)?;
        Ok(Transformed::yes(Expr::OuterReferenceColumn(
            field.clone(),
            Column::from((table, field)),
        )))
    });
    Ok(moved?.data)
}

/// Whether the operators that use outer columns look at one row at a time, as those of `unnest(t.list)` do.
fn handles_rows_singly(plan: &LogicalPlan) -> bool {
    match plan {
        _ if outer_columns(plan).is_empty() => true,
        LogicalPlan::Filter(_)
        | LogicalPlan::Projection(_)
        | LogicalPlan::Subquery(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Unnest(_) => handles_rows_singly(plan.inputs()[0]),
        _ => false,
    }
}
