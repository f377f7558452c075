//! A join of DataFusion has one setting for all its keys that says whether NULLs are equal. Its rules mix keys of `=` and of
//! `IS NOT DISTINCT FROM` regardless. When they reorder inner joins, they also drop the keys that no longer fit, such as `a.x + b.x`.
//!
//! So before these rules, such keys become part of the join's condition again.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, NullEquality};
use datafusion::error::Result;
use datafusion::logical_expr::utils::{can_hash, conjunction};
use datafusion::logical_expr::{
    Expr, ExprSchemable, Join, JoinType, LogicalPlan, Operator, binary_expr,
};

/// Prepares a join for the rule that takes keys out of its condition.
pub(super) fn before_extraction(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match node {
        LogicalPlan::Join(join) if matches_nulls(&join) && join.filter.is_some() => {
            Ok(Transformed::yes(without_keys(join)))
        }
        other => Ok(Transformed::no(other)),
    }
}

/// Prepares a join for the rule that reorders inner joins.
pub(super) fn before_reordering(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match node {
        LogicalPlan::Join(join) if join.join_type == JoinType::Inner && !can_reorder(&join) => {
            Ok(Transformed::yes(without_keys(join)))
        }
        other => Ok(Transformed::no(other)),
    }
}

fn matches_nulls(join: &Join) -> bool {
    join.null_equality == NullEquality::NullEqualsNull
}

fn can_reorder(join: &Join) -> bool {
    let are_kept = |(left, right): &(Expr, Expr)| {
        is_kept(left, join.left.schema()) && is_kept(right, join.right.schema())
    };
    !matches_nulls(join) && join.on.iter().all(are_kept)
}

/// Whether a key fits in every order of the joins, because its columns are of one table.
fn is_kept(key: &Expr, side: &DFSchema) -> bool {
    let columns = Vec::from_iter(key.column_refs());
    let is_of_one_table = match &columns[..] {
        [] => false,
        [_] => true,
        [first, others @ ..] => {
            first.relation.is_some() && others.iter().all(|other| other.relation == first.relation)
        }
    };
    is_of_one_table && key.get_type(side).is_ok_and(|data_type| can_hash(&data_type))
}

fn without_keys(mut join: Join) -> LogicalPlan {
    let operator = if matches_nulls(&join) { Operator::IsNotDistinctFrom } else { Operator::Eq };
    let comparisons = join.on.drain(..).map(|(left, right)| binary_expr(left, operator, right));
    join.filter = conjunction(comparisons.chain(join.filter.take()));
    join.null_equality = NullEquality::NullEqualsNothing;
    LogicalPlan::Join(join)
}
