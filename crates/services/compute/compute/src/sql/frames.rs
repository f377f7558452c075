//! Computes the offsets of window frames, as in `ROWS $1 PRECEDING`. DataFusion takes only literals there.

use std::convert::Infallible;
use std::ops::ControlFlow::{self, Continue};

use datafusion::arrow::datatypes::DataType;
use datafusion::execution::SessionState;
use datafusion::prelude::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Expr, Interval, NamedWindowDefinition, NamedWindowExpr, Select, Statement as Standard, Value,
    VisitMut, VisitorMut, WindowFrame, WindowFrameBound, WindowSpec, WindowType,
};

use super::series::value_of;
use super::syntax::standard;
use crate::error::Error;
use crate::time::is_span;

pub(super) fn compute_offsets(
    statement: &mut Statement,
    context: &SessionContext,
) -> Result<(), Error> {
    let Some(statement) = standard(statement) else { return Ok(()) };
    let mut refusal = None;
    for_each_window(statement, |window| {
        for offset in window.window_frame.iter_mut().flat_map(computed_offsets) {
            match literal_for(offset, &context.state()) {
                Ok(literal) => *offset = literal,
                Err(error) => refusal = Some(error),
            }
        }
    });
    refusal.map_or(Ok(()), Err)
}

fn literal_for(offset: &Expr, state: &SessionState) -> Result<Expr, Error> {
    let invalid = || {
        Error::invalid(format!(
            "the offset of a frame must be a constant that is neither NULL nor negative, but is {offset}"
        ))
    };
    let value = value_of(state, offset).map_err(Error::of_planning)?.ok_or_else(invalid)?;
    let text = value.cast_to(&DataType::Utf8).map_err(Error::of_planning)?;
    let text = text.try_as_str().flatten().filter(|text| !text.starts_with('-'));
    let text = text.ok_or_else(invalid)?.to_owned();
    if !is_span(&value.data_type()) {
        return Ok(Expr::value(Value::Number(text, false)));
    }
    Ok(Expr::Interval(Interval {
        value: Expr::value(Value::SingleQuotedString(text)).into(),
        leading_field: None,
        leading_precision: None,
        last_field: None,
        fractional_seconds_precision: None,
    }))
}

/// The offsets of a frame that are not literals.
pub(super) fn computed_offsets(frame: &mut WindowFrame) -> Vec<&mut Expr> {
    let bounds = [&mut frame.start_bound].into_iter().chain(&mut frame.end_bound);
    let offsets = bounds.filter_map(|bound| match bound {
        WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset) => {
            offset.as_deref_mut()
        }
        WindowFrameBound::CurrentRow => None,
    });
    let is_literal = |offset: &Expr| match offset {
        Expr::Value(literal) => matches!(literal.value, Value::Number(..)),
        other => matches!(other, Expr::Interval(_)),
    };
    offsets.filter(|offset| !is_literal(offset)).collect()
}

/// Visits the windows behind `OVER`, and those of `WINDOW` clauses.
pub(super) fn for_each_window(statement: &mut Standard, visit: impl FnMut(&mut WindowSpec)) {
    let Continue(()) = statement.visit(&mut Windows(visit));
}

struct Windows<F>(F);

impl<F: FnMut(&mut WindowSpec)> VisitorMut for Windows<F> {
    type Break = Infallible;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Infallible> {
        for NamedWindowDefinition(_, definition) in &mut select.named_window {
            if let NamedWindowExpr::WindowSpec(window) = definition {
                self.0(window);
            }
        }
        Continue(())
    }

    fn pre_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Infallible> {
        if let Expr::Function(call) = expression
            && let Some(WindowType::WindowSpec(window)) = &mut call.over
        {
            self.0(window);
        }
        Continue(())
    }
}
