//! Replaces what cannot be planned without the value of a parameter, in a statement that is only described.

use std::convert::Infallible;
use std::ops::ControlFlow::{self, Continue};
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::TableReference;
use datafusion::datasource::empty::EmptyTable;
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Statement, TableAlias,
    TableFactor, Value, VisitMut, VisitorMut, visit_expressions_mut,
};

use crate::error::Error;
use crate::sql::definition::quoted;
use crate::sql::key_scan::{Column, KeyScan};
use crate::sql::keys::Arguments;
use crate::sql::syntax::parts_of;
use crate::sql::{frames, topic_scan};

pub(in crate::sql::postgres) fn insert(
    statement: &mut Statement,
    context: &SessionContext,
) -> Result<(), Error> {
    // No type depends on a frame.
    frames::for_each_window(statement, |window| {
        window.window_frame.take_if(|frame| !frames::computed_offsets(frame).is_empty());
    });
    let _: ControlFlow<()> = visit_expressions_mut(statement, choose_date_part);
    let mut tables = EmptyTables::default();
    let Continue(()) = statement.visit(&mut tables);
    for (name, schema) in tables.0 {
        context.register_table(TableReference::bare(name), Arc::new(EmptyTable::new(schema)))?;
    }
    Ok(())
}

/// Takes the year for `date_part($1, ...)`. The port refuses a result for which the real part has another type.
fn choose_date_part(expression: &mut Expr) -> ControlFlow<()> {
    if let Expr::Function(call) = expression
        && parts_of(&call.name) == ["date_part"]
        && let FunctionArguments::List(list) = &mut call.args
        && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(part @ Expr::Cast { .. }))) =
            list.args.first_mut()
    {
        *part = Expr::value(Value::SingleQuotedString("year".to_owned()));
    }
    Continue(())
}

/// The tables that stand for `keys($1)` and `topic($1)`, whose columns are the same for every value.
#[derive(Default)]
struct EmptyTables(Vec<(String, SchemaRef)>);

impl VisitorMut for EmptyTables {
    type Break = Infallible;

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Infallible> {
        if let TableFactor::Table { name, alias, args, .. } = factor
            && let function = parts_of(name).join(".")
            && let Some(schema) = args.as_ref().and_then(|call| schema_of(&function, &call.args))
        {
            // The dot keeps stored definitions from having this name.
            let table = format!("described.{}", self.0.len());
            *name = quoted(&table);
            *args = None;
            let own = Ident::new(function);
            alias.get_or_insert(TableAlias {
                explicit: true,
                name: own,
                columns: vec![],
                at: None,
            });
            self.0.push((table, schema));
        }
        Continue(())
    }
}

/// `None` for a call that needs no stand-in, or has none.
fn schema_of(function: &str, arguments: &[FunctionArg]) -> Option<SchemaRef> {
    let filled: Vec<_> = arguments.iter().map(as_literal).collect();
    if filled == arguments {
        return None;
    }
    let Arguments { prefix, is_binary, .. } = Arguments::of(&filled)?;
    match function {
        "keys" => {
            let columns = Column::ALL.to_vec();
            Some(KeyScan { group: 0, revision: 0, prefix, is_binary, columns }.schema())
        }
        "topic" => Some(topic_scan::schema(is_binary).into()),
        _ => None,
    }
}

/// Takes an empty text for a parameter, which is a marker or a cast of NULL by now.
fn as_literal(argument: &FunctionArg) -> FunctionArg {
    match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Function(_) | Expr::Cast { .. })) => {
            FunctionArg::Unnamed(Expr::value(Value::SingleQuotedString(String::new())).into())
        }
        other => other.clone(),
    }
}
