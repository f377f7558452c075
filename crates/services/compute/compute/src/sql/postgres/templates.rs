//! Builds syntax trees from SQL with gaps.

use std::ops::ControlFlow::{self, Break, Continue};

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArguments, Query, SetExpr, Value, VisitMut, VisitorMut,
    visit_expressions_mut,
};
use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::parser::Parser;

use crate::sql::syntax::{call, take};

const VALID: &str = "the templates are valid";

pub(super) fn parsed(expression: &str) -> Option<Expr> {
    Parser::new(&PostgreSqlDialect {}).try_with_sql(expression).ok()?.parse_expr().ok()
}

/// A call with any number of arguments.
pub(super) fn call_with(function: &str, arguments: Vec<FunctionArg>) -> Expr {
    let mut called = call(function, []);
    if let Expr::Function(Function { args: FunctionArguments::List(list), .. }) = &mut called {
        list.args = arguments;
    }
    called
}

/// In the template, `$1` is the first argument, and `$last` the last one.
pub(super) fn expression_with(template: &str, arguments: Vec<Expr>) -> Expr {
    let mut expression = parsed(template).expect(VALID);
    fill(&mut expression, arguments);
    expression
}

/// Like [`expression_with`], for a query.
pub(super) fn query_with(template: &str, arguments: Vec<Expr>) -> Query {
    let parser = Parser::new(&PostgreSqlDialect {}).try_with_sql(template);
    let mut query = *parser.and_then(|mut parser| parser.parse_query()).expect(VALID);
    fill(&mut query, arguments);
    query
}

/// In the template, `(VALUES (NULL))` is the inner query.
pub(super) fn query_around(template: &str, inner: SetExpr) -> Query {
    let mut query = query_with(template, Vec::new());
    let filled = query.visit(&mut Gap(Some(inner)));
    assert!(filled.is_break(), "the template has a gap for a query");
    query
}

fn fill(template: &mut impl VisitMut, mut arguments: Vec<Expr>) {
    let _: ControlFlow<()> = visit_expressions_mut(template, |part| {
        if let Expr::Value(value) = part
            && let Value::Placeholder(name) = &value.value
        {
            let argument = if name == "$1" { arguments.first_mut() } else { arguments.last_mut() };
            *part = argument.map_or(Expr::value(Value::Null), take);
        }
        Continue(())
    });
}

/// Replaces the first `VALUES`.
struct Gap(Option<SetExpr>);

impl VisitorMut for Gap {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if matches!(*query.body, SetExpr::Values(_))
            && let Some(inner) = self.0.take()
        {
            *query.body = inner;
            return Break(());
        }
        Continue(())
    }
}
