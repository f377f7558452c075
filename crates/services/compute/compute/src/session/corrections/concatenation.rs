//! DataFusion refuses `||` of a number and a text in a dictionary, which is how pandas writes its categories. This unpacks the
//! dictionary.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, cast};
use datafusion::sql::sqlparser::ast::BinaryOperator;

#[derive(Debug)]
pub(super) struct Planner;

impl ExprPlanner for Planner {
    fn plan_binary_op(
        &self,
        mut raw: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        if raw.op == BinaryOperator::StringConcat {
            raw.left = unpacked(raw.left, schema);
            raw.right = unpacked(raw.right, schema);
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
