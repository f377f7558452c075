//! Simplifies the queries with which tools read the catalog.
//!
//! Most tables of the catalog are empty here, such as those of indexes and triggers. Queries for them use much that DataFusion
//! lacks, but they need no plan: an inner join with an empty table has no rows.

use std::ops::ControlFlow;

use datafusion::execution::FunctionRegistry;
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, FunctionArguments, GroupByExpr, Ident, JoinOperator, Query, Select,
    SelectItem, SetExpr, TableFactor, Value, Visit, Visitor,
};

use super::catalog::{self, Described};
use super::columns::{name_of, name_of_item};
use crate::sql::syntax::{call, parts_of};

/// Replaces the parts of a query that have no rows.
pub(super) fn drop_empty(query: &mut Query, context: &SessionContext) {
    if has_no_rows(&query.body, context) {
        query.order_by = None;
        clear(&mut query.body);
    }
}

fn clear(body: &mut SetExpr) {
    match body {
        SetExpr::SetOperation { left, right, .. } => {
            [left, right].into_iter().for_each(|it| clear(it))
        }
        SetExpr::Select(select) => {
            let Some(names) =
                select.projection.iter().map(name_of_item).collect::<Option<Vec<_>>>()
            else {
                return;
            };
            let null = |name| SelectItem::ExprWithAlias {
                expr: Expr::value(Value::Null),
                alias: Ident::with_quote('"', name),
            };
            (select.projection, select.from) = (names.into_iter().map(null).collect(), Vec::new());
            (select.selection, select.having, select.distinct) =
                (Some(Expr::value(Value::Boolean(false))), None, None);
            select.group_by = GroupByExpr::Expressions(Vec::new(), Vec::new());
        }
        _ => {}
    }
}

pub(super) fn simplify_subquery(expression: &mut Expr, context: &SessionContext) {
    match expression {
        Expr::Subquery(query) if has_no_rows(&query.body, context) => {
            *expression = Expr::value(Value::Null)
        }
        Expr::Exists { subquery, negated } if has_no_rows(&subquery.body, context) => {
            *expression = Expr::value(Value::Boolean(*negated))
        }
        Expr::Function(array) if matches!(&array.args, FunctionArguments::Subquery(query) if has_no_rows(&query.body, context)) => {
            *expression = call("make_array", [])
        }
        _ => {}
    }
}

fn has_no_rows(body: &SetExpr, context: &SessionContext) -> bool {
    use JoinOperator::{CrossJoin, Inner, Join, Left, LeftOuter};
    let is_empty = |factor: &TableFactor| match factor {
        TableFactor::Derived { subquery, .. } => has_no_rows(&subquery.body, context),
        // No table has options.
        TableFactor::Table { name, args: Some(call), .. }
            if parts_of(name) == [catalog::SCHEMA, "unnest"] =>
        {
            call.args.iter().all(|it| it.to_string().ends_with(".reloptions"))
        }
        other => catalog_table(other).is_some_and(|it| catalog::is_empty(&it)),
    };
    match body {
        SetExpr::SetOperation { left, right, .. } => {
            has_no_rows(right, context) && has_no_rows(left, context)
        }
        SetExpr::Select(select) => {
            let joins_nothing = select.from.iter().any(|from| {
                from.joins.iter().fold(is_empty(&from.relation), |is_left_empty, join| {
                    match join.join_operator {
                        Join(_) | Inner(_) | CrossJoin(_) => {
                            is_left_empty || is_empty(&join.relation)
                        }
                        Left(_) | LeftOuter(_) => is_left_empty,
                        _ => false,
                    }
                })
            });
            joins_nothing
                && (matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if !keys.is_empty())
                    || !is_aggregate(select, context))
        }
        _ => false,
    }
}

/// Whether a query has an aggregate among its own columns, and so has a row without any input.
fn is_aggregate(select: &Select, context: &SessionContext) -> bool {
    struct Search<'a> {
        context: &'a SessionContext,
        depth: usize,
    }
    impl Visitor for Search<'_> {
        type Break = ();

        fn pre_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
            self.depth += 1;
            ControlFlow::Continue(())
        }

        fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
            self.depth -= 1;
            ControlFlow::Continue(())
        }

        fn pre_visit_expr(&mut self, expression: &Expr) -> ControlFlow<()> {
            match expression {
                Expr::Function(call)
                    if self.depth == 0
                        && parts_of(&call.name)
                            .last()
                            .is_some_and(|it| self.context.udaf(it).is_ok()) =>
                {
                    ControlFlow::Break(())
                }
                _ => ControlFlow::Continue(()),
            }
        }
    }
    select.projection.visit(&mut Search { context, depth: 0 }).is_break()
}

pub(super) fn factors(select: &Select) -> impl Iterator<Item = &TableFactor> {
    select
        .from
        .iter()
        .flat_map(|from| from.joins.iter().map(|it| &it.relation).chain([&from.relation]))
}

pub(super) fn catalog_table(factor: &TableFactor) -> Option<String> {
    let TableFactor::Table { name, .. } = factor else { return None };
    catalog::table_named(name)
}

fn conjuncts(condition: &Expr) -> Vec<&Expr> {
    match condition {
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            [conjuncts(left), conjuncts(right)].concat()
        }
        Expr::Nested(inner) => conjuncts(inner),
        other => vec![other],
    }
}

/// The tables whose columns a query reads from the catalog. Each of them must be opened, so a condition on their names counts.
pub(super) fn described_tables(select: &Select) -> Vec<Described> {
    let count = |names: &[&str]| {
        factors(select).filter_map(catalog_table).filter(|it| names.contains(&&**it)).count()
    };
    let narrowed = || select.selection.iter().flat_map(conjuncts).find_map(named_tables);
    match count(&catalog::WITH_COLUMNS) {
        0 => Vec::new(),
        1 => narrowed().unwrap_or_else(|| vec![Described::All]),
        _ => vec![Described::All],
    }
}

fn named_tables(condition: &Expr) -> Option<Vec<Described>> {
    let (column, values, kind): (_, _, fn(String) -> Described) = match condition {
        Expr::BinaryOp { left, op: BinaryOperator::Eq, right } => {
            (left, std::slice::from_ref(&**right), Described::Named)
        }
        Expr::InList { expr, list, negated: false } => (expr, &list[..], Described::Named),
        Expr::Like { expr, pattern, negated: false, escape_char: None, .. }
        | Expr::BinaryOp { left: expr, op: BinaryOperator::PGLikeMatch, right: pattern } => {
            (expr, std::slice::from_ref(&**pattern), Described::Like)
        }
        _ => return None,
    };
    name_of(column).filter(|it| ["attrelid", "relname", "table_name"].contains(&&**it))?;
    values.iter().map(|it| literal(it).map(kind)).collect()
}

fn literal(expression: &Expr) -> Option<String> {
    match expression {
        Expr::Cast { expr, .. } | Expr::Nested(expr) => literal(expr),
        Expr::Value(value) => value.value.clone().into_string().or_else(|| Some(value.to_string())),
        _ => None,
    }
}
