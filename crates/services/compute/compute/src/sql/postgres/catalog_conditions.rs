//! Rewrites the conditions in tools' queries that DataFusion cannot plan. Queries of other tables stay as they are.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CaseWhen, Expr, Query, Select, SetExpr, Value, VisitMut, visit_expressions_mut,
};

use super::catalog_queries::{catalog_table, factors};
use super::columns::name_of;
use super::templates::{expression_with, query_around};
use crate::sql::syntax::take;

/// The columns of `pg_type` that name functions. PostgreSQL compares them by their OIDs, and prints 0 as `-`.
const FUNCTION_COLUMNS: [&str; 8] = [
    "typanalyze",
    "typinput",
    "typmodin",
    "typmodout",
    "typoutput",
    "typreceive",
    "typsend",
    "typsubscript",
];

/// The values of `typtype` that no type has: those of composite types, domains and enums.
const ABSENT_KINDS: [&str; 3] = ["c", "d", "e"];

pub(super) fn rewrite_select(select: &mut Select) {
    if !reads_catalog(select) {
        return;
    }
    for_each_expression(&mut select.selection, compare_function_by_name);
    for_each_expression(&mut select.projection, compare_function_by_name);
    for_each_branch(&mut select.projection, drop_absent_kind);
    for_each_branch(&mut select.projection, collect_subquery);
}

pub(super) fn rewrite_order(query: &mut Query) {
    if query.body.as_select().is_some_and(reads_catalog) {
        for_each_branch(&mut query.order_by, collect_subquery);
    }
}

fn reads_catalog(select: &Select) -> bool {
    !select.from.is_empty() && factors(select).all(|factor| catalog_table(factor).is_some())
}

fn for_each_expression(clause: &mut impl VisitMut, rewrite: impl Fn(&mut Expr)) {
    let _: ControlFlow<()> = visit_expressions_mut(clause, |expression| {
        rewrite(expression);
        ControlFlow::Continue(())
    });
}

/// Visits the branches of each `CASE` that tests conditions.
fn for_each_branch(clause: &mut impl VisitMut, rewrite: fn(&mut CaseWhen)) {
    for_each_expression(clause, |expression| {
        if let Expr::Case { operand: None, conditions, .. } = expression {
            conditions.iter_mut().for_each(rewrite);
        }
    });
}

/// Turns `typreceive != 0` into `typreceive != '-'`.
fn compare_function_by_name(expression: &mut Expr) {
    if let Expr::BinaryOp { left, op: BinaryOperator::Eq | BinaryOperator::NotEq, right } =
        expression
        && name_of(left).is_some_and(|column| FUNCTION_COLUMNS.contains(&&*column))
        && let Expr::Value(literal) = &mut **right
        && matches!(&literal.value, Value::Number(digits, _) if digits == "0")
    {
        literal.value = Value::SingleQuotedString("-".to_owned());
    }
}

/// Drops a subquery that describes a kind of type which does not exist here.
fn drop_absent_kind(branch: &mut CaseWhen) {
    if let Expr::BinaryOp { left, op: BinaryOperator::Eq, right } = &branch.condition
        && name_of(left).is_some_and(|column| column == "typtype")
        && let Expr::Value(literal) = &**right
        && matches!(&literal.value, Value::SingleQuotedString(kind) if ABSENT_KINDS.contains(&&**kind))
        && matches!(branch.result, Expr::Subquery(_))
    {
        branch.result = Expr::value(Value::Null);
    }
}

/// Turns `WHEN x IN (SELECT ...)` into a search in an array. The two differ only between NULL and false, which `WHEN` ignores.
fn collect_subquery(branch: &mut CaseWhen) {
    let mut condition = &mut branch.condition;
    while let Expr::Nested(inner) = condition {
        condition = inner;
    }
    if let Expr::InSubquery { expr, subquery, negated: false } = condition {
        let rows = SetExpr::Query(subquery.clone());
        let array =
            query_around("SELECT array_agg(item) FROM (VALUES (NULL)) AS listed (item)", rows);
        let operands = vec![take(expr), Expr::Subquery(array.into())];
        *condition = expression_with("array_has($last, $1)", operands);
    }
}
