//! Replaces calls of aggregates and window functions by formulas over other calls, which a projection above the node computes.

use std::mem::take;
use std::sync::Arc;

use datafusion::common::Column;
use datafusion::error::Result;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, Projection, Window};

/// Expands the calls of an `Aggregate` or a `Window`, and passes the node with the new calls through `finish`.
///
/// `formula` adds the calls that replace one, and returns what computes its result from their columns. `None` keeps the call.
pub(super) fn expand(
    mut node: LogicalPlan,
    formula: impl Fn(&Expr, &mut Calls) -> Result<Option<Expr>>,
    finish: impl FnOnce(LogicalPlan) -> Result<LogicalPlan>,
) -> Result<LogicalPlan> {
    let mut outputs = Vec::from_iter(node.schema().columns().into_iter().map(Expr::Column));
    let (LogicalPlan::Aggregate(Aggregate { aggr_expr: all, .. })
    | LogicalPlan::Window(Window { window_expr: all, .. })) = &mut node
    else {
        return finish(node);
    };
    let first_call = outputs.len() - all.len();
    let mut has_expanded = false;
    for (written, output) in take(all).into_iter().zip(&mut outputs[first_call..]) {
        let (_, name) = output.qualified_name();
        let call = without_aliases(&written);
        let mut calls = Calls { all, replaced_name: &name };
        match formula(&call, &mut calls)?.or_else(|| calls.column_of(&call)) {
            Some(result) => {
                *output = result.alias(name);
                has_expanded = true;
            }
            None => all.push(written),
        }
    }
    if !has_expanded {
        return finish(node);
    }
    let input = finish(node.recompute_schema()?)?;
    Projection::try_new(outputs, Arc::new(input)).map(LogicalPlan::Projection)
}

/// The new calls of a node.
pub(super) struct Calls<'a> {
    all: &'a mut Vec<Expr>,
    /// The name of the column that is being expanded.
    replaced_name: &'a str,
}

impl Calls<'_> {
    /// Returns the column of the call.
    pub(super) fn add(&mut self, call: Expr) -> Expr {
        if let Some(column) = self.column_of(&call) {
            return column;
        }
        let name = format!("part {} of {}", self.all.len(), self.replaced_name);
        self.all.push(call.alias(&name));
        Column::from_name(name).into()
    }

    /// The column of an equal call. DataFusion cannot plan a `Window` that has the same call twice.
    fn column_of(&self, call: &Expr) -> Option<Expr> {
        let equal = self.all.iter().find(|other| without_aliases(other) == *call)?;
        Some(Column::from_name(equal.qualified_name().1).into())
    }
}

fn without_aliases(call: &Expr) -> Expr {
    call.clone().unalias_nested().data
}
