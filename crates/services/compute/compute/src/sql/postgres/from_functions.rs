//! Turns calls in `FROM` into subqueries, where DataFusion has no table function for them.

use std::ops::ControlFlow;

use datafusion::execution::FunctionRegistry;
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, Ident, TableAlias, TableAliasColumnDef, TableFactor, visit_expressions,
};

use super::templates::{call_with, query_with};
use crate::sql::series;
use crate::sql::syntax::parts_of;

/// The functions that measure an array.
const BOUNDS: [&str; 4] = ["array_length", "array_lower", "array_upper", "cardinality"];

/// A function with a single value is a table with one row. `is_added` tells the functions that `context` does not have yet.
///
/// A series over the positions of an array is computed as an array, too. As a table it would send a query of the catalog to
/// the executors, which lack the catalog's functions.
pub(super) fn replace(
    factor: &mut TableFactor,
    context: &SessionContext,
    is_added: impl Fn(&str) -> bool,
) {
    let TableFactor::Table { name, alias, args: Some(arguments), .. } = factor else { return };
    let function = parts_of(name).join(".");
    let is_series = series::FUNCTIONS.contains(&&*function);
    let template = if is_series {
        if !measures_an_array(&arguments.args) {
            return;
        }
        "SELECT unnest($1) AS value"
    } else if is_added(&function) || context.udf(&function).is_ok() {
        "SELECT $1 AS value"
    } else {
        return;
    };

    let value = call_with(&function, std::mem::take(&mut arguments.args));
    let own = Ident::new(function);
    let unnamed = TableAlias { explicit: true, name: own, columns: Vec::new(), at: None };
    let mut alias = alias.take().unwrap_or(unnamed);
    // The caller has named the column of a series with an alias. Without one it is `value`, as in other series.
    if alias.columns.is_empty() && !is_series {
        alias.columns.push(TableAliasColumnDef { name: alias.name.clone(), data_type: None });
    }
    let subquery = query_with(template, vec![value]).into();
    *factor = TableFactor::Derived { lateral: false, subquery, alias: Some(alias), sample: None };
}

fn measures_an_array(arguments: &Vec<FunctionArg>) -> bool {
    let found = visit_expressions(arguments, |part| match part {
        Expr::Function(called)
            if parts_of(&called.name).last().is_some_and(|name| BOUNDS.contains(&&**name)) =>
        {
            ControlFlow::Break(())
        }
        _ => ControlFlow::Continue(()),
    });
    found.is_break()
}
