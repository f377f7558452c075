//! Finds the integers that are `NUMERIC` in PostgreSQL: the results of `extract` and `round`, and what is computed from them, also
//! in subqueries and views.

use std::collections::HashSet;

use datafusion::common::Column;
use datafusion::error::Result;
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan};

/// The name of the field in a cast to an integer that the query has asked for. Casts that DataFusion adds have none.
pub(super) const WRITTEN_INTEGER: &str = "integer";

/// The functions that return an integer, and in PostgreSQL a number that can have a fraction.
const SOURCES: [&str; 2] = ["date_part", "round"];

/// The functions whose result has the common type of their arguments.
const OF_ALL_ARGUMENTS: [&str; 8] =
    ["abs", "ceil", "coalesce", "floor", "greatest", "least", "nullif", "trunc"];

/// The aggregates and window functions whose result is `NUMERIC` if their first argument is.
const OF_FIRST_ARGUMENT: [&str; 9] =
    ["any_value", "first_value", "lag", "last_value", "lead", "max", "min", "nth_value", "sum"];

/// Returns whether an integer expression of `node` is `NUMERIC` in PostgreSQL.
pub(super) fn is_numeric_in_postgres(expression: &Expr, node: &LogicalPlan) -> Result<bool> {
    let mut search = Search { expressions: vec![(expression, node)], ..Search::default() };
    loop {
        if let Some((expression, node)) = search.expressions.pop() {
            if matches!(expression, Expr::ScalarFunction(call) if SOURCES.contains(&call.name())) {
                return Ok(true);
            }
            search.follow_expression(expression, node);
        } else if let Some((plan, position)) = search.columns.pop() {
            search.follow_column(plan, position)?;
        } else {
            return Ok(false);
        }
    }
}

/// What a type still depends on. It does not recurse, because a statement can chain thousands of operators or joins.
#[derive(Default)]
struct Search<'a> {
    /// Each with the node that computes it.
    expressions: Vec<(&'a Expr, &'a LogicalPlan)>,
    /// Positions in the output of a plan.
    columns: Vec<(&'a LogicalPlan, usize)>,
    followed: HashSet<(*const LogicalPlan, usize)>,
}

impl<'a> Search<'a> {
    fn follow_expression(&mut self, expression: &'a Expr, node: &'a LogicalPlan) {
        match expression {
            Expr::Column(column) => self.find_in_inputs(column, node),
            Expr::ScalarSubquery(subquery) => self.columns.push((&subquery.subquery, 0)),
            other => self.expressions.extend(typing_operands(other).map(|operand| (operand, node))),
        }
    }

    fn follow_column(&mut self, plan: &'a LogicalPlan, position: usize) -> Result<()> {
        if !self.followed.insert((plan, position)) {
            return Ok(());
        }
        if let Some(expression) = definition(plan, position)? {
            self.expressions.push((expression, plan));
        } else if matches!(plan, LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_)) {
            self.columns.extend(plan.inputs().into_iter().map(|input| (input, position)));
        } else {
            self.find_in_inputs(&plan.schema().qualified_field(position).into(), plan);
        }
        Ok(())
    }

    fn find_in_inputs(&mut self, column: &Column, node: &'a LogicalPlan) {
        for input in node.inputs() {
            if let Some(position) = input.schema().maybe_index_of_column(column) {
                self.columns.push((input, position));
            }
        }
    }
}

/// The operands from which the type of an expression follows.
fn typing_operands(expression: &Expr) -> impl Iterator<Item = &Expr> {
    let operands: Vec<&Expr> = match expression {
        Expr::Alias(alias) => vec![&alias.expr],
        Expr::Negative(operand) => vec![operand],
        Expr::Cast(cast) if cast.field.name() != WRITTEN_INTEGER => vec![&cast.expr],
        Expr::BinaryExpr(binary) if binary.op.is_numerical_operators() => {
            vec![&binary.left, &binary.right]
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, result)| result);
            results.chain(&case.else_expr).map(Box::as_ref).collect()
        }
        Expr::ScalarFunction(call) if OF_ALL_ARGUMENTS.contains(&call.name()) => {
            call.args.iter().collect()
        }
        Expr::AggregateFunction(call) if OF_FIRST_ARGUMENT.contains(&call.func.name()) => {
            call.params.args.iter().take(1).collect()
        }
        Expr::WindowFunction(call) if OF_FIRST_ARGUMENT.contains(&call.fun.name()) => {
            call.params.args.iter().take(1).collect()
        }
        _ => Vec::new(),
    };
    operands.into_iter()
}

/// The expression with which a node computes a column. `None` if it passes the column on.
fn definition(plan: &LogicalPlan, position: usize) -> Result<Option<&Expr>> {
    let columns_behind = plan.schema().fields().len() - position - 1;
    Ok(match plan {
        LogicalPlan::Projection(projection) => projection.expr.get(position),
        LogicalPlan::Distinct(Distinct::On(distinct)) => distinct.select_expr.get(position),
        LogicalPlan::Window(window) => window.window_expr.iter().nth_back(columns_behind),
        LogicalPlan::Values(values) => values.values.first().and_then(|row| row.get(position)),
        LogicalPlan::Aggregate(aggregate) => {
            let keys = grouping_set_to_exprlist(&aggregate.group_expr)?;
            keys.get(position).copied().or(aggregate.aggr_expr.iter().nth_back(columns_behind))
        }
        _ => None,
    })
}
