//! The value of a merged column. Its type is the common one of both sides, which only the planner knows.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{self as planned, ExprSchemable};
use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr};

use crate::sql::syntax::{binary, call};

/// An operator that no statement can contain: its left operand, in the common type of both.
const MERGED_WITH: &str = "MERGED WITH";

/// The sides of a join whose value the merged column can have.
#[derive(Clone, Copy)]
pub(super) enum Keeps {
    Left,
    Right,
    Both,
}

impl Keeps {
    pub(super) fn value(self, left: Expr, right: Expr) -> Expr {
        let merged_with = BinaryOperator::Custom(MERGED_WITH.to_owned());
        match self {
            Self::Left => binary(left, merged_with, right),
            Self::Right => binary(right, merged_with, left),
            Self::Both => call("coalesce", [left, right]),
        }
    }
}

/// Whether a merged value is computed from both sides, and so belongs to no table.
pub(super) fn is_computed(value: &Expr) -> bool {
    match value {
        Expr::BinaryOp { left: kept, .. } | Expr::Nested(kept) => is_computed(kept),
        other => matches!(other, Expr::Function(_)),
    }
}

/// Plans a merged value as a plain column if that has the common type. `GROUP BY` then takes either for the other.
#[derive(Debug)]
pub(in crate::sql) struct MergedValuePlanner;

impl ExprPlanner for MergedValuePlanner {
    fn plan_binary_op(
        &self,
        merged: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        if !matches!(&merged.op, BinaryOperator::Custom(name) if name == MERGED_WITH) {
            return Ok(PlannerResult::Original(merged));
        }
        let RawBinaryExpr { left: kept, right: other, .. } = merged;
        let value = if widens(&type_of(&kept, schema)?, &type_of(&other, schema)?) {
            // The other side has no value where this one has none.
            coalesce(vec![kept, other])
        } else {
            kept
        };
        Ok(PlannerResult::Planned(value))
    }
}

fn type_of(value: &planned::Expr, schema: &DFSchema) -> Result<DataType> {
    Ok(match value.get_type(schema)? {
        DataType::Dictionary(_, values) => *values,
        plain => plain,
    })
}

/// Whether the other side can change the type of the kept one.
fn widens(kept: &DataType, other: &DataType) -> bool {
    if kept.is_signed_integer() && other.is_signed_integer() {
        return kept.primitive_width() < other.primitive_width();
    }
    let are_numbers = kept.is_numeric() && other.is_numeric();
    let are_times = kept.is_temporal() && other.is_temporal();
    kept != other && (are_numbers || are_times || kept.is_null())
}
