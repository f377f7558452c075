//! Adds the parentheses with which the text of an expression keeps its grouping in today's dialect.

use datafusion::sql::sqlparser::ast::{BinaryOperator, CastKind, Expr, UnaryOperator};

use crate::sql::script::grammar::Binding;
use crate::sql::syntax::take;

/// Looks at the operands of one operator.
pub(super) fn add(expression: &mut Expr) {
    let own = binding(expression);
    let (left, right) = operands(expression);
    let weak_left = left.into_iter().filter(|operand| binding(operand) < own);
    let weak_right = right.into_iter().filter(|operand| binding(operand) <= own);
    for operand in weak_left.chain(weak_right) {
        *operand = Expr::Nested(take(operand).into());
    }
}

/// The operand before the operator, and those after it.
fn operands(expression: &mut Expr) -> (Option<&mut Expr>, Vec<&mut Expr>) {
    match expression {
        Expr::BinaryOp { left, right, .. }
        | Expr::IsDistinctFrom(left, right)
        | Expr::IsNotDistinctFrom(left, right)
        | Expr::Like { expr: left, pattern: right, .. }
        | Expr::ILike { expr: left, pattern: right, .. }
        | Expr::SimilarTo { expr: left, pattern: right, .. }
        | Expr::AtTimeZone { timestamp: left, time_zone: right } => (Some(left), vec![right]),
        Expr::Between { expr, low, high, .. } => (Some(expr), vec![low, high]),
        Expr::AllOp { left, .. }
        | Expr::AnyOp { left, .. }
        | Expr::InList { expr: left, .. }
        | Expr::InSubquery { expr: left, .. }
        | Expr::Cast { kind: CastKind::DoubleColon, expr: left, .. }
        | Expr::IsFalse(left)
        | Expr::IsNotFalse(left)
        | Expr::IsNotNull(left)
        | Expr::IsNotTrue(left)
        | Expr::IsNotUnknown(left)
        | Expr::IsNull(left)
        | Expr::IsTrue(left)
        | Expr::IsUnknown(left) => (Some(left), Vec::new()),
        // Two signs in a row would begin a comment.
        Expr::UnaryOp { expr, .. } => (None, vec![expr]),
        _ => (None, Vec::new()),
    }
}

fn binding(expression: &Expr) -> Binding {
    match expression {
        Expr::BinaryOp { op, .. } => binding_of(op),
        Expr::UnaryOp { op: UnaryOperator::Not, .. } | Expr::Exists { negated: true, .. } => {
            Binding::Not
        }
        Expr::IsDistinctFrom(..)
        | Expr::IsFalse(_)
        | Expr::IsNotDistinctFrom(..)
        | Expr::IsNotFalse(_)
        | Expr::IsNotNull(_)
        | Expr::IsNotTrue(_)
        | Expr::IsNotUnknown(_)
        | Expr::IsNull(_)
        | Expr::IsTrue(_)
        | Expr::IsUnknown(_) => Binding::Is,
        Expr::AllOp { .. } | Expr::AnyOp { .. } => Binding::Comparison,
        Expr::Between { .. }
        | Expr::ILike { .. }
        | Expr::InList { .. }
        | Expr::InSubquery { .. }
        | Expr::Like { .. }
        | Expr::SimilarTo { .. } => Binding::Membership,
        Expr::AtTimeZone { .. } => Binding::Zone,
        Expr::UnaryOp { .. } => Binding::Sign,
        Expr::Cast { kind: CastKind::DoubleColon, .. } => Binding::Cast,
        _ => Binding::Field,
    }
}

fn binding_of(operator: &BinaryOperator) -> Binding {
    use BinaryOperator::{
        And, Divide, Eq, Gt, GtEq, Lt, LtEq, Minus, Modulo, Multiply, NotEq, Or, Plus, Spaceship,
        Xor,
    };
    match operator {
        Or => Binding::Or,
        And => Binding::And,
        Eq | Gt | GtEq | Lt | LtEq | NotEq | Spaceship => Binding::Comparison,
        Xor => Binding::Xor,
        Minus | Plus => Binding::Sum,
        Divide | Modulo | Multiply => Binding::Product,
        _ => Binding::Other,
    }
}
