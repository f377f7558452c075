//! DataFusion plans `DISTINCT ON` with one `first_value` for each column. Of rows that tie, each can choose another, and a key
//! that is named twice makes it panic. This numbers the rows of each key, and keeps the first.

use datafusion::error::Result;
use datafusion::logical_expr::{DistinctOn, LogicalPlan, ident, lit};

use super::plans::{self, Names};

pub(super) fn correct(distinct: DistinctOn, names: &mut Names) -> Result<LogicalPlan> {
    let DistinctOn { on_expr: keys, select_expr: columns, sort_expr, input, schema } = distinct;
    let mut key_order = sort_expr.unwrap_or_default();
    let mut row_order = key_order.split_off(keys.len().min(key_order.len()));
    row_order.retain(|sort| !keys.contains(&sort.expr));

    let number = names.fresh("number");
    let numbered = plans::number_rows(plans::owned(input), keys, row_order, &number)?;
    let first_rows = plans::filter(numbered, Some(ident(number).eq(lit(1))))?;
    plans::project(plans::sort(first_rows, key_order), plans::named_like(columns, &schema))
}
