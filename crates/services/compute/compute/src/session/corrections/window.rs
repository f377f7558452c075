//! The encoded form of a window function lacks its `FILTER`, its `IGNORE NULLS`, and whether the optimizer has reversed it. This
//! moves the first into the argument and the second into the function's name, and prevents the third where it matters.

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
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
    WindowUDFImpl, lit, when,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Literal;

use crate::error::Error;

/// The window functions for which `IGNORE NULLS` has a meaning.
const NAVIGATING: [&str; 5] = ["first_value", "lag", "last_value", "lead", "nth_value"];

/// The aggregates that do not skip a row whose first argument is NULL.
const KEEPING_NULLS: [&str; 5] =
    ["array_agg", "first_value", "grouping", "last_value", "nth_value"];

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
        let skips_nulls = matches!(fun, WindowFunctionDefinition::AggregateUDF(_))
            && !KEEPING_NULLS.contains(&fun.name());
        let Some(first) = params.args.first_mut().filter(|_| skips_nulls) else {
            let text = format!(
                "{}() with both FILTER and OVER is not supported: use CASE WHEN in its argument",
                fun.name()
            );
            return Err(Error::invalid(text).into());
        };
        *first = when(*filter, first.clone()).end()?;
    }
    // DataFusion takes an offset of NULL for 0.
    if let ("lag" | "lead", [value, Expr::Literal(offset, _), ..]) = (fun.name(), &params.args[..])
        && offset.is_null()
    {
        params.args = vec![when(lit(false), value.clone()).end()?];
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
        let looks_far_ahead = rows_ahead(self.inner.name(), call.input_exprs()) > Some(1);
        let evaluator = self.inner.partition_evaluator_factory(call)?;
        if ignores_nulls && looks_far_ahead {
            return Ok(Box::new(WholePartition(evaluator)));
        }
        Ok(evaluator)
    }
}

/// The offset of `lead`, or the negated one of `lag`.
fn rows_ahead(function: &str, arguments: &[Arc<dyn PhysicalExpr>]) -> Option<i64> {
    let offset = arguments.get(1)?.downcast_ref::<Literal>()?.value();
    let offset = i64::try_from(offset.cast_to(&DataType::Int64).ok()?).ok()?;
    match function {
        "lead" => Some(offset),
        "lag" => offset.checked_neg(),
        _ => None,
    }
}

/// Makes DataFusion compute a partition at once. Row by row, it loses count of the values ahead that are not NULL.
#[derive(Debug)]
struct WholePartition(Box<dyn PartitionEvaluator>);

impl PartitionEvaluator for WholePartition {
    fn evaluate_all(&mut self, values: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        self.0.evaluate_all(values, rows)
    }
}
