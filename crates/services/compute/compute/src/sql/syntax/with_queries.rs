//! Marks each `WITH` query that a statement names more than once. The engine runs it for each name, and makes the runs equal: see
//! `session/repeatable.rs`.

use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{Cte, Query, TableFactor, VisitMut, VisitorMut};

use super::using::alias_named;
use super::{folded, parts_of, select_from, standard};
use crate::session::REPEATED_QUERY;

pub(in crate::sql) fn mark_repeated_queries(statement: &mut Statement) {
    if let Some(statement) = standard(statement) {
        let ControlFlow::Continue(()) = statement.visit(&mut Marker::default());
    }
}

#[derive(Default)]
struct Marker {
    /// The `WITH` of each query around what is visited.
    clauses: Vec<Clause>,
}

#[derive(Default)]
struct Clause {
    queries: Vec<Uses>,
    is_recursive: bool,
    /// The number of its queries that were visited. They come before all other parts of the query that has the clause.
    visited: usize,
}

struct Uses {
    name: String,
    count: usize,
    names_itself: bool,
}

impl Clause {
    /// Returns whether the name is one of this clause.
    fn count(&mut self, name: &str) -> bool {
        let Some(position) = self.queries.iter().position(|query| query.name == name) else {
            return false;
        };
        let is_defined = position < self.visited;
        if is_defined {
            self.queries[position].count += 1;
        } else if self.is_recursive {
            self.queries[position].names_itself = true;
        }
        is_defined || self.is_recursive
    }
}

impl VisitorMut for Marker {
    type Break = Infallible;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Infallible> {
        let unused =
            |cte: &Cte| Uses { name: folded(&cte.alias.name), count: 0, names_itself: false };
        let clause = query.with.as_ref().map(|with| Clause {
            queries: with.cte_tables.iter().map(unused).collect(),
            is_recursive: with.recursive,
            visited: 0,
        });
        self.clauses.push(clause.unwrap_or_default());
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Infallible> {
        if let TableFactor::Table { name, args: None, .. } = factor
            && let [name] = &parts_of(name)[..]
        {
            for clause in self.clauses.iter_mut().rev() {
                if clause.count(name) {
                    break;
                }
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Infallible> {
        let clause = self.clauses.pop().expect("each visit has a start");
        let definitions = query.with.iter_mut().flat_map(|with| &mut with.cte_tables);
        for (cte, uses) in definitions.zip(clause.queries) {
            if uses.count > 1 && !uses.names_itself {
                mark(cte);
            }
        }
        if let Some(outer) = self.clauses.last_mut() {
            outer.visited += 1;
        }
        ControlFlow::Continue(())
    }
}

fn mark(cte: &mut Cte) {
    let rows = TableFactor::Derived {
        lateral: false,
        subquery: cte.query.clone(),
        alias: Some(alias_named(REPEATED_QUERY)),
        sample: None,
    };
    cte.query = select_from("SELECT * FROM rows", rows);
}
