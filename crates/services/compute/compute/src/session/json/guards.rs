//! `jsonb_typeof(v) = 'array' AND jsonb_array_length(v) > 0` must not fail at other values. DataFusion computes both sides of `AND` and
//! `OR` for all rows of a batch, so this puts the right side into a `CASE`.
//!
//! The optimizer turns a `CASE` of booleans into `AND` and `OR` again, unless it has a subject: `CASE true WHEN ...`.

use std::mem::take;

use datafusion::common::tree_node::TreeNode;
use datafusion::error::Result;
use datafusion::logical_expr::utils::split_binary;
use datafusion::logical_expr::{Case, Expr, Operator, case, lit};

use super::functions::{Definition, Internal};

/// Computes `right` only in the rows that the tests of types in `left` leave undecided.
pub(super) fn protect(left: &Expr, operator: Operator, right: &mut Expr) -> Result<()> {
    if matches!(right, Expr::Case(_)) || !right.exists(|part| Ok(may_fail(part)))? {
        return Ok(());
    }
    let columns = right.column_refs();
    let mut guards = Vec::new();
    for condition in split_binary(left, operator) {
        // A condition with further columns may be that of a join, which must stay a plain comparison.
        let is_related = columns.is_subset(&condition.column_refs());
        let is_repeatable = !condition.is_volatile()
            && !condition.exists(|part| Ok(matches!(part, Expr::Case(_))))?;
        if is_related && is_repeatable && condition.exists(|part| Ok(asks_for_type(part)))? {
            guards.push(match operator {
                Operator::And => condition.clone().is_not_false(),
                _ => condition.clone().is_not_true(),
            });
        }
    }
    if let Some(is_undecided) = guards.into_iter().reduce(Expr::and) {
        *right = case(lit(true)).when(is_undecided, take(right)).end()?;
    }
    Ok(())
}

/// Keeps a `CASE` of booleans from computing the results that it does not choose.
pub(super) fn keep_lazy(case: &mut Case) -> Result<()> {
    let results = case.when_then_expr.iter().map(|(_, result)| result).chain(&case.else_expr);
    let mut can_fail = false;
    for result in results {
        can_fail |= result.exists(|part| Ok(may_fail(part)))?;
    }
    if can_fail && case.expr.is_none() {
        case.expr = Some(lit(true).into());
    }
    Ok(())
}

fn asks_for_type(expression: &Expr) -> bool {
    matches!(expression, Expr::ScalarFunction(call) if ["json_typeof", "jsonb_typeof"].contains(&call.name()))
}

fn may_fail(expression: &Expr) -> bool {
    let is_safe = asks_for_type(expression)
        || matches!(Internal::of(expression), Some(Internal::Get | Internal::GetText));
    matches!(expression, Expr::Cast(_)) || Definition::of(expression).is_some() && !is_safe
}
