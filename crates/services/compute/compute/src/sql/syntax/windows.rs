//! A window can extend a named one, as in `OVER (w ORDER BY x)`. DataFusion ignores the name. This spells such windows out.

use std::collections::HashMap;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, NamedWindowDefinition, NamedWindowExpr, Query, SetExpr, VisitMut, VisitorMut,
    WindowSpec, WindowType,
};

use super::folded;
use crate::error::Error;

/// Replaces each name of a window in a `SELECT` by its definition. `clauses` is the `SELECT`, or its query's `ORDER BY`.
pub(super) fn spell_out(
    definitions: &[NamedWindowDefinition],
    clauses: &mut impl VisitMut,
) -> Result<(), Error> {
    let mut windows = Windows::default();
    for NamedWindowDefinition(name, definition) in definitions {
        let window = match definition {
            NamedWindowExpr::NamedWindow(base) => windows.named(base)?,
            NamedWindowExpr::WindowSpec(window) => windows.complete(window.clone())?,
        };
        windows.by_name.insert(folded(name), window);
    }
    clauses.visit(&mut windows).break_value().map_or(Ok(()), Err)
}

pub(super) fn spell_out_in_order(query: &mut Query) -> Result<(), Error> {
    match query.body.as_ref() {
        SetExpr::Select(select) => spell_out(&select.named_window, &mut query.order_by),
        _ => Ok(()),
    }
}

#[derive(Default)]
struct Windows {
    by_name: HashMap<String, WindowSpec>,
}

impl Windows {
    fn named(&self, name: &Ident) -> Result<WindowSpec, Error> {
        let window = self.by_name.get(&folded(name)).cloned();
        window.ok_or_else(|| Error::invalid(format!("the window {name} is not defined")))
    }

    fn complete(&self, mut window: WindowSpec) -> Result<WindowSpec, Error> {
        let Some(name) = window.window_name.take() else { return Ok(window) };
        let base = self.named(&name)?;
        if conflict(&window.partition_by, &base.partition_by)
            || conflict(&window.order_by, &base.order_by)
        {
            return Err(Error::invalid(format!(
                "a window cannot replace the PARTITION BY or ORDER BY of the window {name}"
            )));
        }
        if window.partition_by.is_empty() {
            window.partition_by = base.partition_by;
        }
        if window.order_by.is_empty() {
            window.order_by = base.order_by;
        }
        window.window_frame = window.window_frame.or(base.window_frame);
        Ok(window)
    }

    fn spelled_out(&self, window: WindowType) -> Result<WindowSpec, Error> {
        match window {
            WindowType::NamedWindow(name) => self.named(&name),
            WindowType::WindowSpec(window) => self.complete(window),
        }
    }
}

fn conflict<T: PartialEq>(own: &[T], inherited: &[T]) -> bool {
    !own.is_empty() && !inherited.is_empty() && own != inherited
}

/// Subqueries have been visited before, so they have no names of windows left.
impl VisitorMut for Windows {
    type Break = Error;

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        if let Expr::Function(call) = expression
            && let Some(window) = call.over.take()
        {
            match self.spelled_out(window) {
                Ok(window) => call.over = Some(WindowType::WindowSpec(window)),
                Err(error) => return ControlFlow::Break(error),
            }
        }
        ControlFlow::Continue(())
    }
}
