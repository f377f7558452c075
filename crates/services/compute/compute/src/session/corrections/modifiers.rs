//! Corrects or refuses the `DISTINCT`, `ORDER BY` and delimiter of aggregates that DataFusion ignores or fails at.

use datafusion::error::Result;
use datafusion::functions_aggregate::first_last::first_value_udaf;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::expr::{AggregateFunction, NullTreatment, WindowFunction};

use super::formulas::parts_of;
use super::rewriter::Rewriter;
use crate::error::Error;

/// How the names of the aggregates begin for which DataFusion ignores `DISTINCT`, although it matters.
const IGNORING_DISTINCT: [&str; 5] =
    ["approx_median", "approx_percentile", "corr", "covar", "regr_"];

impl Rewriter<'_> {
    /// Runs after DataFusion has chosen types.
    pub(super) fn correct_modifiers(&self, mut expression: Expr) -> Result<Expr> {
        check_delimiter(&expression)?;
        match &mut expression {
            Expr::AggregateFunction(call) if call.params.distinct => self.correct_distinct(call)?,
            Expr::AggregateFunction(call)
                if call.func.name() == "any_value" && !call.params.order_by.is_empty() =>
            {
                call.func = first_value_udaf();
                call.params.null_treatment = Some(NullTreatment::IgnoreNulls);
            }
            Expr::WindowFunction(call) if call.params.distinct => {
                self.correct_distinct_window(call)?
            }
            _ => {}
        }
        Ok(expression)
    }

    fn correct_distinct(&self, call: &mut AggregateFunction) -> Result<()> {
        let (name, parameters) = (call.func.name(), &mut call.params);
        check_distinct(name, &parameters.args)?;
        let Some(argument) = parameters.args.first_mut() else { return Ok(()) };
        let written = argument.clone();
        self.unify_zeros(argument)?;
        // DataFusion demands that the sort key is the argument, also after it has cast that to another type of text.
        for key in &mut parameters.order_by {
            let is_cast_of_key = matches!(&written, Expr::Cast(cast) if *cast.expr == key.expr)
                && self.type_of(&key.expr).is_string();
            if key.expr == written || is_cast_of_key {
                key.expr = argument.clone();
            }
        }
        Ok(())
    }

    fn correct_distinct_window(&self, call: &mut WindowFunction) -> Result<()> {
        let name = call.fun.name();
        check_distinct(name, &call.params.args)?;
        if name == "sum" && !call.params.window_frame.is_ever_expanding() {
            let text = "sum(DISTINCT ...) over a moving frame is not supported: begin the frame with UNBOUNDED PRECEDING";
            return Err(Error::invalid(text).into());
        }
        call.params.args.iter_mut().take(1).try_for_each(|argument| self.unify_zeros(argument))
    }

    /// DataFusion finds duplicates by their bits, and would tell -0.0 from 0.0.
    fn unify_zeros(&self, argument: &mut Expr) -> Result<()> {
        if self.type_of(argument).is_floating() { self.as_key(argument) } else { Ok(()) }
    }
}

fn check_delimiter(expression: &Expr) -> Result<(), Error> {
    match parts_of(expression) {
        Some(("string_agg", [_, delimiter], _)) if delimiter.any_column_refs() => Err(
            Error::invalid("string_agg() is not supported with anything but a constant delimiter"),
        ),
        _ => Ok(()),
    }
}

fn check_distinct(function: &str, arguments: &[Expr]) -> Result<(), Error> {
    let is_ignored = IGNORING_DISTINCT.iter().any(|start| function.starts_with(start));
    if is_ignored || function == "count" && arguments.len() > 1 {
        return Err(Error::invalid(format!(
            "{function}() with DISTINCT and these arguments is not supported: use SELECT DISTINCT in a subquery"
        )));
    }
    Ok(())
}
