//! Turns the functions that return rows, such as `jsonb_array_elements`, into `unnest` of functions that return lists.

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, Join, JoinConstraint, JoinOperator, Query, SelectItem, SetExpr, TableAlias,
    TableFactor, TableWithJoins, Value, ValueWithSpan,
};
use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::parser::Parser;

use super::super::{call, parts_of, take};
use super::names::Aliases;
use super::{refuse_missing, split_name, values_of};
use crate::error::Error;

/// A function that returns rows.
pub(super) struct Rows {
    name: String,
    /// Empty if the only column has the name of the table.
    columns: &'static [&'static str],
}

impl Rows {
    pub(super) fn of(name: &str) -> Option<Self> {
        let columns: &[&str] = match split_name(name)?.1 {
            "array_elements" | "array_elements_text" => &["value"],
            "each" | "each_text" => &["key", "value"],
            "object_keys" => &[],
            _ => return None,
        };
        Some(Self { name: name.to_owned(), columns })
    }

    pub(super) fn in_select_list(&self, document: Expr) -> Result<Expr, Error> {
        if self.columns.len() > 1 {
            let text = format!("{}() is not supported in a select list: put it in FROM", self.name);
            return Err(Error::invalid(text));
        }
        Ok(call("unnest", [self.list(document)]))
    }

    fn list(&self, document: Expr) -> Expr {
        call(&format!("synod_{}", self.name), [document])
    }

    /// The names of the columns, of which the alias may give the first ones.
    fn names(&self, alias: &TableAlias, is_numbered: bool) -> Result<Vec<Ident>, Error> {
        let mut names = Vec::from_iter(self.columns.iter().copied().map(Ident::new));
        names.extend(names.is_empty().then(|| alias.name.clone()));
        names.extend(is_numbered.then(|| Ident::new("ordinality")));
        if alias.columns.len() > names.len() {
            let (table, count) = (&alias.name, names.len());
            return Err(Error::invalid(format!("the table {table} has only {count} columns")));
        }
        for (name, given) in names.iter_mut().zip(&alias.columns) {
            *name = given.name.clone();
        }
        Ok(names)
    }

    /// A query for the rows of `unnest`, which has one column.
    fn query(&self, unnest: Expr, names: &[Ident], is_numbered: bool) -> Box<Query> {
        let item = if is_numbered { "__item['item']" } else { "__item" };
        let mut values = match self.columns {
            [_, _, ..] => Vec::from_iter(self.columns.iter().map(|it| format!("{item}['{it}']"))),
            _ => vec![item.to_owned()],
        };
        values.extend(is_numbered.then(|| "__item['ordinality']".to_owned()));
        let mut items = parsed("SELECT NULL".to_owned());
        name_items(&mut items, &[Ident::new("__item")], Some(unnest));
        let mut query =
            parsed(format!("SELECT {} FROM (SELECT NULL) AS __items", values.join(", ")));
        name_items(&mut query, names, None);
        if let SetExpr::Select(select) = &mut *query.body
            && let TableFactor::Derived { subquery, .. } = &mut select.from[0].relation
        {
            *subquery = items;
        }
        query
    }
}

fn parsed(text: String) -> Box<Query> {
    let parser = Parser::new(&PostgreSqlDialect {}).try_with_sql(&text);
    parser.and_then(|mut parser| parser.parse_query()).expect("the text is a valid query")
}

/// Names the items of a select list. `first` replaces the first one's value.
fn name_items(query: &mut Query, names: &[Ident], mut first: Option<Expr>) {
    let SetExpr::Select(select) = &mut *query.body else { unreachable!("the query is a SELECT") };
    for (item, name) in select.projection.iter_mut().zip(names) {
        if let SelectItem::UnnamedExpr(value) = item {
            let expr = first.take().unwrap_or_else(|| take(value));
            *item = SelectItem::ExprWithAlias { expr, alias: name.clone() };
        }
    }
}

pub(super) fn correct_from(
    from: &mut [TableWithJoins],
    aliases: &mut Aliases,
) -> Result<(), Error> {
    for tables in from {
        correct_table(&mut tables.relation, Place::Other, aliases)?;
        for join in &mut tables.joins {
            let place = Place::of(join);
            if correct_table(&mut join.relation, place, aliases)? && place == Place::Optional {
                join.join_operator = JoinOperator::CrossJoin(JoinConstraint::None);
            }
        }
    }
    Ok(())
}

/// How a function is joined with the tables before it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// `LEFT JOIN ... ON true`. A row of NULLs for an empty list spares a second run of those tables.
    Optional,
    /// It cannot use their columns.
    Independent,
    Other,
}

impl Place {
    fn of(join: &Join) -> Self {
        use JoinOperator::{FullOuter, Left, LeftOuter, Right, RightOuter};
        match &join.join_operator {
            Left(JoinConstraint::On(condition)) | LeftOuter(JoinConstraint::On(condition))
                if matches!(
                    condition,
                    Expr::Value(ValueWithSpan { value: Value::Boolean(true), .. })
                ) =>
            {
                Self::Optional
            }
            Right(_) | RightOuter(_) | FullOuter(_) => Self::Independent,
            _ => Self::Other,
        }
    }
}

/// Returns whether the table was such a function.
fn correct_table(
    table: &mut TableFactor,
    place: Place,
    aliases: &mut Aliases,
) -> Result<bool, Error> {
    let (name, arguments, is_numbered, alias) = match table {
        TableFactor::Table { name, args: Some(arguments), with_ordinality, alias, .. } => {
            (name, &mut arguments.args, *with_ordinality, alias)
        }
        TableFactor::Function { name, args, with_ordinality, alias, .. } => {
            (name, args, *with_ordinality, alias)
        }
        TableFactor::NestedJoin { table_with_joins, .. } => {
            return correct_from(std::slice::from_mut(table_with_joins), aliases).map(|()| false);
        }
        _ => return Ok(false),
    };
    let name = parts_of(name).pop().unwrap_or_default();
    refuse_missing(&name)?;
    let Some(rows) = Rows::of(&name) else { return Ok(false) };
    let [document] = &mut values_of(arguments)[..] else {
        return Err(Error::invalid(format!("{name}() in FROM takes one argument")));
    };
    let mut list = rows.list(take(document));
    if is_numbered {
        list = call("synod_jsonb_numbered", [list]);
    }
    let unnest = call(if place == Place::Optional { "unnest_outer" } else { "unnest" }, [list]);

    let unnamed =
        || TableAlias { explicit: true, name: Ident::new(name), columns: Vec::new(), at: None };
    let mut alias = alias.take().unwrap_or_else(unnamed);
    let names = rows.names(&alias, is_numbered)?;
    alias.columns.clear();
    if let [column] = &names[..] {
        aliases.add(&alias.name, column);
    }
    *table = TableFactor::Derived {
        lateral: place != Place::Independent,
        subquery: rows.query(unnest, &names, is_numbered),
        alias: Some(alias),
        sample: None,
    };
    Ok(true)
}
