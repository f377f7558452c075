//! Keeps the names of the columns of a view from before cluster version 6.
//!
//! A column without `AS` has DataFusion's text of its expression, such as `t.price * Float64(1.5)`. Corrections change that text, so
//! the names come from a second plan without them.

use std::ops::ControlFlow;

use datafusion::execution::{SessionStateBuilder, SessionStateDefaults};
use datafusion::logical_expr::{DdlStatement, Expr as Planned, LogicalPlan, LogicalPlanBuilder};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    CharacterLength, DataType, Expr, Value, visit_expressions_mut,
};

use super::Session;
use crate::error::Error;
use crate::sql::syntax::{call, standard, take};

impl Session {
    /// `plan` is that of the query of `statement`.
    pub(super) async fn with_legacy_names(
        &mut self,
        plan: LogicalPlan,
        statement: Statement,
    ) -> Result<LogicalPlan, Error> {
        let columns = plan.schema().columns();
        let names = self.legacy_names(statement).await?;
        if names.len() != columns.len() || columns.iter().map(|column| &column.name).eq(&names) {
            return Ok(plan);
        }
        let renamed =
            columns.into_iter().zip(names).map(|(column, name)| Planned::from(column).alias(name));
        Ok(LogicalPlanBuilder::from(plan).project(renamed)?.build()?)
    }

    /// None if the statement cannot be planned without corrections.
    async fn legacy_names(&mut self, mut statement: Statement) -> Result<Vec<String>, Error> {
        if let Some(view) = standard(&mut statement) {
            _ = visit_expressions_mut(view, spell_as_call);
        }
        self.functions.replace_calls(&self.scope, &self.context, &mut statement).await?;
        let mut state = SessionStateBuilder::new_from_existing(self.context.state())
            .with_expr_planners(SessionStateDefaults::default_expr_planners())
            .build();
        state.config_mut().options_mut().sql_parser.parse_float_as_decimal = false;
        datafusion_functions_json::register_all(&mut state)?;
        let Ok(LogicalPlan::Ddl(DdlStatement::CreateView(view))) =
            state.statement_to_plan(statement).await
        else {
            return Ok(Vec::new());
        };
        Ok(view.input.schema().fields().iter().map(|field| field.name().clone()).collect())
    }
}

/// The corrections that were a part of those names.
fn spell_as_call(expression: &mut Expr) -> ControlFlow<()> {
    use CharacterLength::IntegerLength;
    match expression {
        Expr::AtTimeZone { timestamp, time_zone } => {
            *expression = call("timezone", [take(time_zone), take(timestamp)]);
        }
        &mut Expr::Cast {
            data_type:
                DataType::Varchar(Some(IntegerLength { length, .. }))
                | DataType::Char(Some(IntegerLength { length, .. })),
            ..
        } => {
            let length = Expr::value(Value::Number(length.to_string(), false));
            *expression = call("left", [take(expression), length]);
        }
        _ => {}
    }
    ControlFlow::Continue(())
}
