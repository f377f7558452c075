//! The table functions `generate_series` and `range`.
//!
//! DataFusion computes their arguments without the corrections of plans. And their encoded scan lacks its projection, so a query
//! that needs no column of them would fail.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::{DataType, SchemaRef, TimeUnit};
use datafusion::catalog::{Session, TableFunctionArgs, TableProvider};
use datafusion::common::{DFSchema, ScalarValue, plan_err};
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, TableType, lit};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use datafusion::sql::sqlparser::ast::{
    self, ExprWithAlias, FunctionArg, FunctionArgExpr, TimezoneInfo,
};

use super::syntax::cast;
use crate::time::{Zone, is_instant, is_point, series_type};

pub(super) const FUNCTIONS: [&str; 2] = ["generate_series", "range"];

pub(super) fn table(
    state: &SessionState,
    function: &str,
    arguments: &[FunctionArg],
) -> Result<Arc<dyn TableProvider>> {
    let constants = |arguments: &[FunctionArg]| {
        arguments.iter().map(|argument| constant(state, argument)).collect::<Result<Vec<_>>>()
    };
    let mut values = constants(arguments)?;
    if function == "generate_series"
        && let Some(typed) = as_times(arguments, &values)
    {
        values = constants(&typed)?;
    }
    Ok(Arc::new(Series(
        state.table_functions()[function]
            .create_table_provider_with_args(TableFunctionArgs::new(&values, state))?,
    )))
}

/// Casts the arguments of a series of times, which may be dates or quoted literals. `None` for other series.
fn as_times(arguments: &[FunctionArg], values: &[Expr]) -> Option<Vec<FunctionArg>> {
    let [start, stop, _] = values else { return None };
    let bounds = [start.as_literal()?.data_type(), stop.as_literal()?.data_type()];
    if !bounds.iter().any(is_point) {
        return None;
    }
    let is_of_instants = is_instant(&series_type(&bounds, &Zone::UTC));
    let zone = if is_of_instants { TimezoneInfo::Tz } else { TimezoneInfo::None };
    let bound = ast::DataType::Timestamp(Some(9), zone);
    let types = [bound.clone(), bound, ast::DataType::Interval { fields: None, precision: None }];
    let typed = arguments.iter().zip(types).map(|(argument, to)| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => {
            Some(FunctionArg::Unnamed(cast(value.clone(), to).into()))
        }
        _ => None,
    });
    typed.collect()
}

fn constant(state: &SessionState, argument: &FunctionArg) -> Result<Expr> {
    let unsupported = || {
        plan_err!(
            "the argument {argument} is not supported: it must be a constant that fits its type"
        )
    };
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) = argument else { return unsupported() };
    let Some(value) = value_of(state, expr)? else { return unsupported() };
    let zone = Zone::of_session(state.config_options())?.name();
    Ok(lit(match value.data_type() {
        DataType::Timestamp(_, label) => {
            value.cast_to(&DataType::Timestamp(TimeUnit::Nanosecond, label.map(|_| zone.into())))?
        }
        // The functions take only a NULL without a type in place of an integer.
        integer if integer.is_integer() && value.is_null() => ScalarValue::Null,
        integer if integer.is_integer() => value.cast_to(&DataType::Int64)?,
        _ => value,
    }))
}

/// Computes an expression with the corrections of plans. `None` if it is not a constant.
pub(super) fn value_of(
    state: &SessionState,
    expression: &ast::Expr,
) -> Result<Option<ScalarValue>> {
    let expression = ExprWithAlias { expr: expression.clone(), alias: None };
    let Ok(planned) = state.create_logical_expr_from_sql_expr(expression, &DFSchema::empty())
    else {
        return Ok(None);
    };
    let plan = LogicalPlanBuilder::empty(true).project([planned])?.build()?;
    let folded = state.optimize(&plan)?.expressions().remove(0).unalias_nested().data;
    Ok(folded.as_literal().cloned())
}

#[derive(Debug)]
struct Series(Arc<dyn TableProvider>);

#[async_trait]
impl TableProvider for Series {
    fn schema(&self) -> SchemaRef {
        self.0.schema()
    }

    fn table_type(&self) -> TableType {
        self.0.table_type()
    }

    async fn scan(
        &self,
        session: &dyn Session,
        projection: Option<&Vec<usize>>,
        _: &[Expr],
        _: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let whole = self.0.scan(session, None, &[], None).await?;
        if projection.is_some_and(Vec::is_empty) {
            return Ok(Arc::new(ProjectionExec::try_new(Vec::<ProjectionExpr>::new(), whole)?));
        }
        Ok(whole)
    }
}
