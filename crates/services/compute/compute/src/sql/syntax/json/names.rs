//! The names of columns with JSON, and the names of tables that stand for values.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Ident, JoinOperator, Select, SelectItem, Statement, TableFactor,
    TableWithJoins, Value, VisitMut, VisitorMut,
};

use super::super::{folded, take};
use super::rows::Rows;
use super::{apply, arguments_of, name_of, split_name};
use crate::session::json::COLUMN_OR_ELSE;

/// The functions that take the name of a table for its row.
const OF_ROWS: [&str; 5] = ["json_agg", "jsonb_agg", "row_to_json", "to_json", "to_jsonb"];

/// The aliases of the functions in `FROM` that have one column, with the names of these columns. Such an alias stands for its column.
#[derive(Default)]
pub(super) struct Aliases(BTreeMap<String, BTreeSet<String>>);

impl Aliases {
    pub(super) fn add(&mut self, table: &Ident, column: &Ident) {
        if folded(table) != folded(column) {
            self.0.entry(folded(table)).or_default().insert(folded(column));
        }
    }

    /// Only the planner knows whether a column has such a name too, and which alias is in scope.
    pub(super) fn resolve(mut self, statement: &mut Statement) {
        if !self.0.is_empty() {
            let ControlFlow::Continue(()) = statement.visit(&mut self);
        }
    }
}

impl VisitorMut for Aliases {
    type Break = Infallible;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Infallible> {
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(Expr::Identifier(name)) = item
                && self.0.contains_key(&folded(name))
            {
                let (expr, alias) = (Expr::Identifier(name.clone()), name.clone());
                *item = SelectItem::ExprWithAlias { expr, alias };
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Infallible> {
        let Expr::Identifier(table) = &*expression else { return ControlFlow::Continue(()) };
        let table = table.clone();
        for column in self.0.get(&folded(&table)).into_iter().flatten() {
            let parts = vec![table.clone(), Ident::with_quote('"', column)];
            apply(COLUMN_OR_ELSE, expression, Expr::CompoundIdentifier(parts));
        }
        ControlFlow::Continue(())
    }
}

/// Lets `to_json(t)` in a select list mean the row of the table `t`. Not behind an outer join: there, a row of NULLs may be no row.
pub(super) fn allow_whole_rows(select: &mut Select) {
    if !select.from.iter().all(has_only_inner_joins) {
        return;
    }
    let tables = select.from.iter().flat_map(|tables| {
        [&tables.relation].into_iter().chain(tables.joins.iter().map(|join| &join.relation))
    });
    let tables = BTreeSet::from_iter(tables.filter_map(name_of_table));
    for item in &mut select.projection {
        let mut finder = WholeRows { tables: &tables, depth: 0 };
        let ControlFlow::Continue(()) = item.visit(&mut finder);
    }
}

struct WholeRows<'a> {
    tables: &'a BTreeSet<String>,
    /// The number of subqueries around what is visited. They have their own tables.
    depth: usize,
}

impl VisitorMut for WholeRows<'_> {
    type Break = Infallible;

    fn pre_visit_select(&mut self, _: &mut Select) -> ControlFlow<Infallible> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, _: &mut Select) -> ControlFlow<Infallible> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Infallible> {
        if let (Expr::Function(function), 0) = (expression, self.depth)
            && OF_ROWS.contains(&name_of(function).as_str())
            && let [argument] = &mut arguments_of(function)[..]
            && matches!(argument, Expr::Identifier(name) if self.tables.contains(&folded(name)))
        {
            apply(COLUMN_OR_ELSE, argument, Expr::value(Value::Null));
        }
        ControlFlow::Continue(())
    }
}

fn has_only_inner_joins(tables: &TableWithJoins) -> bool {
    use JoinOperator::{CrossJoin, Inner, Join};
    tables.joins.iter().all(|join| matches!(join.join_operator, CrossJoin(_) | Inner(_) | Join(_)))
}

/// `None` for a function, whose name may stand for its only column.
fn name_of_table(table: &TableFactor) -> Option<String> {
    match table {
        TableFactor::Table { name, args: Some(_), .. }
            if !["items", "keys", "topic"].contains(&name.to_string().to_lowercase().as_str()) =>
        {
            None
        }
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. } => Some(folded(&alias.name)),
        TableFactor::Table { name, .. } => super::super::parts_of(name).pop(),
        _ => None,
    }
}

/// Names the items of a select list that would get the names of internal functions. Of equal names, only the first is given.
pub(super) fn name_columns(select: &mut Select) {
    let mut taken = BTreeSet::new();
    for item in &mut select.projection {
        if let SelectItem::UnnamedExpr(value) = item
            && let Some(name) = name_of_column(value).filter(|name| taken.insert(name.clone()))
        {
            let alias = Ident::with_quote('"', name);
            *item = SelectItem::ExprWithAlias { expr: take(value), alias };
        }
    }
}

fn name_of_column(value: &Expr) -> Option<String> {
    match value {
        Expr::Nested(inner) | Expr::Cast { expr: inner, .. } => name_of_column(inner),
        Expr::BinaryOp { .. } => written_path(value),
        Expr::Function(function) => Some(name_of(function)).filter(|name| {
            Rows::of(name).is_some() || matches!(split_name(name), Some((_, "agg" | "object_agg")))
        }),
        _ => None,
    }
}

/// A path such as `value -> 'items' ->> 0`, without the names of tables.
fn written_path(mut value: &Expr) -> Option<String> {
    use BinaryOperator::{Arrow, HashArrow, HashLongArrow, LongArrow, Question};
    let mut steps = Vec::new();
    let column = loop {
        value = match value {
            Expr::Identifier(name) => break folded(name),
            Expr::CompoundIdentifier(parts) => break folded(parts.last()?),
            Expr::Nested(inner) | Expr::Cast { expr: inner, .. } => inner,
            Expr::BinaryOp { left, op, right } if matches!(**right, Expr::Value(_)) => {
                let is_step =
                    matches!(op, Arrow | LongArrow | HashArrow | HashLongArrow | Question);
                steps.push(is_step.then(|| format!(" {op} {right}"))?);
                left
            }
            _ => return None,
        };
    };
    Some([column].into_iter().chain(steps.into_iter().rev()).collect())
}
