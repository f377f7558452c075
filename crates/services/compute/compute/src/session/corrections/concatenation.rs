//! Plans `||` and the other operators of arrays before DataFusion does.
//!
//! DataFusion counts a negative index from the end, and takes `NULL` or `'{1,2}'` beside an array for one element. It also refuses
//! `||` of a number and a text in a dictionary, which is how pandas writes its categories.

use std::mem::take;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::functions::expr_fn::starts_with;
use datafusion::functions_nested::expr_fn::{array_element, array_has_any};
use datafusion::logical_expr::planner::{
    ExprPlanner, PlannerResult, RawBinaryExpr, RawFieldAccessExpr,
};
use datafusion::logical_expr::{Expr, ExprSchemable, GetFieldAccess, cast, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use super::times::text_of;
use crate::session::functions::AT_LEAST;

#[derive(Debug)]
pub(super) struct Planner;

impl ExprPlanner for Planner {
    fn plan_binary_op(
        &self,
        mut raw: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        use BinaryOperator::{
            ArrowAt, AtArrow, Eq, Gt, GtEq, Lt, LtEq, NotEq, PGOverlap, PGStartsWith, StringConcat,
        };
        if raw.op == StringConcat {
            raw.left = unpacked(raw.left, schema);
            raw.right = unpacked(raw.right, schema);
        }
        if matches!(
            raw.op,
            StringConcat | AtArrow | ArrowAt | PGOverlap | Eq | NotEq | Lt | LtEq | Gt | GtEq
        ) {
            type_like_array(&mut raw.left, &raw.right, schema);
            type_like_array(&mut raw.right, &raw.left, schema);
        }
        Ok(match raw.op {
            PGOverlap => PlannerResult::Planned(array_has_any(raw.left, raw.right)),
            PGStartsWith => PlannerResult::Planned(starts_with(raw.left, raw.right)),
            _ => PlannerResult::Original(raw),
        })
    }

    fn plan_field_access(
        &self,
        mut raw: RawFieldAccessExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawFieldAccessExpr>> {
        let is_list = || raw.expr.get_type(schema).is_ok_and(|found| found.is_list());
        match &mut raw.field_access {
            GetFieldAccess::ListIndex { key } if !is_positive(key) && is_list() => {
                let index = at_least(0, take(key));
                return Ok(PlannerResult::Planned(array_element(raw.expr, index)));
            }
            // Only DataFusion has strides.
            GetFieldAccess::ListRange { start, stop, stride } if **stride == lit(1_i64) => {
                **start = at_least(1, take(start));
                **stop = at_least(0, take(stop));
            }
            _ => {}
        }
        Ok(PlannerResult::Original(raw))
    }
}

fn unpacked(operand: Expr, schema: &DFSchema) -> Expr {
    match operand.get_type(schema) {
        Ok(DataType::Dictionary(_, values)) => cast(operand, *values),
        _ => operand,
    }
}

fn type_like_array(operand: &mut Expr, other: &Expr, schema: &DFSchema) {
    let is_untyped = operand.as_literal() == Some(&ScalarValue::Null)
        || text_of(operand).is_some_and(|text| text.starts_with('{'));
    if is_untyped
        && let Ok(DataType::List(item) | DataType::LargeList(item)) = other.get_type(schema)
    {
        *operand = cast(take(operand), DataType::new_list(item.data_type().clone(), true));
    }
}

fn is_positive(index: &Expr) -> bool {
    matches!(index.as_literal(), Some(ScalarValue::Int64(Some(1..))))
}

fn at_least(min: i64, index: Expr) -> Expr {
    if is_positive(&index) { index } else { AT_LEAST.call([index, lit(min)]) }
}
