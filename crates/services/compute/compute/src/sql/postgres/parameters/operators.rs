//! The types of parameters beside operators other than comparisons.
//!
//! The result of such an operator depends on both operands. So the marker gets its cast while the statement is planned.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::execution::SessionStateBuilder;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, cast};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::BinaryOperator;

use super::marker::{INTERVAL, Marker};
use crate::json::Kind;
use crate::time::is_span;

/// Puts the planner before those that would refuse an operand without a type.
pub(super) fn register(context: &SessionContext) {
    let mut builder = SessionStateBuilder::new_from_existing(context.state());
    builder.expr_planners().get_or_insert_default().insert(0, Arc::new(OperandCasts));
    *context.state_ref().write() = builder.build();
}

#[derive(Debug)]
struct OperandCasts;

impl ExprPlanner for OperandCasts {
    fn plan_binary_op(
        &self,
        RawBinaryExpr { op, left, right }: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let typed = |operand: Expr, other: &Expr| {
            let other = Marker::of(&operand).and_then(|_| other.get_type(schema).ok());
            match other.and_then(|other| operand_type(&op, &other)) {
                Some(of) => cast(operand, of),
                None => operand,
            }
        };
        let left = typed(left, &right);
        let right = match Marker::of(&right) {
            Some(_) if takes_keys(&op) => cast(right, DataType::new_list(DataType::Utf8, true)),
            _ => typed(right, &left),
        };
        Ok(PlannerResult::Original(RawBinaryExpr { op, left, right }))
    }
}

/// Whether the right operand is a path or a list of keys in JSON.
fn takes_keys(operator: &BinaryOperator) -> bool {
    use BinaryOperator::{HashArrow, HashLongArrow, HashMinus, QuestionAnd, QuestionPipe};
    matches!(operator, HashArrow | HashLongArrow | HashMinus | QuestionAnd | QuestionPipe)
}

/// PostgreSQL assumes the type of the other operand if it has an operator for that. So `now() - $1` subtracts a time.
fn operand_type(operator: &BinaryOperator, other: &DataType) -> Option<DataType> {
    use BinaryOperator as Sign;
    match operator {
        Sign::Arrow | Sign::LongArrow | Sign::Question | Sign::Minus
            if Kind::of(other).is_some() =>
        {
            Some(DataType::Utf8)
        }
        _ if Kind::of(other).is_some() => Some(other.clone()),
        Sign::StringConcat if other.is_list() || other.is_binary() => Some(other.clone()),
        Sign::StringConcat
        | Sign::Arrow
        | Sign::LongArrow
        | Sign::Question
        | Sign::PGLikeMatch
        | Sign::PGILikeMatch
        | Sign::PGNotLikeMatch
        | Sign::PGNotILikeMatch
        | Sign::PGRegexMatch
        | Sign::PGRegexIMatch
        | Sign::PGRegexNotMatch
        | Sign::PGRegexNotIMatch => Some(DataType::Utf8),
        _ if other.is_null() => None,
        Sign::Plus if matches!(other, DataType::Date32 | DataType::Date64) => Some(DataType::Int32),
        Sign::Plus if other.is_temporal() => Some(INTERVAL),
        Sign::Multiply | Sign::Divide if is_span(other) => Some(DataType::Float64),
        Sign::Plus
        | Sign::Minus
        | Sign::Multiply
        | Sign::Divide
        | Sign::Modulo
        | Sign::AtArrow
        | Sign::ArrowAt => Some(other.clone()),
        _ => None,
    }
}
