//! Looks up the columns of the tables, views and functions in a statement's `FROM` clauses.

use std::collections::HashMap;
use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::execution::SessionState;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Select, Statement as Standard, TableFactor, VisitMut, VisitorMut,
};

use super::scope::Columns;
use super::{alias_of, merges_columns};
use crate::error::Error;
use crate::sql::syntax::select_from;

/// The columns of each table, by its text without an alias.
pub(super) struct Tables(HashMap<String, Result<Columns, Error>>);

impl Tables {
    /// `None` if no join of the statement merges columns.
    pub(super) async fn if_needed(state: &SessionState, statement: &mut Standard) -> Option<Self> {
        let mut survey = Survey::default();
        let ControlFlow::Continue(()) = statement.visit(&mut survey);
        if !survey.merges_columns {
            return None;
        }
        let mut tables = HashMap::new();
        for (text, table) in survey.tables {
            tables.insert(text, look_up(state, table).await);
        }
        Some(Self(tables))
    }

    pub(super) fn columns_of(&self, factor: &TableFactor) -> Result<Columns, Error> {
        let found = self.0.get(&without_alias(factor).to_string()).cloned();
        match (factor, found) {
            (TableFactor::Table { args: None, .. }, Some(found)) => found,
            // A function cannot be planned alone if its arguments have columns.
            (_, found) => Ok(found.and_then(Result::ok).unwrap_or_else(Columns::unknown)),
        }
    }
}

async fn look_up(state: &SessionState, table: TableFactor) -> Result<Columns, Error> {
    let query = Standard::Query(select_from("SELECT * FROM rows", table));
    let planned = state.statement_to_plan(Statement::Statement(query.into())).await;
    let plan = planned.map_err(Error::of_planning)?;
    Ok(Columns::named(plan.schema().fields().iter().map(|field| field.name().clone())))
}

fn without_alias(factor: &TableFactor) -> TableFactor {
    let mut factor = factor.clone();
    if let Some(alias) = alias_of(&mut factor) {
        *alias = None;
    }
    factor
}

#[derive(Default)]
struct Survey {
    merges_columns: bool,
    tables: HashMap<String, TableFactor>,
}

impl VisitorMut for Survey {
    type Break = Infallible;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Infallible> {
        self.merges_columns |= select.from.iter_mut().any(merges_columns);
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Infallible> {
        if matches!(factor, TableFactor::Table { .. } | TableFactor::Function { .. }) {
            let table = without_alias(factor);
            self.tables.insert(table.to_string(), table);
        }
        ControlFlow::Continue(())
    }
}
