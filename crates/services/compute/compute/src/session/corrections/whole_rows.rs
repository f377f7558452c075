//! `count(t.*)` counts the rows of `t`, and not those that an outer join has filled with NULLs. DataFusion takes it for `count(*)`.
//!
//! [`Planner`] keeps `t.*` as a placeholder while the statement is planned. [`correct`] then adds a column to `t` that is never NULL,
//! and counts that.

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::TableReference;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::functions::core::expr_fn::r#struct;
use datafusion::logical_expr::expr::{AggregateFunction, WindowFunction, WindowFunctionParams};
use datafusion::logical_expr::planner::{
    ExprPlanner, PlannerResult, RawAggregateExpr, RawWindowExpr,
};
use datafusion::logical_expr::{Expr, LogicalPlan, ident, lit, when};

use super::plans::{self, Names, has_part, pin_name, unaliased_mut};
use crate::error::Error;

/// The first name of the variable that stands for a row. The second is that of the table.
const ROW: &str = "__row";

/// Must come before DataFusion's planners of aggregates and windows.
#[derive(Debug)]
pub(super) struct Planner;

impl ExprPlanner for Planner {
    fn plan_aggregate(&self, raw: RawAggregateExpr) -> Result<PlannerResult<RawAggregateExpr>> {
        if !counts_rows(raw.func.name(), &raw.args) {
            return Ok(PlannerResult::Original(raw));
        }
        let RawAggregateExpr { func, args, distinct, filter, order_by, null_treatment } = raw;
        let call =
            AggregateFunction::new_udf(func, args, distinct, filter, order_by, null_treatment);
        with_placeholder(Expr::AggregateFunction(call)).map(PlannerResult::Planned)
    }

    fn plan_window(&self, raw: RawWindowExpr) -> Result<PlannerResult<RawWindowExpr>> {
        if !counts_rows(raw.func_def.name(), &raw.args) {
            return Ok(PlannerResult::Original(raw));
        }
        let params = WindowFunctionParams {
            args: raw.args,
            partition_by: raw.partition_by,
            order_by: raw.order_by,
            window_frame: raw.window_frame,
            filter: raw.filter,
            null_treatment: raw.null_treatment,
            distinct: raw.distinct,
        };
        let call = WindowFunction { fun: raw.func_def, params };
        with_placeholder(call.into()).map(PlannerResult::Planned)
    }
}

#[expect(deprecated, reason = "DataFusion still plans `t.*` as a wildcard")]
fn table_of_wildcard(expression: &Expr) -> Option<&TableReference> {
    match expression {
        Expr::Wildcard { qualifier, .. } => qualifier.as_ref(),
        _ => None,
    }
}

fn counts_rows(function: &str, arguments: &[Expr]) -> bool {
    function == "count" && matches!(arguments, [only] if table_of_wildcard(only).is_some())
}

fn with_placeholder(mut call: Expr) -> Result<Expr> {
    pin_name(&mut call);
    let replaced = call.transform_up(|part| {
        let Some(table) = table_of_wildcard(&part) else { return Ok(Transformed::no(part)) };
        let field = Field::new(ROW, DataType::Boolean, true);
        let names = vec![ROW.to_owned(), table.table().to_owned()];
        Ok(Transformed::yes(Expr::ScalarVariable(field.into(), names)))
    });
    Ok(replaced?.data)
}

/// Replaces the placeholders in the calls of an aggregate or a window.
pub(super) fn correct(mut node: LogicalPlan, names: &mut Names) -> Result<LogicalPlan> {
    let schema = node.schema().clone();
    let (calls, input) = match &mut node {
        LogicalPlan::Aggregate(aggregate) => (&mut aggregate.aggr_expr, &aggregate.input),
        LogicalPlan::Window(window) => (&mut window.window_expr, &window.input),
        _ => return Ok(node),
    };
    let mut marked = None;
    for call in calls.iter_mut().filter(|call| has_part(call, is_placeholder)) {
        pin_name(call);
        let (arguments, is_distinct) = match unaliased_mut(call) {
            Expr::AggregateFunction(call) => (&mut call.params.args, call.params.distinct),
            Expr::WindowFunction(call) => (&mut call.params.args, call.params.distinct),
            _ => continue,
        };
        let [Expr::ScalarVariable(_, variable)] = &arguments[..] else { continue };
        let [_, table] = &variable[..] else { continue };
        let marker = names.fresh("row");
        let rows = marked.take().unwrap_or_else(|| input.as_ref().clone());
        marked = Some(mark(rows, table, &marker)?);
        arguments[0] = if is_distinct {
            when(ident(marker), r#struct(columns_of_table(input, table))).end()?
        } else {
            ident(marker)
        };
    }
    match marked {
        Some(input) => plans::restrict(plans::with_input(node, input)?, &schema),
        None => Ok(node),
    }
}

fn is_placeholder(expression: &Expr) -> bool {
    matches!(expression, Expr::ScalarVariable(_, names) if names[0] == ROW)
}

fn columns_of_table(rows: &LogicalPlan, table: &str) -> Vec<Expr> {
    let mut columns = rows.schema().columns();
    columns.retain(|column| column.relation.as_ref().is_some_and(|name| name.table() == table));
    columns.into_iter().map(Expr::Column).collect()
}

/// Adds the column `marker` to a table in `FROM`.
fn mark(rows: LogicalPlan, table: &str, marker: &str) -> Result<LogicalPlan> {
    if columns_of_table(&rows, table).is_empty() {
        let text = format!("count({table}.*) is not supported unless {table} is in the same FROM");
        return Err(Error::invalid(text).into());
    }
    let marks_input = |input: LogicalPlan| {
        if columns_of_table(&input, table).is_empty() {
            return Ok(Transformed::no(input));
        }
        mark(input, table, marker).map(Transformed::yes)
    };
    match rows {
        LogicalPlan::Filter(_) | LogicalPlan::Join(_) | LogicalPlan::Window(_) => {
            rows.map_children(marks_input)?.data.recompute_schema()
        }
        // What an earlier correction has put above the tables.
        LogicalPlan::Projection(mut projection) => {
            projection.expr.push(ident(marker));
            plans::project(mark(plans::owned(projection.input), table, marker)?, projection.expr)
        }
        _ => plans::extend(rows, vec![lit(true).alias(marker)]),
    }
}
