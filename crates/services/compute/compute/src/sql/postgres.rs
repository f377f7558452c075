//! Runs the statements of PostgreSQL's clients on the leader. `synod-postgres-server` has the protocol and the connection's state.
//!
//! `parameters.rs` finds the types of parameters. The other modules serve all statements and views: `dialect.rs` rewrites
//! PostgreSQL's names and functions, `columns.rs` names columns, and `catalog.rs` provides `pg_catalog`.
//!
//! # Invariants
//! No statement stores a file or changes a table.

pub(super) mod catalog;
mod catalog_conditions;
mod catalog_queries;
pub(super) mod columns;
pub(super) mod dialect;
mod format;
mod from_functions;
pub(super) mod parameters;
pub(super) mod recursion;
mod templates;
mod types;

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{ObjectType, Select, Statement as Standard, Visit, Visitor};

pub use self::columns::column_name;
pub use self::types::{postgres_type, type_modifier, type_size};
use super::script::{Effect, Parsed, parse_with_parameters};
use super::session::Session;
use super::syntax::standard;
use crate::error::Error;
use crate::wire::PostgresStatement;

/// The release whose catalog and syntax clients can expect.
pub const POSTGRES_VERSION: &str = "15.0";

/// The error for a statement that writes anything but views.
pub const READ_ONLY: &str = "PostgreSQL's protocol is read-only here, except for CREATE VIEW, ALTER VIEW ... RENAME TO and DROP VIEW: use `synod sql` to define tables, or to store results";

/// Runs a statement if it sets or defines something, and otherwise returns it. `id` is that of the request.
pub(super) async fn prepare(
    session: &mut Session,
    text: &str,
    id: &str,
    client: &PostgresStatement,
) -> Result<Option<Statement>, Error> {
    if client.defines {
        let statement = parse_with_parameters(text, &[])?;
        if !changes_views(&statement) {
            return Err(Error::invalid(READ_ONLY));
        }
        session.define_all(vec![Parsed { text, statement }], id, false).await?;
        return Ok(None);
    }
    let mut statement = parse(text, client)?;
    if Effect::of(&statement) == Effect::Definition {
        return session.set(text, statement).await.map(|()| None);
    }
    insert_stand_ins(session, &mut statement, client)?;
    Ok(Some(statement))
}

fn changes_views(statement: &Statement) -> bool {
    match statement {
        Statement::Statement(statement) => match &**statement {
            Standard::CreateView(view) => !view.temporary && !view.materialized,
            Standard::Drop { object_type, .. } => *object_type == ObjectType::View,
            Standard::AlterTable(_) | Standard::Commit { .. } | Standard::CreateSchema { .. } => {
                true
            }
            _ => false,
        },
        _ => false,
    }
}

/// Refuses a statement that writes.
fn parse(text: &str, client: &PostgresStatement) -> Result<Statement, Error> {
    let mut statement = parse_with_parameters(text, &client.parameters)?;
    if !matches!(statement, Statement::Reset(_))
        && standard(&mut statement).is_none_or(|it| Visit::visit(it, &mut Writes).is_break())
    {
        return Err(Error::invalid(READ_ONLY));
    }
    Ok(statement)
}

fn insert_stand_ins(
    session: &Session,
    statement: &mut Statement,
    client: &PostgresStatement,
) -> Result<(), Error> {
    match standard(statement) {
        Some(statement) if client.describes && !client.parameters.is_empty() => {
            parameters::stand_ins::insert(statement, &session.context)
        }
        _ => Ok(()),
    }
}

/// Breaks at whatever writes.
struct Writes;

impl Visitor for Writes {
    type Break = ();

    fn pre_visit_statement(&mut self, statement: &Standard) -> ControlFlow<()> {
        use Standard::{
            Explain, ExplainTable, Query, Set, ShowCreate, ShowTables, ShowVariable, ShowViews,
        };
        match statement {
            Query(query) if query.locks.is_empty() => ControlFlow::Continue(()),
            Explain { .. }
            | ExplainTable { .. }
            | Set(_)
            | ShowCreate { .. }
            | ShowTables { .. }
            | ShowVariable { .. }
            | ShowViews { .. } => ControlFlow::Continue(()),
            _ => ControlFlow::Break(()),
        }
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        if select.into.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}
