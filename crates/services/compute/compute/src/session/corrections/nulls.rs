//! DataFusion's simplifier forgets NULL when it merges lists of `IN`, and in `x # x`. This hides such expressions
//! from it.

use std::mem::take;

use datafusion::error::Result;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator, lit};

use super::rewriter::Rewriter;

impl Rewriter<'_> {
    pub(super) fn keep_nulls(&self, mut expression: Expr) -> Result<Expr> {
        match &mut expression {
            // DataFusion evaluates the items without rows, and takes a `CASE` that then gives NULL for a constant.
            Expr::InList(list) if list.list.iter().any(Expr::any_column_refs) => {
                let (varying, constant): (Vec<_>, _) =
                    take(&mut list.list).into_iter().partition(Expr::any_column_refs);
                let first = if constant.is_empty() {
                    lit(false)
                } else {
                    self.hidden(list.expr.clone().in_list(constant, false))?
                };
                let any = varying
                    .into_iter()
                    .fold(first, |any, item| any.or(Expr::eq((*list.expr).clone(), item)));
                return self.hidden(if list.negated { !any } else { any });
            }
            // Lists are merged by how their items are written.
            Expr::InList(list) if list.list.iter().any(|it| self.is_nullable(it)) => {
                return self.hidden(expression);
            }
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                let is_list = |it: &Expr| {
                    matches!(
                        (it, *op),
                        (Expr::InList(_) | Expr::Not(_), _)
                            | (
                                Expr::BinaryExpr(BinaryExpr { op: Operator::Or, .. }),
                                Operator::And
                            )
                    )
                };
                match op {
                    Operator::And | Operator::Or
                        if is_list(left)
                            && is_list(right)
                            && left.column_refs() == right.column_refs() =>
                    {
                        **right = self.hidden(take(right))?
                    }
                    Operator::BitwiseXor => **right = self.hidden(take(right))?,
                    _ => {}
                }
            }
            _ => {}
        }
        Ok(expression)
    }
}
