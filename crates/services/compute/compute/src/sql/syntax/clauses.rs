//! Clauses that the parser accepts, and DataFusion ignores or refuses.

use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Distinct, Expr, FunctionArg, FunctionArgExpr, GroupByExpr, GroupByWithModifier,
    Select, SelectItem, TableAliasColumnDef, TableFactor, Value, ValueWithSpan, VisitMut,
    VisitorMut,
};

use super::{binary, call, number, parts_of, standard};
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

/// A number in `DISTINCT ON` is a position in the select list, as in `ORDER BY`. DataFusion takes it for a constant.
pub(super) fn resolve_distinct_positions(select: &mut Select) -> Result<(), Error> {
    let Some(Distinct::On(keys)) = &mut select.distinct else { return Ok(()) };
    for key in keys {
        let Expr::Value(ValueWithSpan { value: Value::Number(digits, _), .. }) = key else {
            continue;
        };
        let items =
            digits.parse().ok().and_then(|position: usize| select.projection.get(..position));
        let values: Option<Vec<_>> =
            items.and_then(|items| items.iter().map(reference_to).collect());
        *key = values.and_then(|mut values| values.pop()).ok_or_else(|| {
            Error::invalid(format!(
                "DISTINCT ON ({digits}) is not supported unless the select list has that position before any *: name the column"
            ))
        })?;
    }
    Ok(())
}

/// How another clause names an item of the select list. `None` for a `*`.
fn reference_to(item: &SelectItem) -> Option<Expr> {
    match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(Expr::Identifier(alias.clone())),
        SelectItem::UnnamedExpr(value) => Some(value.clone()),
        _ => None,
    }
}

/// Removes the word from `LATERAL unnest(...)`, which DataFusion takes for a call of an unknown function. `unnest` is always lateral.
pub(super) fn plain_unnest(factor: &mut TableFactor) {
    let TableFactor::Function { name, args, with_ordinality, alias, .. } = factor else { return };
    let array = |argument: &FunctionArg| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(array)) => Some(array.clone()),
        _ => None,
    };
    if parts_of(name) == ["unnest"]
        && let Some(array_exprs) = args.iter().map(array).collect()
    {
        *factor = TableFactor::UNNEST {
            alias: alias.take(),
            array_exprs,
            with_offset: false,
            with_offset_alias: None,
            with_ordinality: *with_ordinality,
        };
    }
}

/// Gives the column of each `unnest(array) AS name` that name, as PostgreSQL does.
pub(in crate::sql) fn name_unnested_columns(statement: &mut Statement) {
    struct Namer;

    impl VisitorMut for Namer {
        type Break = Infallible;

        fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Infallible> {
            if let TableFactor::UNNEST { alias: Some(alias), array_exprs, .. } = factor
                && alias.columns.is_empty()
                && array_exprs.len() == 1
            {
                alias
                    .columns
                    .push(TableAliasColumnDef { name: alias.name.clone(), data_type: None });
            }
            ControlFlow::Continue(())
        }
    }

    if let Some(statement) = standard(statement) {
        let ControlFlow::Continue(()) = statement.visit(&mut Namer);
    }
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
