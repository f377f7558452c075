//! Refuses the expressions and plans whose planning would take exponential time or memory, before that is spent.

use std::collections::{HashMap, HashSet};
use std::fmt::Display;

use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema};
use datafusion::error::Result;
use datafusion::logical_expr::{Case, Expr, LogicalPlan, Operator, Projection};

use super::interruption::checkpoint;
use crate::error::Error;
use crate::limits::{
    EXPANSION_FACTOR_MAX, EXPANSION_PARTS_MAX, PUSHED_PARTS_MAX, REPEATED_OPERATORS_MAX,
};

/// The names of the functions that DataFusion turns into a `CASE`, with two copies of all arguments but the last.
pub(super) const COALESCING: [&str; 2] = ["coalesce", "nvl"];

/// PostgreSQL's clients get this error with the SQLSTATE 54001.
pub(crate) fn too_complex(reason: impl Display, remedy: &str) -> Error {
    Error::invalid(format!("the statement is too complex: {reason}; {remedy}"))
}

/// Fails if an expression of `written` parts has the cost of too many more.
pub(crate) fn check_expansion(written: usize, expanded: usize) -> Result<(), Error> {
    let limit = EXPANSION_PARTS_MAX + EXPANSION_FACTOR_MAX * written;
    if expanded > limit {
        return Err(too_complex(
            format!(
                "an expression of {written} parts nests so deeply that it expands to more than {limit}"
            ),
            "compute an inner part in a subquery in FROM",
        ));
    }
    checkpoint()
}

/// The work for an expression, in visits of its parts.
///
/// DataFusion keeps no types, and some of its walks visit an operand twice:
/// - For a `CASE`, it finds the type and the nullability in two walks, each of which finds both for any call on its way.
/// - For the nullability of a `CASE` without an operand, it walks each condition several times.
/// - For the nullability of a physical cast, it walks the operand twice, down to the next call.
#[derive(Clone, Copy, Default)]
pub(crate) struct Cost {
    parts: usize,
    /// To find the type.
    typing: usize,
    /// To find the nullability.
    nullability: usize,
    /// To find both.
    both: usize,
    /// To find the nullability of the physical expression.
    physical: usize,
}

/// How often DataFusion walks a condition of `CASE`, if that compares a value.
const CONDITION_WALKS: usize = 3;

impl Cost {
    pub(crate) fn of_call(operands: &[Self]) -> Self {
        let both = 1 + total(operands, |operand| operand.both);
        Self {
            parts: 1 + total(operands, |operand| operand.parts),
            typing: both,
            nullability: both,
            both,
            physical: 1 + total(operands, |operand| operand.physical),
        }
    }

    /// `first_result` is among the operands. Those of a searched `CASE`, which compares no value, begin with a condition.
    pub(crate) fn of_case(operands: &[Self], first_result: Self, is_searched: bool) -> Self {
        let typing = 1 + first_result.typing;
        let mut nullability = 1 + total(operands, |operand| operand.nullability);
        if is_searched {
            let conditions = operands.chunks_exact(2).map(|branch| branch[0].nullability);
            nullability += (CONDITION_WALKS - 1) * conditions.sum::<usize>();
        }
        Self { typing, nullability, both: typing + nullability, ..Self::of_call(operands) }
    }

    /// Whether the work has doubled several times.
    pub(crate) fn is_multiplied(self) -> bool {
        self.both.max(self.physical) > EXPANSION_PARTS_MAX / 16 + 4 * self.parts
    }

    pub(crate) fn check(self) -> Result<(), Error> {
        check_expansion(self.parts, self.both.max(self.physical))
    }

    fn twice(self) -> Self {
        Self {
            typing: 2 * self.typing,
            nullability: 2 * self.nullability,
            both: 2 * self.both,
            ..self
        }
    }
}

fn total(operands: &[Cost], part: fn(&Cost) -> usize) -> usize {
    operands.iter().map(part).sum()
}

/// Fails if the optimizer's copies of operands would multiply the work for an expression.
pub(super) fn check_expression(expression: &Expr) -> Result<()> {
    cost_of(expression, &Inlined::new()).map(drop)
}

/// The columns that expressions will replace, with the costs of those.
type Inlined = HashMap<Column, Cost>;

/// Fails if merging a select list with those directly below it would multiply the work for an expression.
pub(super) fn check_merging(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if let LogicalPlan::Projection(projection) = &node
        && matches!(*projection.input, LogicalPlan::Projection(_))
    {
        merged_costs(projection)?;
    }
    Ok(Transformed::no(node))
}

fn merged_costs(projection: &Projection) -> Result<Inlined> {
    let mut inlined = match projection.input.as_ref() {
        LogicalPlan::Projection(below) => merged_costs(below)?,
        _ => Inlined::new(),
    };
    // DataFusion computes a column only once if it is used several times.
    let mut uses = Default::default();
    for expression in &projection.expr {
        expression.add_column_ref_counts(&mut uses);
    }
    inlined.retain(|column, _| uses.get(column) == Some(&1));
    costs_of_columns(&projection.schema, &projection.expr, &inlined)
}

fn costs_of_columns(schema: &DFSchema, values: &[Expr], inlined: &Inlined) -> Result<Inlined> {
    let columns = schema.columns().into_iter().zip(values);
    let cost = |(column, value): (Column, &Expr)| match value {
        Expr::Alias(alias) => Ok((column, cost_of(&alias.expr, inlined)?)),
        _ => Ok((column, cost_of(value, inlined)?)),
    };
    columns.map(cost).collect()
}

/// Whether a condition stays cheap below a select list or a `GROUP BY`, whose `values` replace the first columns of `schema`.
pub(super) fn is_cheap_below(condition: &Expr, schema: &DFSchema, values: &[Expr]) -> bool {
    let below = costs_of_columns(schema, values, &Inlined::new())
        .and_then(|inlined| cost_of(condition, &inlined));
    let (Ok(above), Ok(below)) = (cost_of(condition, &Inlined::new()), below) else { return false };
    below.both <= above.both + PUSHED_PARTS_MAX
}

fn cost_of(expression: &Expr, inlined: &Inlined) -> Result<Cost> {
    if let Some(cost) = expression.try_as_col().and_then(|column| inlined.get(column)) {
        return Ok(*cost);
    }
    let mut operands = Vec::new();
    expression.apply_children(|operand| {
        operands.push(cost_of(operand, inlined)?);
        Ok(TreeNodeRecursion::Continue)
    })?;
    for operand in &mut operands[..copied_operands(expression)] {
        *operand = operand.twice();
    }
    let plain = Cost::of_call(&operands);
    let cost = match expression {
        Expr::Case(case) => Cost::of_case(
            &operands,
            operands[first_result(case).min(operands.len() - 1)],
            case.expr.is_none(),
        ),
        Expr::Cast(cast) if !matches!(*cast.expr, Expr::Cast(_)) => {
            Cost { physical: 2 * plain.physical, ..plain }
        }
        Expr::ScalarFunction(call) if !COALESCING.contains(&call.name()) => {
            Cost { physical: 1, ..plain }
        }
        _ => plain,
    };
    cost.check()?;
    Ok(cost)
}

/// The position among the operands of the first result with a type, or one behind all branches.
fn first_result(case: &Case) -> usize {
    let is_untyped =
        |result: &Expr| result.as_literal().is_some_and(|value| value.data_type().is_null());
    let untyped = case.when_then_expr.iter().take_while(|(_, result)| is_untyped(result)).count();
    usize::from(case.expr.is_some()) + 2 * untyped + 1
}

/// The number of leading operands that DataFusion copies, or visits twice.
fn copied_operands(expression: &Expr) -> usize {
    match expression {
        Expr::Alias(_) | Expr::Between(_) => 1,
        Expr::ScalarFunction(call) if COALESCING.contains(&call.name()) => {
            call.args.len().saturating_sub(1)
        }
        _ => 0,
    }
}

pub(super) fn count_parts(expression: &Expr) -> usize {
    let mut parts = 0;
    let counted = expression.apply(|_| {
        parts += 1;
        Ok(TreeNodeRecursion::Continue)
    });
    counted.expect("counting cannot fail");
    parts
}

/// Whether an expression can be a link of a long chain. Measuring each link would take quadratic time, and nothing copies its operands.
pub(super) fn is_link(expression: &Expr) -> bool {
    use Operator::{And, Minus, Multiply, Or, Plus, StringConcat};
    matches!(expression, Expr::BinaryExpr(link) if matches!(link.op, And | Minus | Multiply | Or | Plus | StringConcat))
}

/// Fails if a plan repeats too much. A view or a `WITH` query is planned once, and each place that names it shares that plan.
/// Every later step works on each place.
pub(crate) fn check_repetitions(plan: &LogicalPlan) -> Result<()> {
    let mut seen = HashSet::new();
    let mut repeated = 0;
    plan.apply_with_subqueries(|node| {
        if !seen.insert(std::ptr::from_ref(node)) {
            repeated += 1;
        }
        if repeated > REPEATED_OPERATORS_MAX {
            let reason = format!(
                "its views and WITH queries are named so often that they repeat more than {REPEATED_OPERATORS_MAX} operators"
            );
            return Err(too_complex(reason, "store one of them with COPY, and query that").into());
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(checkpoint()?)
}
