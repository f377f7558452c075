//! Names columns as PostgreSQL does. It allows equal names and DataFusion does not, so those get a suffix.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, DataType, Distinct, Expr, GroupByExpr, Ident, OrderByKind, Query, Select,
    SelectItem, SetExpr, Statement, TableAliasColumnDef, TableFactor, TimezoneInfo, TrimWhereField,
    Visit, VisitMut, Visitor, VisitorMut,
};
use datafusion::sql::sqlparser::tokenizer::Span;

use crate::sql::series;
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
    own_name(expression).or_else(|| name_by_form(expression))
}

/// The name of a column or a function, which a cast keeps.
fn own_name(expression: &Expr) -> Option<String> {
    let name = match expression {
        Expr::Identifier(name) => return Some(folded(name)),
        Expr::CompoundIdentifier(parts) => return parts.last().map(folded),
        Expr::Function(call) => return parts_of(&call.name).pop(),
        Expr::Nested(inner)
        | Expr::Cast { expr: inner, .. }
        | Expr::Collate { expr: inner, .. }
        | Expr::Case { else_result: Some(inner), .. } => return own_name(inner),
        Expr::CompoundFieldAccess { root, access_chain } => {
            let field = access_chain.iter().rev().find_map(|step| match step {
                AccessExpr::Dot(field) => Some(field),
                AccessExpr::Subscript(_) => None,
            });
            return own_name(field.unwrap_or(root));
        }
        Expr::Subquery(query) => return name_of_item(first_select(query)?.projection.first()?),
        Expr::Array(_) => "array",
        Expr::AtTimeZone { .. } => "timezone",
        Expr::Ceil { .. } => "ceil",
        Expr::Exists { negated: false, .. } => "exists",
        Expr::Extract { .. } => "extract",
        Expr::Floor { .. } => "floor",
        Expr::Overlay { .. } => "overlay",
        Expr::Position { .. } => "position",
        Expr::Substring { shorthand: true, .. } => "substr",
        Expr::Substring { .. } => "substring",
        Expr::Trim { trim_where: Some(TrimWhereField::Leading), .. } => "ltrim",
        Expr::Trim { trim_where: Some(TrimWhereField::Trailing), .. } => "rtrim",
        Expr::Trim { .. } => "btrim",
        Expr::Tuple(_) => "row",
        _ => return None,
    };
    Some(name.to_owned())
}

fn name_by_form(expression: &Expr) -> Option<String> {
    match expression {
        Expr::Nested(inner) | Expr::Collate { expr: inner, .. } => name_by_form(inner),
        Expr::Cast { data_type, .. } => Some(name_of_type(data_type)),
        Expr::TypedString(typed) => Some(name_of_type(&typed.data_type)),
        Expr::Case { .. } => Some("case".to_owned()),
        Expr::Interval(_) => Some("interval".to_owned()),
        _ => None,
    }
}

/// The name in `pg_type`, of the items in the case of an array.
fn name_of_type(data_type: &DataType) -> String {
    if let DataType::Timestamp(_, TimezoneInfo::WithTimeZone) = data_type {
        return "timestamptz".to_owned();
    }
    let written = data_type.to_string().to_lowercase();
    let plain = written.split(['(', '[']).next().unwrap_or_default();
    let name = match plain.rsplit('.').next().unwrap_or_default() {
        "smallint" => "int2",
        "int" | "integer" => "int4",
        "bigint" => "int8",
        "real" => "float4",
        "double" | "double precision" | "float" => "float8",
        "dec" | "decimal" => "numeric",
        "boolean" => "bool",
        "char" | "character" => "bpchar",
        "char varying" | "character varying" => "varchar",
        other => other.split(' ').next().unwrap_or_default(),
    };
    name.replace('"', "")
}

/// The `SELECT` that names the columns of a query.
fn first_select(query: &Query) -> Option<&Select> {
    let mut body = &*query.body;
    loop {
        body = match body {
            SetExpr::Select(select) => return Some(select),
            SetExpr::Query(inner) => &inner.body,
            SetExpr::SetOperation { left, .. } => left,
            _ => return None,
        };
    }
}

/// Who reads the names of a statement's columns. Those of its subqueries are always PostgreSQL's.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::sql) enum Reader {
    /// A client of PostgreSQL's protocol. It does not see the suffixes.
    Connection,
    /// The queries of a view.
    View,
    /// The header of `synod sql` or of a file, which has the whole expression, such as `sum(t.price)`.
    Header,
}

/// Gives all columns their names. `has_collided` says that the statement has failed with equal names.
pub(in crate::sql) fn name_columns(statement: &mut Statement, reader: Reader, has_collided: bool) {
    let mut namer = Namer { reader, has_collided, result: None, keys: HashSet::new() };
    _ = VisitMut::visit(statement, &mut namer);
}

/// Whether a query or one of its subqueries selects an expression without `AS`.
pub(in crate::sql) fn has_unnamed_columns(query: &Query) -> bool {
    struct Search;
    impl Visitor for Search {
        type Break = ();

        fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
            let is_unnamed = |item| matches!(item, &SelectItem::UnnamedExpr(_)) && !is_column(item);
            if select.projection.iter().any(is_unnamed) {
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        }
    }
    query.visit(&mut Search).is_break()
}

/// Gives the column of a series DataFusion's name, `value`. In PostgreSQL it has that of the series' alias.
pub(in crate::sql) fn name_series_values(statement: &mut Statement) {
    struct Series;
    impl VisitorMut for Series {
        type Break = ();

        fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
            if let TableFactor::Table { name, alias: Some(alias), args: Some(_), .. } = factor
                && alias.columns.is_empty()
                && series::FUNCTIONS.contains(&&*parts_of(name).join("."))
            {
                alias.columns.push(TableAliasColumnDef::from_name("value"));
            }
            ControlFlow::Continue(())
        }
    }
    _ = VisitMut::visit(statement, &mut Series);
}

/// Whether a statement may have failed for the lack of that name.
pub(in crate::sql) fn lacks_value(error: &str) -> bool {
    // DataFusion takes `s.value` for a field of the column `s`.
    if error.contains("Cannot access field") {
        return true;
    }
    let missing =
        error.split_once("No field named ").and_then(|(_, rest)| rest.split_whitespace().next());
    missing.is_some_and(|name| name.trim_end_matches('.').rsplit('.').next() == Some("value"))
}

/// Whether DataFusion has refused a statement for the names of its columns.
pub(in crate::sql) fn is_collision(error: &str) -> bool {
    ["unique expression names", "duplicate unqualified", "duplicate qualified", "be ambiguous"]
        .iter()
        .any(|sign| error.contains(sign))
}

struct Namer {
    reader: Reader,
    has_collided: bool,
    /// The place of the `SELECT` that names the result.
    result: Option<Span>,
    /// The names by which the result is sorted or grouped.
    keys: HashSet<String>,
}

impl VisitorMut for Namer {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if self.result.is_none() {
            let select = first_select(query);
            self.result = Some(select.map_or(Span::empty(), |first| first.select_token.0.span));
            self.keys = named_keys(query);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let is_result = self.result == Some(select.select_token.0.span);
        match self.reader {
            Reader::Header if is_result && !self.has_collided => name_keys(select, &self.keys),
            Reader::Connection => name_all(select, HIDDEN, is_result || self.has_collided),
            Reader::Header | Reader::View => name_all(select, '_', self.has_collided),
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<()> {
        if let Expr::Subquery(subquery) | Expr::InSubquery { subquery, .. } = expression {
            unname(subquery);
        }
        ControlFlow::Continue(())
    }
}

/// The plain names in `ORDER BY`, `GROUP BY` and `DISTINCT ON`.
fn named_keys(query: &Query) -> HashSet<String> {
    let mut keys = Vec::new();
    if let Some(OrderByKind::Expressions(order)) = query.order_by.as_ref().map(|by| &by.kind) {
        keys.extend(order.iter().map(|key| &key.expr));
    }
    if let Some(select) = first_select(query) {
        if let GroupByExpr::Expressions(groups, _) = &select.group_by {
            keys.extend(groups);
        }
        if let Some(Distinct::On(distinct)) = &select.distinct {
            keys.extend(distinct);
        }
    }
    keys.into_iter().filter(|key| matches!(key, Expr::Identifier(_))).filter_map(name_of).collect()
}

fn is_column(item: &SelectItem) -> bool {
    matches!(item, SelectItem::UnnamedExpr(Expr::Identifier(_) | Expr::CompoundIdentifier(_)))
}

/// Names only the expressions that other clauses refer to, as in `SELECT count(*) ... ORDER BY count`.
fn name_keys(select: &mut Select, keys: &HashSet<String>) {
    let is_named =
        |item: &&SelectItem| is_column(item) || matches!(item, SelectItem::ExprWithAlias { .. });
    let named = select.projection.iter().filter(is_named);
    let mut taken: HashSet<_> = named.filter_map(name_of_item).collect();
    for item in &mut select.projection {
        if let Some(name) = name_of_item(item).filter(|name| keys.contains(name))
            && taken.insert(name.clone())
        {
            rename(item, name);
        }
    }
}

/// A repeated name gets the separator and its position. With `avoids_wildcard`, so does one that a `*` could have too.
fn name_all(select: &mut Select, separator: char, avoids_wildcard: bool) {
    let names = Vec::from_iter(select.projection.iter().map(name_of_item));
    let avoids_wildcard = avoids_wildcard && names.contains(&None);
    let written: HashSet<_> = names.into_iter().flatten().collect();
    let mut items: Vec<_> = select.projection.iter_mut().zip(1..).collect();
    // Other clauses refer to aliases and columns, so those get the plain names.
    items.sort_by_key(|(item, _)| {
        (!matches!(item, SelectItem::ExprWithAlias { .. }), !is_column(item))
    });
    let mut taken = HashSet::new();
    for (item, position) in items {
        let Some(name) = name_of_item(item) else { continue };
        let may_be_in_wildcard = is_column(item)
            || matches!(item, SelectItem::UnnamedExpr(Expr::Cast { .. } | Expr::Case { .. }));
        let is_free = taken.insert(name.clone()) && !(avoids_wildcard && may_be_in_wildcard);
        if !is_free {
            let mut unique = format!("{name}{separator}{position}");
            while written.contains(&unique) {
                unique.push(separator);
            }
            rename(item, unique);
        } else if matches!(item, SelectItem::UnnamedExpr(_)) && !is_column(item) {
            rename(item, name);
        }
    }
}

fn rename(item: &mut SelectItem, name: String) {
    if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item {
        *item = SelectItem::ExprWithAlias { expr: take(expr), alias: Ident::with_quote('"', name) };
    }
}

/// A cast has its column's name, and the join with the outer query may need that column too. Only `ORDER BY` and `GROUP BY` can
/// refer to the name in a subquery for a value.
fn unname(subquery: &mut Query) {
    if let (SetExpr::Select(select), None) = (&mut *subquery.body, &subquery.order_by)
        && matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
        && let [SelectItem::ExprWithAlias { alias, .. }] = &mut select.projection[..]
    {
        *alias = Ident::new("__selected");
    }
}
