//! The encoded form of a window function lacks its `FILTER`, its `IGNORE NULLS`, and whether the optimizer has reversed it. This
//! moves the first into the argument and the second into the function's name, and prevents the third where it matters.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::expr::{NullTreatment, WindowFunction};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::function::{
    ExpressionArgs, PartitionEvaluatorArgs, WindowUDFFieldArgs,
};
use datafusion::logical_expr::{
    Expr, LogicalPlan, PartitionEvaluator, Signature, WindowFunctionDefinition, WindowUDF,
    WindowUDFImpl, when,
};
use datafusion::physical_expr::PhysicalExpr;

use crate::error::Error;

/// The window functions for which `IGNORE NULLS` has a meaning.
const NAVIGATING: [&str; 5] = ["first_value", "lag", "last_value", "lead", "nth_value"];

/// The aggregates that skip a row whose first argument is NULL.
const SKIPPING_NULLS: [&str; 17] = [
    "avg",
    "bit_and",
    "bit_or",
    "bit_xor",
    "bool_and",
    "bool_or",
    "corr",
    "count",
    "max",
    "median",
    "min",
    "stddev",
    "stddev_pop",
    "string_agg",
    "sum",
    "var",
    "var_pop",
];

/// Adds the functions that corrected plans call.
pub(crate) fn register(state: &mut SessionState) -> Result<()> {
    for name in NAVIGATING {
        let inner = state.udwf(name)?;
        state.register_udwf(Fixed::of(&inner, true))?;
        // These two become their opposites when they are reversed.
        if !matches!(name, "first_value" | "last_value") {
            state.register_udwf(Fixed::of(&inner, false))?;
        }
    }
    Ok(())
}

pub(super) fn correct(window: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let names = NamePreserver::new(&window);
    window.map_expressions(|expression| {
        let name = names.save(&expression);
        let corrected = expression.transform_up(|it| match it {
            Expr::WindowFunction(call) => correct_call(*call).map(|it| Transformed::yes(it.into())),
            other => Ok(Transformed::no(other)),
        })?;
        Ok(corrected.update_data(|it| name.restore(it)))
    })
}

fn correct_call(WindowFunction { mut fun, mut params }: WindowFunction) -> Result<WindowFunction> {
    if let Some(filter) = params.filter.take() {
        let Some(first) = params.args.first_mut().filter(|_| SKIPPING_NULLS.contains(&fun.name()))
        else {
            let text = format!(
                "{}() with OVER cannot have a FILTER: use CASE WHEN in its argument",
                fun.name()
            );
            return Err(Error::invalid(text).into());
        };
        *first = when(*filter, first.clone()).end()?;
    }
    if let WindowFunctionDefinition::WindowUDF(function) = &mut fun
        && params.null_treatment == Some(NullTreatment::IgnoreNulls)
        && NAVIGATING.contains(&function.name())
    {
        *function = Fixed::of(function, true);
    }
    Ok(WindowFunction { fun, params })
}

/// A window function that is never reversed, and whose name says whether it ignores NULLs.
#[derive(PartialEq, Eq, Hash, Debug)]
struct Fixed {
    name: String,
    inner: Arc<WindowUDF>,
    ignores_nulls: bool,
}

impl Fixed {
    fn of(inner: &Arc<WindowUDF>, ignores_nulls: bool) -> Arc<WindowUDF> {
        let name = format!("{}{}", inner.name(), if ignores_nulls { "_ignore_nulls" } else { "" });
        Arc::new(WindowUDF::from(Self { name, inner: inner.clone(), ignores_nulls }))
    }
}

impl WindowUDFImpl for Fixed {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.inner.coerce_types(types)
    }

    fn expressions(&self, arguments: ExpressionArgs) -> Vec<Arc<dyn PhysicalExpr>> {
        self.inner.expressions(arguments)
    }

    fn field(&self, arguments: WindowUDFFieldArgs) -> Result<FieldRef> {
        self.inner.field(arguments)
    }

    fn partition_evaluator(
        &self,
        call: PartitionEvaluatorArgs,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        let ignores_nulls = self.ignores_nulls || call.ignore_nulls();
        let call = PartitionEvaluatorArgs::new(
            call.input_exprs(),
            call.input_fields(),
            false,
            ignores_nulls,
        );
        self.inner.partition_evaluator_factory(call)
    }
}
