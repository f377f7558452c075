//! Turns a statement into a logical plan.
//!
//! DataFusion's planner misreads some valid statements, and accepts some that the standard does not. A statement is first planned by
//! the standard's rules. If that fails, it is planned again with the remedy for that error, so a statement that DataFusion accepts
//! stays valid, and keeps the names of its columns.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNode;
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::planner::{
    ExprPlanner, PlannerResult, RawAggregateExpr, RawWindowExpr,
};
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::parser::Statement;

use super::syntax;
use crate::error::Error;
use crate::session::TablePlanner;
use crate::session::complexity::check_repetitions;
use crate::session::interruption::checkpoint;

/// Another way to plan a statement.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Remedy {
    /// A select list may name the columns that depend on a unique key of a subquery in `GROUP BY`.
    UniqueKeys,
    /// DataFusion leaves casts out of names, so `max(x)` and `max(x::text)` collide.
    NamedCasts,
    /// DataFusion takes the type of a `CASE` from its first result, even if that is a literal without a type.
    TypedResultFirst,
    /// In `FROM unnest(tags) tag`, the alias also names the column. DataFusion has a name of its own for that.
    UnnestedNames,
    /// The length of a text in a dictionary is in a dictionary too, which DataFusion does not negate.
    PlainLengths,
}

/// Each remedy, with a part of the error that calls for it.
const REMEDIES: [(Remedy, &str); 5] = [
    (Remedy::UniqueKeys, "GROUP BY"),
    (Remedy::NamedCasts, "duplicate unqualified field name"),
    (Remedy::TypedResultFirst, "Utf8"),
    (Remedy::UnnestedNames, "No field named"),
    (Remedy::PlainLengths, "Unary operator"),
];

pub(super) async fn plan(
    state: &SessionState,
    mut statement: Statement,
) -> Result<LogicalPlan, Error> {
    syntax::limit_cost(&mut statement)?;
    syntax::spell_out_merged_columns(state, &mut statement).await?;
    syntax::mark_repeated_queries(&mut statement);
    let plan = plan_with_sort_keys(state, statement).await.map_err(Error::of_planning)?;
    check_repetitions(&plan).map_err(Error::of_planning)?;
    Ok(plan)
}

/// A name in an expression of `ORDER BY` means a column of the tables. It means an alias only if that reading fails.
async fn plan_with_sort_keys(state: &SessionState, statement: Statement) -> Result<LogicalPlan> {
    let Some(standard) = syntax::with_selected_sort_keys(&statement) else {
        return plan_with_remedies(state, statement).await;
    };
    let first_error = match plan_with_remedies(state, standard).await {
        Ok(plan) => return Ok(plan),
        Err(error) => error,
    };
    match plan_with_remedies(state, statement).await {
        // That is the defect which the first reading avoids, so the statement has another fault.
        Err(error) if error.to_string().contains("which would be ambiguous") => Err(first_error),
        planned => planned,
    }
}

async fn plan_with_remedies(state: &SessionState, statement: Statement) -> Result<LogicalPlan> {
    let mut remedies = Vec::new();
    loop {
        let error = match plan_once(state.clone(), statement.clone(), &remedies).await {
            Ok(plan) => return Ok(plan),
            Err(error) => error,
        };
        let text = error.to_string();
        let helps =
            |(remedy, sign): &(Remedy, &str)| text.contains(sign) && !remedies.contains(remedy);
        match REMEDIES.into_iter().find(helps) {
            Some((remedy, _)) => remedies.push(remedy),
            None => return Err(error),
        }
    }
}

async fn plan_once(
    mut state: SessionState,
    mut statement: Statement,
    remedies: &[Remedy],
) -> Result<LogicalPlan> {
    checkpoint()?;
    let keeps_unique_keys = remedies.contains(&Remedy::UniqueKeys);
    state.register_relation_planner(Arc::new(TablePlanner { keeps_unique_keys }))?;
    state.register_expr_planner(Arc::new(syntax::MergedValuePlanner))?;
    if remedies.contains(&Remedy::NamedCasts) {
        state.register_expr_planner(Arc::new(CastNamer))?;
    }
    if remedies.contains(&Remedy::TypedResultFirst) {
        syntax::put_typed_results_first(&mut statement);
    }
    if remedies.contains(&Remedy::UnnestedNames) {
        syntax::name_unnested_columns(&mut statement);
    }
    if remedies.contains(&Remedy::PlainLengths) {
        syntax::cast_lengths(&mut statement);
    }
    state.statement_to_plan(statement).await
}

/// Gives the arguments of aggregates and window functions names that include their casts.
#[derive(Debug)]
struct CastNamer;

impl ExprPlanner for CastNamer {
    fn plan_aggregate(
        &self,
        mut call: RawAggregateExpr,
    ) -> Result<PlannerResult<RawAggregateExpr>> {
        name_casts(call.func.name(), &mut call.args)?;
        Ok(PlannerResult::Original(call))
    }

    fn plan_window(&self, mut call: RawWindowExpr) -> Result<PlannerResult<RawWindowExpr>> {
        name_casts(call.func_def.name(), &mut call.args)?;
        Ok(PlannerResult::Original(call))
    }
}

/// Some functions take only a bare constant, as an offset or a fraction.
fn name_casts(function: &str, arguments: &mut [Expr]) -> Result<()> {
    let takes_any_value = ["avg", "count", "max", "min", "sum"].contains(&function);
    for argument in
        arguments.iter_mut().filter(|argument| takes_any_value || argument.any_column_refs())
    {
        if argument.exists(|part| Ok(matches!(part, Expr::Cast(_) | Expr::TryCast(_))))? {
            *argument = argument.clone().alias(argument.to_string());
        }
    }
    Ok(())
}
