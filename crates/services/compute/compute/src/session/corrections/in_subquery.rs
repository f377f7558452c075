//! `x IN (subquery)` is NULL if nothing matches and a NULL is involved. DataFusion takes it for false, except in a plain
//! `WHERE x NOT IN` without correlation. Where that shows, this turns it into `x = ANY (subquery)`, which is right but slower.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::logical_expr::expr::{InSubquery, SetComparison, SetQuantifier};
use datafusion::logical_expr::{
    BinaryExpr, Expr, LogicalPlan, LogicalPlanBuilder, Operator, Subquery,
};

/// Where an expression stands in a condition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// Below `AND`s alone.
    Conjunct,
    /// Below `AND`s and `OR`s, where NULL and false have the same effect.
    Disjunct,
}

pub(super) fn correct(filter: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    filter.map_expressions(|condition| correct_at(condition, Place::Conjunct))
}

fn correct_at(condition: Expr, place: Place) -> Result<Transformed<Expr>> {
    match &condition {
        Expr::BinaryExpr(BinaryExpr { op: Operator::And, .. }) => {
            condition.map_children(|it| correct_at(it, place))
        }
        Expr::BinaryExpr(BinaryExpr { op: Operator::Or, .. }) => {
            condition.map_children(|it| correct_at(it, Place::Disjunct))
        }
        Expr::InSubquery(InSubquery { negated, subquery, .. })
            if !negated || place == Place::Conjunct && subquery.outer_ref_columns.is_empty() =>
        {
            Ok(Transformed::no(condition))
        }
        _ => condition.transform_up(as_set_comparison),
    }
}

fn as_set_comparison(expression: Expr) -> Result<Transformed<Expr>> {
    let (expr, subquery, op, quantifier) = match expression {
        Expr::InSubquery(InSubquery { expr, subquery, negated: false }) => {
            (expr, subquery, Operator::Eq, SetQuantifier::Any)
        }
        Expr::InSubquery(InSubquery { expr, subquery, negated: true }) => {
            (expr, subquery, Operator::NotEq, SetQuantifier::All)
        }
        Expr::SetComparison(SetComparison { expr, subquery, op, quantifier }) => {
            (expr, subquery, op, quantifier)
        }
        other => return Ok(Transformed::no(other)),
    };
    // Without a name of its own, DataFusion confuses the subquery's column with the same one of the outer query.
    let column = subquery.subquery.schema().columns().into_iter().take(1);
    let renamed = column.map(|it| Expr::Column(it).alias("__compared"));
    let named = LogicalPlanBuilder::from(subquery.subquery).project(renamed)?.build()?;
    let subquery = Subquery { subquery: Arc::new(named), ..subquery };
    Ok(Transformed::yes(Expr::SetComparison(SetComparison::new(expr, subquery, op, quantifier))))
}
