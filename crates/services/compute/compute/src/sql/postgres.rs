//! Runs the statements of PostgreSQL's clients on the leader. `synod-postgres-server` has the protocol and the connection's state.
//!
//! `dialect.rs` rewrites PostgreSQL's names and functions, and `catalog.rs` provides `pg_catalog`.
//!
//! # Invariants
//! No statement stores a definition or a file.

mod catalog;
mod catalog_queries;
mod columns;
mod dialect;
mod types;

use std::ops::ControlFlow;

use datafusion::arrow::datatypes::Schema;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{Select, Statement as Standard, Visit, Visitor};

pub use self::columns::column_name;
pub use self::types::{array_items, postgres_type, type_modifier, type_size};
use super::script::{Effect, parse_postgres};
use super::session::Session;
use super::syntax::standard;
use crate::error::Error;
use crate::wire::PostgresStatement;

/// An older leader would ignore [`PostgresStatement`], and let the statement write.
pub const POSTGRES_CLUSTER_VERSION: u32 = 4;

/// The release whose catalog and syntax clients can expect.
pub const POSTGRES_VERSION: &str = "15.0";

/// The error for a statement that writes.
pub const READ_ONLY: &str = "PostgreSQL's protocol is read-only here: use `synod sql` to define tables and views, or to store results";

/// Runs a statement if it is a `SET`, and otherwise returns it in DataFusion's dialect.
pub(super) async fn prepare(
    session: &mut Session,
    text: &str,
    client: &PostgresStatement,
) -> Result<Option<Statement>, Error> {
    let mut statement = parse_postgres(text, &client.parameters)?;
    if !matches!(statement, Statement::Reset(_))
        && standard(&mut statement).is_none_or(|it| Visit::visit(it, &mut Writes).is_break())
    {
        return Err(Error::invalid(READ_ONLY));
    }
    if Effect::of(&statement) == Effect::Definition {
        return session.set(text, statement).await.map(|()| None);
    }
    if let Some(statement) = standard(&mut statement) {
        let needs = dialect::rewrite(statement, &session.context)?;
        Box::pin(catalog::provide(session, needs, &client.settings)).await?;
    }
    Ok(Some(statement))
}

/// The schema of a plan's rows, with the types of its parameters in the metadata.
pub(super) fn describe(session: &Session, plan: LogicalPlan) -> Result<Schema, Error> {
    let mut parameters = plan.get_parameter_types().map_err(Error::of_planning)?;
    let mut take_cast = |expression: &Expr| {
        if let Expr::Cast(cast) = expression
            && let Expr::Placeholder(parameter) = &*cast.expr
        {
            parameters.insert(parameter.id.clone(), Some(cast.field.data_type().clone()));
        }
        Ok(TreeNodeRecursion::Continue)
    };
    plan.apply_with_subqueries(|node| node.apply_expressions(|it| it.apply(&mut take_cast)))?;
    // The port asks again once every parameter has a type.
    let plan = if parameters.is_empty() { session.with_final_types(plan)? } else { plan };
    let types = parameters
        .into_iter()
        .filter_map(|(name, found)| Some((name, postgres_type(&found?).oid().to_string())));
    Ok(plan.schema().as_arrow().clone().with_metadata(types.collect()))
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
