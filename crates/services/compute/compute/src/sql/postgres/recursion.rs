//! `WITH RECURSIVE` over the catalog, with which drivers follow an array to the type of its items.
//!
//! The leader runs such a query itself, on a thread that plans queries. So every recursion counts its steps, and fails at a limit.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::datasource::cte_worktable::CteWorkTable;
use datafusion::datasource::source_as_provider;
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, ScalarUDF, TableScan, Volatility, create_udf,
};
use datafusion::sql::sqlparser::ast::{Cte, Query, SetExpr, visit_relations};

use super::catalog::SCHEMA;
use super::templates::query_around;
use crate::error::Error;
use crate::sql::limits::RECURSION_STEPS_MAX;
use crate::sql::syntax::{folded, parts_of};

const COUNTER: &str = "pg_count_step";

/// Makes the recursions of a query count their steps. Returns whether it has any.
pub(super) fn count_steps(query: &mut Query) -> bool {
    let tables = query.with.iter_mut().filter(|with| with.recursive);
    let mut has_recursion = false;
    for step in tables.flat_map(|with| &mut with.cte_tables).filter_map(step_of) {
        let template = format!("SELECT * FROM (VALUES (NULL)) AS step WHERE {COUNTER}()");
        *step = *query_around(&template, step.clone()).body;
        has_recursion = true;
    }
    has_recursion
}

/// The part of a `WITH` query that reads the query's own rows.
fn step_of(table: &mut Cte) -> Option<&mut SetExpr> {
    let SetExpr::SetOperation { right, .. } = &mut *table.query.body else { return None };
    let own_name = [folded(&table.alias.name)];
    let found = visit_relations(&**right, |name| {
        if parts_of(name) == own_name { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    found.is_break().then_some(right)
}

/// The function that [`count_steps`] calls.
pub(super) fn counter() -> ScalarUDF {
    let steps = AtomicUsize::new(0);
    let count = move |_: &[ColumnarValue]| {
        if steps.fetch_add(1, Ordering::Relaxed) >= RECURSION_STEPS_MAX {
            return Err(Error::invalid(format!(
                "WITH RECURSIVE takes more than {RECURSION_STEPS_MAX} steps: give it a condition that ends it sooner"
            ))
            .into());
        }
        Ok(ScalarValue::from(true).into())
    };
    create_udf(COUNTER, Vec::new(), DataType::Boolean, Volatility::Volatile, Arc::new(count))
}

/// Whether a plan reads nothing but the catalog, and all its recursions count their steps.
pub(in crate::sql) fn may_recurse(plan: &LogicalPlan) -> Result<bool> {
    let mut reads_catalog = false;
    let mut is_allowed = true;
    plan.apply_with_subqueries(|node| {
        match node {
            LogicalPlan::TableScan(scan) if scan.table_name.schema() == Some(SCHEMA) => {
                reads_catalog = true
            }
            LogicalPlan::TableScan(scan) => is_allowed &= is_work_table(scan),
            LogicalPlan::RecursiveQuery(query) => {
                is_allowed &= query.recursive_term.exists(counts)?
            }
            LogicalPlan::Analyze(_) => is_allowed = false,
            _ => {}
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(reads_catalog && is_allowed)
}

fn counts(node: &LogicalPlan) -> Result<bool> {
    let LogicalPlan::Filter(filter) = node else { return Ok(false) };
    Ok(matches!(&filter.predicate, Expr::ScalarFunction(call) if call.name() == COUNTER))
}

/// Whether a scan reads the rows of a recursion's previous step.
pub(in crate::sql) fn is_work_table(scan: &TableScan) -> bool {
    source_as_provider(&scan.source).is_ok_and(|table| table.is::<CteWorkTable>())
}
