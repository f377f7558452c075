//! The functions that return rows in a select list. DataFusion has that only for `unnest`, so they become `unnest` of an array.

use std::convert::Infallible;
use std::ops::ControlFlow::{self, Continue};

use datafusion::sql::sqlparser::ast::{Expr, Ident, Query, Select, VisitMut, VisitorMut};

use super::{call, parts_of, plain_arguments, take};

/// Each function, and the one that returns its rows as an array.
const FUNCTIONS: [(&str, &str); 3] = [
    ("generate_series", "generate_series"),
    ("regexp_split_to_table", "regexp_split_to_array"),
    ("string_to_table", "string_to_array"),
];

pub(super) fn correct(select: &mut Select) {
    let Continue(()) = select.projection.visit(&mut Unnester { subqueries: 0 });
}

struct Unnester {
    /// The number of subqueries around what is visited. They have select lists of their own.
    subqueries: usize,
}

impl VisitorMut for Unnester {
    type Break = Infallible;

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Infallible> {
        self.subqueries += 1;
        Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Infallible> {
        self.subqueries -= 1;
        Continue(())
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Infallible> {
        if self.subqueries > 0 {
            return Continue(());
        }
        if let Some(array_function) = array_function_for(expression)
            && let Expr::Function(called) = expression
        {
            called.name = Ident::new(array_function).into();
            *expression = call("unnest", [take(expression)]);
        } else if let Some(rows) = unnested(expression)
            && unnested(rows).is_some_and(|array| array_function_for(array).is_some())
        {
            // The query has written `unnest(generate_series(...))`.
            *expression = take(rows);
        }
        Continue(())
    }
}

fn array_function_for(expression: &Expr) -> Option<&'static str> {
    let Expr::Function(called) = expression else { return None };
    let name = parts_of(&called.name).join(".");
    FUNCTIONS.iter().find(|(function, _)| *function == name).map(|(_, array)| *array)
}

/// The argument of a call of `unnest`.
fn unnested(expression: &mut Expr) -> Option<&mut Expr> {
    match expression {
        Expr::Function(called) if parts_of(&called.name) == ["unnest"] => {
            plain_arguments(called)?.pop()
        }
        _ => None,
    }
}
