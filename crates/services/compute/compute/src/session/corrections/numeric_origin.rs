//! Finds the type that an integer has in PostgreSQL, also through subqueries and views.
//!
//! Synod's literals are `BIGINT`, and its `extract` and `date_part` return integers. PostgreSQL's types decide whether a quotient has a
//! fraction: `sum(CASE ... THEN 1 END) / 3` has none, but `extract(month FROM day) / 3` has.

use std::collections::HashSet;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::utils::{grouping_set_to_exprlist, merge_schema};
use datafusion::logical_expr::{Distinct, Expr, ExprSchemable, LogicalPlan};

use super::formulas::parts_of;
use super::fractions::DIVIDEND;
use crate::numeric::digits_of;

/// The name of the field in a cast to an integer that the query has asked for. Casts that DataFusion adds have none.
pub(super) const WRITTEN_INTEGER: &str = "integer";

/// The alias that tells `extract` from `date_part`.
pub(super) const EXTRACT: &str = "extract";

/// A type of PostgreSQL. Two values have the later of their types in common.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// Or a smaller integer.
    #[default]
    Int,
    Bigint,
    Numeric,
    Float,
}

impl Origin {
    fn of_type(data_type: &DataType) -> Self {
        match data_type {
            DataType::Int64 | DataType::UInt32 | DataType::UInt64 => Self::Bigint,
            _ => Self::Int,
        }
    }

    /// That of `extract` or `date_part`.
    pub(super) fn of_field(call: &ScalarFunction) -> Self {
        let is_extract = call.func.aliases().iter().any(|alias| alias == EXTRACT);
        if is_extract { Self::Numeric } else { Self::Float }
    }
}

/// The functions whose result has the common type of their arguments.
const OF_ALL_ARGUMENTS: [&str; 8] =
    ["abs", "ceil", "coalesce", "floor", "greatest", "least", "make_array", "trunc"];

/// The aggregates and window functions whose result is `NUMERIC` if their first argument is.
const OF_FIRST_ARGUMENT: [&str; 10] = [
    "any_value",
    "array_agg",
    "first_value",
    "lag",
    "last_value",
    "lead",
    "max",
    "min",
    "nth_value",
    "sum",
];

/// The type that an integer expression of `node` has in PostgreSQL.
pub(super) fn origin_of(expression: &Expr, node: &LogicalPlan) -> Result<Origin> {
    search(expression, node).map(|search| search.found)
}

/// Whether some values of a decimal expression of `node` have fewer decimal places in PostgreSQL than its type has.
pub(super) fn has_mixed_scales(expression: &Expr, node: &LogicalPlan) -> Result<bool> {
    search(expression, node).map(|search| search.has_added_places)
}

fn search<'a>(expression: &'a Expr, node: &'a LogicalPlan) -> Result<Search<'a>> {
    let mut search = Search { expressions: vec![(expression, node)], ..Search::default() };
    loop {
        if let Some((expression, node)) = search.expressions.pop() {
            search.follow_expression(expression, node);
        } else if let Some((plan, position)) = search.columns.pop() {
            search.follow_column(plan, position)?;
        } else {
            return Ok(search);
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
    /// The common type of what has been followed to its end.
    found: Origin,
    has_added_places: bool,
}

impl<'a> Search<'a> {
    fn follow_expression(&mut self, expression: &'a Expr, node: &'a LogicalPlan) {
        match expression {
            Expr::Column(column) => self.find_in_inputs(column, node),
            Expr::ScalarSubquery(subquery) => self.columns.push((&subquery.subquery, 0)),
            other => {
                self.has_added_places |= adds_places(other, node);
                let operands = typing_operands(other);
                self.found = self.found.max(own_origin(other, node, operands.is_empty()));
                self.expressions.extend(operands.into_iter().map(|operand| (operand, node)));
            }
        }
    }

    fn follow_column(&mut self, plan: &'a LogicalPlan, position: usize) -> Result<()> {
        if !self.followed.insert((plan, position)) {
            return Ok(());
        }
        if let Some(expression) = definition(plan, position)? {
            self.expressions.push((expression, plan));
        } else if let LogicalPlan::Values(values) = plan {
            self.expressions.extend(values.values.iter().map(|row| (&row[position], plan)));
        } else if matches!(plan, LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_)) {
            self.columns.extend(plan.inputs().into_iter().map(|input| (input, position)));
        } else {
            self.find_in_inputs(&plan.schema().qualified_field(position).into(), plan);
        }
        Ok(())
    }

    fn find_in_inputs(&mut self, column: &Column, node: &'a LogicalPlan) {
        let known = self.columns.len();
        for input in node.inputs() {
            if let Some(position) = input.schema().maybe_index_of_column(column) {
                self.columns.push((input, position));
            }
        }
        if self.columns.len() == known
            && let Ok(field) = node.schema().qualified_field_from_column(column)
        {
            self.found = self.found.max(Origin::of_type(field.1.data_type()));
        }
    }
}

/// The least type of an expression, whatever its operands are.
fn own_origin(expression: &Expr, node: &LogicalPlan, is_leaf: bool) -> Origin {
    match expression {
        Expr::Literal(ScalarValue::Int64(integer), _) => {
            let is_big = integer.is_some_and(|integer| i32::try_from(integer).is_err());
            if is_big { Origin::Bigint } else { Origin::Int }
        }
        Expr::ScalarFunction(call) if call.name() == "date_part" => Origin::of_field(call),
        Expr::ScalarFunction(call) if call.name() == "round" => Origin::Numeric,
        _ if matches!(parts_of(expression), Some(("sum", ..))) => Origin::Bigint,
        _ if is_leaf => {
            let found = expression.get_type(&merge_schema(&node.inputs()));
            found.map_or(Origin::Int, |found| Origin::of_type(&found))
        }
        _ => Origin::Int,
    }
}

/// Whether it is a cast that gives a number the scale of others beside it.
fn adds_places(expression: &Expr, node: &LogicalPlan) -> bool {
    let Expr::Cast(cast) = expression else { return false };
    let DataType::Decimal128(_, scale @ 1..) = *cast.field.data_type() else { return false };
    let from = || digits_of(&cast.expr.get_type(&merge_schema(&node.inputs())).ok()?);
    cast.field.name().is_empty() && from().is_some_and(|(_, places)| places < scale.cast_unsigned())
}

/// The operands from which the type of an expression follows.
fn typing_operands(expression: &Expr) -> Vec<&Expr> {
    match expression {
        Expr::Alias(alias) => vec![&alias.expr],
        Expr::Negative(operand) => vec![operand],
        Expr::Cast(cast) if ["", DIVIDEND].contains(&cast.field.name().as_str()) => {
            vec![&cast.expr]
        }
        Expr::BinaryExpr(binary) if binary.op.is_numerical_operators() => {
            vec![&binary.left, &binary.right]
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, result)| result);
            results.chain(&case.else_expr).map(Box::as_ref).collect()
        }
        Expr::ScalarFunction(call) if call.name() == "nullif" => call.args.iter().take(1).collect(),
        Expr::ScalarFunction(call) if OF_ALL_ARGUMENTS.contains(&call.name()) => {
            call.args.iter().collect()
        }
        Expr::AggregateFunction(call) if OF_FIRST_ARGUMENT.contains(&call.func.name()) => {
            call.params.args.iter().take(1).collect()
        }
        Expr::WindowFunction(call) if OF_FIRST_ARGUMENT.contains(&call.fun.name()) => {
            // The third is the default of `lag` and `lead`.
            call.params.args.iter().step_by(2).collect()
        }
        _ => Vec::new(),
    }
}

/// The expression with which a node computes a column. `None` if it passes the column on.
fn definition(plan: &LogicalPlan, position: usize) -> Result<Option<&Expr>> {
    let columns_behind = plan.schema().fields().len() - position - 1;
    Ok(match plan {
        LogicalPlan::Projection(projection) => projection.expr.get(position),
        LogicalPlan::Distinct(Distinct::On(distinct)) => distinct.select_expr.get(position),
        LogicalPlan::Window(window) => window.window_expr.iter().nth_back(columns_behind),
        LogicalPlan::Aggregate(aggregate) => {
            let keys = grouping_set_to_exprlist(&aggregate.group_expr)?;
            keys.get(position).copied().or(aggregate.aggr_expr.iter().nth_back(columns_behind))
        }
        _ => None,
    })
}
