//! `INTERSECT ALL` and `EXCEPT ALL` match each row with one equal row. DataFusion plans them as semi and anti joins, which match it
//! with all. This numbers equal rows on both sides, and joins by that number too.

use std::sync::Arc;

use datafusion::common::NullEquality;
use datafusion::error::Result;
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::{
    Expr, ExprFunctionExt, Join, JoinType, LogicalPlan, LogicalPlanBuilder, col,
};

use super::rewriter::Rewriter;
use crate::time::Zone;

/// Before optimization, only set operations are joins in which NULLs are equal. Without `ALL`, their left side is distinct.
pub(super) fn keeps_duplicates(join: &Join) -> bool {
    matches!(join.join_type, JoinType::LeftSemi | JoinType::LeftAnti)
        && join.null_equality == NullEquality::NullEqualsNull
        && !matches!(*join.left, LogicalPlan::Distinct(_))
        && !join.left.schema().has_column_with_unqualified_name(NUMBERS[0])
}

const NUMBERS: [&str; 2] = ["__left_duplicate", "__right_duplicate"];

pub(super) fn correct(join: Join, zone: &Zone) -> Result<LogicalPlan> {
    let columns = join.schema.columns().into_iter().map(Expr::Column);
    let (left_keys, right_keys) = join.on.iter().cloned().unzip();
    let left = numbered(join.left, left_keys, NUMBERS[0], zone)?;
    let right = numbered(join.right, right_keys, NUMBERS[1], zone)?;
    let on = [join.on, vec![(col(NUMBERS[0]), col(NUMBERS[1]))]].concat();
    let join = Join::try_new(
        left,
        right,
        on,
        join.filter,
        join.join_type,
        join.join_constraint,
        join.null_equality,
        false,
    )?;
    LogicalPlanBuilder::from(LogicalPlan::Join(join)).project(columns)?.build()
}

fn numbered(
    side: Arc<LogicalPlan>,
    mut keys: Vec<Expr>,
    name: &str,
    zone: &Zone,
) -> Result<Arc<LogicalPlan>> {
    let rewriter = Rewriter::above(&side, zone);
    keys.iter_mut().try_for_each(|it| rewriter.as_key(it))?;
    let number = row_number().partition_by(keys).build()?.alias(name);
    LogicalPlanBuilder::from(side).window([number])?.build().map(Arc::new)
}
