//! While it plans a statement, DataFusion takes `CASE WHEN c THEN '0' ELSE x END` for text, and so refuses its `sum`.

use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    CaseWhen, Expr, Value, visit_expressions, visit_expressions_mut,
};

use super::standard;

/// Begins each `CASE` whose first result is a literal with a branch that is never taken, and has a result with a type.
pub(in crate::sql) fn put_typed_results_first(statement: &mut Statement) {
    let Some(statement) = standard(statement) else { return };
    let ControlFlow::Continue(()) = visit_expressions_mut(statement, |expression| {
        if let Expr::Case { conditions, else_result, .. } = expression
            && conditions.first().is_some_and(|branch| is_untyped(&branch.result))
        {
            let mut results =
                conditions.iter().map(|branch| &branch.result).chain(else_result.as_deref());
            let typed =
                results.find(|result| !is_untyped(result) && !has_added_branch(result)).cloned();
            let never =
                typed.map(|result| CaseWhen { condition: Expr::value(Value::Null), result });
            conditions.splice(..0, never);
        }
        ControlFlow::<Infallible>::Continue(())
    });
}

fn is_untyped(result: &Expr) -> bool {
    matches!(result, Expr::Value(literal) if matches!(literal.value, Value::Null | Value::SingleQuotedString(_)))
}

/// Copying a result that has a copy itself would double the statement at each level.
fn has_added_branch(result: &Expr) -> bool {
    let searched = visit_expressions(result, |part| match part {
        Expr::Case { conditions, .. } if conditions[0].condition == Expr::value(Value::Null) => {
            ControlFlow::Break(())
        }
        _ => ControlFlow::Continue(()),
    });
    searched.is_break()
}
