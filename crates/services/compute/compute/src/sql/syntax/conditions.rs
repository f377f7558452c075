//! Conditions that DataFusion evaluates without SQL's rules for NULL.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::BinaryOperator::{
    self, And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or,
};
use datafusion::sql::sqlparser::ast::{Expr, visit_expressions};

use super::{binary, parts_of, plain_arguments, take};
use crate::error::Error;
use crate::limits::SQL_BYTES_MAX;
use crate::sql::limits::ROW_VALUES_MAX;

/// Compares rows such as `(a, b)` value by value. DataFusion compares structs, in which NULL is the least value.
pub(super) fn expand_rows(expression: &mut Expr) -> Result<(), Error> {
    spell_rows_as_tuples(expression);
    let each = |row: &[Expr], test: fn(Box<Expr>) -> Expr| {
        joined(row.iter().map(|it| test(it.clone().into())).collect(), &And)
    };
    let (Expr::BinaryOp { left: first, .. }
    | Expr::InList { expr: first, .. }
    | Expr::IsNull(first)
    | Expr::IsNotNull(first)
    | Expr::Between { expr: first, .. }
    | Expr::InSubquery { expr: first, .. }) = &*expression
    else {
        return Ok(());
    };
    let Expr::Tuple(row) = &**first else { return Ok(()) };
    let expanded = match &*expression {
        // The comparison of a struct with a row.
        Expr::BinaryOp { right, .. } if !matches!(**right, Expr::Tuple(_)) => return Ok(()),
        _ if !is_flat(row) => None,
        Expr::BinaryOp { op, right, .. } => compared(row, op, right),
        Expr::InList { list, negated, .. }
            if (1..=SQL_BYTES_MAX / first.to_string().len()).contains(&list.len()) =>
        {
            let (op, connective) = if *negated { (NotEq, And) } else { (Eq, Or) };
            list.iter()
                .map(|it| compared(row, &op, it))
                .collect::<Option<_>>()
                .map(|it| joined(it, &connective))
        }
        Expr::IsNull(_) => Some(each(row, Expr::IsNull)),
        Expr::IsNotNull(_) => Some(each(row, Expr::IsNotNull)),
        _ => None,
    };
    *expression = expanded.ok_or_else(|| Error::invalid("this comparison of rows such as (a, b) is not supported: compare their values, or write a join"))?;
    Ok(())
}

/// In a condition, `ROW(a, b)` means `(a, b)`.
fn spell_rows_as_tuples(condition: &mut Expr) {
    let operands: Vec<&mut Expr> = match condition {
        Expr::BinaryOp { left, op: Eq | NotEq | Lt | LtEq | Gt | GtEq, right } => vec![left, right],
        Expr::InList { expr, list, .. } => list.iter_mut().chain([&mut **expr]).collect(),
        Expr::IsNull(row) | Expr::IsNotNull(row) => vec![row],
        _ => return,
    };
    let is_row =
        |operand: &Expr| matches!(operand, Expr::Function(call) if parts_of(&call.name) == ["row"]);
    if !operands.iter().all(|operand| is_row(operand) || matches!(operand, Expr::Tuple(_))) {
        return;
    }
    for operand in operands {
        if let Expr::Function(call) = operand
            && let Some(values) = plain_arguments(call)
        {
            *operand = Expr::Tuple(values.into_iter().map(take).collect());
        }
    }
}

/// Values are copied, so rows within rows would grow exponentially.
fn is_flat(row: &Vec<Expr>) -> bool {
    (1..=ROW_VALUES_MAX).contains(&row.len())
        && visit_expressions(row, |it| {
            if let Expr::Tuple(_) = it { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
        .is_continue()
}

fn compared(row: &[Expr], op: &BinaryOperator, other: &Expr) -> Option<Expr> {
    let Expr::Tuple(other) = other else { return None };
    let last = (row.len() == other.len() && is_flat(other)).then(|| row.len() - 1)?;
    let pair =
        |at: usize, op: &BinaryOperator| binary(row[at].clone(), op.clone(), other[at].clone());
    (0..last).try_rfold(pair(last, op), |rest, at| match op {
        Eq => Some(binary(pair(at, op), And, rest)),
        NotEq => Some(binary(pair(at, op), Or, rest)),
        Lt | LtEq => Some(binary(pair(at, &Lt), Or, binary(pair(at, &Eq), And, rest))),
        Gt | GtEq => Some(binary(pair(at, &Gt), Or, binary(pair(at, &Eq), And, rest))),
        _ => None,
    })
}

/// A balanced tree of at least one condition.
fn joined(mut conditions: Vec<Expr>, op: &BinaryOperator) -> Expr {
    if conditions.len() == 1 {
        return conditions.remove(0);
    }
    let second = conditions.split_off(conditions.len() / 2);
    binary(joined(conditions, op), op.clone(), joined(second, op))
}
