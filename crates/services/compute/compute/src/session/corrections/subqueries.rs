//! DataFusion turns subqueries into joins. So one that stands for a value repeats the outer rows if it has several, and a
//! correlated one applies some operators to the rows of all outer rows at once.

use std::sync::Arc;

use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::functions_aggregate::expr_fn::{count, first_value};
use datafusion::logical_expr::expr::{Exists, InSubquery, SetComparison};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Expr, LogicalPlan, LogicalPlanBuilder, Operator, SkipType, col, lit,
};

use super::rewriter::Rewriter;
use crate::error::Error;
use crate::session::functions::Function;

impl Rewriter<'_> {
    pub(super) fn correct_subquery(&self, mut expression: Expr) -> Result<Expr> {
        match &mut expression {
            Expr::ScalarSubquery(subquery) => {
                let rows = subquery.subquery.clone();
                if let ([column], None | Some(2..)) =
                    (&rows.schema().columns()[..], rows.max_rows())
                {
                    let only = self.call(
                        Function::Single,
                        [col("__value"), col("__rows")],
                        rows.schema().field(0).data_type(),
                    )?;
                    let aggregates = [
                        first_value(column.clone().into(), Vec::new()).alias("__value"),
                        count(lit(1)).alias("__rows"),
                    ];
                    let counted =
                        LogicalPlanBuilder::from(rows).aggregate(Vec::<Expr>::new(), aggregates)?;
                    subquery.subquery = Arc::new(counted.project([only.alias("__only")])?.build()?);
                    check_correlated(&subquery.subquery, true)?;
                }
            }
            Expr::Exists(Exists { subquery, .. })
            | Expr::InSubquery(InSubquery { subquery, .. })
            | Expr::SetComparison(SetComparison { subquery, .. }) => {
                check_correlated(&subquery.subquery, false)?;
            }
            _ => {}
        }
        Ok(expression)
    }
}

/// Refuses the operators that must not be applied to rows that depend on the outer row.
pub(super) fn check_correlated(subquery: &LogicalPlan, is_scalar: bool) -> Result<()> {
    let checked = subquery.apply(|node| {
        let construct = match node {
            LogicalPlan::Limit(limit) if !matches!(limit.get_skip_type()?, SkipType::Literal(0)) => "OFFSET",
            LogicalPlan::Filter(filter) if filter.input.max_rows() == Some(1) => "a condition on an aggregate without GROUP BY",
            LogicalPlan::Aggregate(_) if node.exists(|it| Ok(compares_with_outer(it)))? => "another condition than = below an aggregate or a single value",
            LogicalPlan::Window(_) => "a window function",
            LogicalPlan::Aggregate(it) if matches!(it.group_expr[..], [Expr::GroupingSet(_)]) => "a grouping set",
            LogicalPlan::Aggregate(it) if it.group_expr.is_empty() && !is_scalar => "an aggregate without GROUP BY behind EXISTS, IN or ANY",
            _ => return Ok(TreeNodeRecursion::Continue),
        };
        if node.inputs()[0].exists(|it| Ok(it.contains_outer_reference()))? {
            return Err(Error::invalid(format!("{construct} is not supported in a subquery that uses columns of the outer query: write a join")).into());
        }
        Ok(TreeNodeRecursion::Jump)
    });
    checked.map(drop)
}

/// Whether a node is tied to the outer row by more than equalities. The optimizer may still find one in all sides of an `OR`.
fn compares_with_outer(node: &LogicalPlan) -> bool {
    let is_other = |it: &&Expr| {
        it.contains_outer()
            && !matches!(it, Expr::BinaryExpr(it) if matches!(it.op, Operator::Eq | Operator::Or))
    };
    matches!(node, LogicalPlan::Filter(filter) if split_conjunction(&filter.predicate).iter().any(is_other))
}
