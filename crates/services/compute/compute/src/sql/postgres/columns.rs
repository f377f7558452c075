//! Names the columns of results as PostgreSQL does. It allows equal names and DataFusion does not, so those get a hidden suffix.

use std::collections::HashSet;

use datafusion::sql::sqlparser::ast::{
    Expr, GroupByExpr, Ident, Query, Select, SelectItem, SetExpr,
};

use crate::sql::syntax::{folded, parts_of, take};

/// Begins the suffix. No statement can contain it.
const HIDDEN: char = '\0';

/// The name that a client sees for a field of a result.
#[must_use]
pub fn column_name(field: &str) -> &str {
    field.split(HIDDEN).next().unwrap_or_default()
}

pub(super) fn name_of_item(item: &SelectItem) -> Option<String> {
    match item {
        SelectItem::UnnamedExpr(expression) => {
            Some(name_of(expression).unwrap_or_else(|| "?column?".to_owned()))
        }
        SelectItem::ExprWithAlias { alias, .. } => Some(folded(alias)),
        _ => None,
    }
}

pub(super) fn name_of(expression: &Expr) -> Option<String> {
    match expression {
        Expr::Identifier(name) => Some(folded(name)),
        Expr::CompoundIdentifier(parts) => parts.last().map(folded),
        Expr::Function(call) => parts_of(&call.name).pop(),
        Expr::Nested(inner)
        | Expr::Collate { expr: inner, .. }
        | Expr::CompoundFieldAccess { root: inner, .. } => name_of(inner),
        Expr::Cast { expr, data_type, .. } => {
            name_of(expr).or_else(|| Some(data_type.to_string().to_lowercase()))
        }
        Expr::TypedString(typed) => Some(typed.data_type.to_string().to_lowercase()),
        Expr::Subquery(query) => match &*query.body {
            SetExpr::Select(select) => name_of_item(select.projection.first()?),
            _ => None,
        },
        Expr::Array(_) => Some("array".to_owned()),
        Expr::AtTimeZone { .. } => Some("timezone".to_owned()),
        Expr::Case { .. } => Some("case".to_owned()),
        Expr::Exists { .. } => Some("exists".to_owned()),
        Expr::Extract { .. } => Some("extract".to_owned()),
        Expr::Interval(_) => Some("interval".to_owned()),
        Expr::Substring { .. } => Some("substring".to_owned()),
        _ => None,
    }
}

pub(super) fn name_all(select: &mut Select) {
    let has_wildcard = select.projection.iter().any(|it| name_of_item(it).is_none());
    let is_column = |item: &SelectItem| {
        matches!(item, SelectItem::UnnamedExpr(Expr::Identifier(_) | Expr::CompoundIdentifier(_)))
    };
    let mut items: Vec<_> = select.projection.iter_mut().enumerate().collect();
    // Other clauses refer to aliases and columns, so those get the plain names.
    items.sort_by_key(|(_, item)| {
        (!matches!(item, SelectItem::ExprWithAlias { .. }), !is_column(item))
    });
    let mut taken = HashSet::new();
    for (position, item) in items {
        let Some(name) = name_of_item(item) else { continue };
        let may_be_in_wildcard =
            is_column(item) || matches!(item, SelectItem::UnnamedExpr(Expr::Cast { .. }));
        let is_free = taken.insert(name.clone()) && !(has_wildcard && may_be_in_wildcard);
        if !(is_free && is_column(item))
            && let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item
        {
            let alias = Ident::with_quote(
                '"',
                if is_free { name } else { format!("{name}{HIDDEN}{position}") },
            );
            *item = SelectItem::ExprWithAlias { expr: take(expr), alias };
        }
    }
}

/// A cast has its column's name, and the join with the outer query may need that column too. Only `ORDER BY` and `GROUP BY` can
/// refer to the name in a subquery for a value.
pub(super) fn unname(subquery: &mut Query) {
    if let (SetExpr::Select(select), None) = (&mut *subquery.body, &subquery.order_by)
        && matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
        && let [SelectItem::ExprWithAlias { alias, .. }] = &mut select.projection[..]
    {
        *alias = Ident::new("__selected");
    }
}
