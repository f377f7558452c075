//! Clauses that the parser accepts, and DataFusion ignores or refuses.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, GroupByExpr, GroupByWithModifier, Select, TableFactor,
};

use super::{binary, call, number};
use crate::error::Error;

pub(super) fn correct_grouping(select: &mut Select) -> Result<(), Error> {
    let (keys, modifiers) = match &mut select.group_by {
        GroupByExpr::Expressions(keys, modifiers) => (keys, modifiers),
        GroupByExpr::All(modifiers) if modifiers.is_empty() => return Ok(()),
        GroupByExpr::All(_) => return Err(unsupported_modifier()),
    };
    // `HAVING` makes one group of all rows. DataFusion does so only if there is an aggregate.
    if keys.is_empty()
        && let Some(condition) = select.having.take()
    {
        let has_count = binary(call("count", [number(1)]), BinaryOperator::GtEq, number(0));
        select.having =
            Some(binary(Expr::Nested(condition.into()), BinaryOperator::And, has_count));
    }
    let grouping_sets = match std::mem::take(modifiers)[..] {
        [] => return Ok(()),
        [GroupByWithModifier::Rollup] => Expr::Rollup,
        [GroupByWithModifier::Cube] => Expr::Cube,
        _ => return Err(unsupported_modifier()),
    };
    *keys = vec![grouping_sets(keys.drain(..).map(|key| vec![key]).collect())];
    Ok(())
}

fn unsupported_modifier() -> Error {
    Error::invalid("this modifier of GROUP BY is not supported: write GROUP BY GROUPING SETS (...)")
}

/// Adds the column of `WITH ORDINALITY` to a function in `FROM`, such as `generate_series`.
pub(super) fn add_ordinality(factor: &mut TableFactor) {
    let TableFactor::Table { with_ordinality: asks @ true, alias, .. } = factor else { return };
    *asks = false;
    let alias = alias.take();
    let numbered = super::select_from(
        "SELECT *, CAST(row_number() OVER () AS BIGINT) AS ordinality FROM rows",
        factor.clone(),
    );
    *factor = TableFactor::Derived { lateral: false, subquery: numbered, alias, sample: None };
}
