//! Within an expression of `ORDER BY`, a name means a column of the tables, even if the select list has an alias of that name.
//! DataFusion takes the alias, and so sorts `SELECT -x AS x ... ORDER BY x + 0` backwards.
//!
//! This moves such expressions into the select list, where aliases are unknown, and leaves them out of the answer.

use std::collections::HashSet;
use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    ExcludeSelectItem, Expr, GroupByExpr, Ident, OrderByKind, Query, SelectItem, SetExpr,
    TableFactor, VisitMut, VisitorMut, visit_expressions,
};

use super::{folded, select_from, standard};

/// Returns the statement with its sort keys in select lists, or `None` if it has no key that could be misread. The result is
/// invalid if a key does mean an alias, which DataFusion and DuckDB allow.
pub(in crate::sql) fn with_selected_sort_keys(statement: &Statement) -> Option<Statement> {
    let mut changed = statement.clone();
    let mut selector = Selector { has_changed: false };
    let ControlFlow::Continue(()) = standard(&mut changed)?.visit(&mut selector);
    selector.has_changed.then_some(changed)
}

struct Selector {
    has_changed: bool,
}

impl VisitorMut for Selector {
    type Break = Infallible;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Infallible> {
        let added = select_keys(query);
        if !added.is_empty() {
            leave_out(query, added);
            self.has_changed = true;
        }
        ControlFlow::Continue(())
    }
}

/// Returns the names of the columns that it has added to the select list.
fn select_keys(query: &mut Query) -> Vec<Ident> {
    let mut added = Vec::new();
    let SetExpr::Select(select) = query.body.as_mut() else { return added };
    let Some(OrderByKind::Expressions(keys)) = query.order_by.as_mut().map(|order| &mut order.kind)
    else {
        return added;
    };
    // A further column would change these groups.
    if select.distinct.is_some() || matches!(select.group_by, GroupByExpr::All(_)) {
        return added;
    }
    let aliases = HashSet::from_iter(select.projection.iter().filter_map(alias_of));
    for key in keys.iter_mut().filter(|key| uses_name(&key.expr, &aliases)) {
        let alias = Ident::new(format!("__key_{}", added.len()));
        let expr = std::mem::replace(&mut key.expr, Expr::Identifier(alias.clone()));
        select.projection.push(SelectItem::ExprWithAlias { expr, alias: alias.clone() });
        added.push(alias);
    }
    added
}

fn alias_of(item: &SelectItem) -> Option<String> {
    match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(folded(alias)),
        _ => None,
    }
}

/// Whether a key has a column with one of these names. A name alone does mean the alias.
fn uses_name(key: &Expr, names: &HashSet<String>) -> bool {
    match key {
        Expr::Identifier(_) => return false,
        Expr::Nested(inner) => return uses_name(inner, names),
        _ => {}
    }
    let searched = visit_expressions(key, |part| {
        let name = match part {
            Expr::Identifier(name) => Some(name),
            Expr::CompoundIdentifier(parts) => parts.last(),
            _ => None,
        };
        if name.is_some_and(|name| names.contains(&folded(name))) {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    searched.is_break()
}

/// Puts a query below one that has all its other columns, in the same order of rows.
fn leave_out(query: &mut Query, columns: Vec<Ident>) {
    let subquery = Box::new(query.clone());
    let rows = TableFactor::Derived { lateral: false, subquery, alias: None, sample: None };
    *query = *select_from("SELECT * FROM rows", rows);
    if let SetExpr::Select(select) = query.body.as_mut()
        && let [SelectItem::Wildcard(options)] = &mut select.projection[..]
    {
        options.opt_exclude =
            Some(ExcludeSelectItem::Multiple(columns.into_iter().map(Into::into).collect()));
    }
}
