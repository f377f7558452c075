//! Computes some aggregates from others, for which DataFusion is right.
//!
//! - `corr` of groups subtracts sums of squares, which leaves no digits of values such as timestamps.
//! - `regr_r2` of a constant is NULL instead of 1, and `regr_avgx` and `regr_avgy` turn an infinity into NaN.
//! - `stddev` fails at `DISTINCT`. `nth_value`, which also stands for `array_agg(...)[n]`, ignores it.

use std::sync::Arc;

use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::functions::expr_fn::{nullif, sqrt};
use datafusion::functions_aggregate::array_agg::array_agg_udaf;
use datafusion::functions_aggregate::average::avg_udaf;
use datafusion::functions_aggregate::regr::{regr_sxx_udaf, regr_sxy_udaf, regr_syy_udaf};
use datafusion::functions_aggregate::variance::{var_pop_udaf, var_samp_udaf};
use datafusion::functions_nested::expr_fn::array_element;
use datafusion::logical_expr::{AggregateUDF, Expr, WindowFunctionDefinition, lit, when};

use super::expansions::Calls;
use crate::session::functions::wrapped;

/// A formula for [`super::expansions::expand`].
pub(super) fn from_other_aggregates(call: &Expr, calls: &mut Calls) -> Result<Option<Expr>> {
    let Some((name, arguments, is_distinct)) = parts_of(call) else { return Ok(None) };
    let mut add = |function, arguments: &[Expr]| calls.add(similar(call, function, arguments));
    let sums_of_products = || [regr_sxx_udaf(), regr_syy_udaf(), regr_sxy_udaf()].map(wrapped);
    let formula = match (name, arguments) {
        ("corr", _) => {
            let [xx, yy, xy] = sums_of_products().map(|function| add(function, arguments));
            xy / sqrt(nullif(xx, lit(0.0)) * nullif(yy, lit(0.0)))
        }
        ("regr_r2", _) => {
            let [xx, yy, xy] = sums_of_products().map(|function| add(function, arguments));
            when(xx.clone().eq(lit(0.0)), lit(ScalarValue::Float64(None)))
                .when(yy.clone().eq(lit(0.0)), lit(1.0))
                .otherwise(xy.clone() * xy / (xx * yy))?
        }
        ("regr_avgx", [other, value]) | ("regr_avgy", [value, other]) => {
            let paired = when(other.clone().is_not_null(), value.clone()).end()?;
            add(avg_udaf(), &[paired])
        }
        ("stddev", _) if is_distinct => sqrt(add(var_samp_udaf(), arguments)),
        ("stddev_pop", _) if is_distinct => sqrt(add(var_pop_udaf(), arguments)),
        ("nth_value", [_, position]) if is_distinct => {
            array_element(add(array_agg_udaf(), &arguments[..1]), position.clone())
        }
        _ => return Ok(None),
    };
    Ok(Some(formula))
}

/// The name of an aggregate, its arguments, and whether it has `DISTINCT`.
pub(super) fn parts_of(call: &Expr) -> Option<(&str, &[Expr], bool)> {
    match call {
        Expr::AggregateFunction(call) => {
            Some((call.func.name(), &call.params.args, call.params.distinct))
        }
        Expr::WindowFunction(call)
            if matches!(call.fun, WindowFunctionDefinition::AggregateUDF(_)) =>
        {
            Some((call.fun.name(), &call.params.args, call.params.distinct))
        }
        _ => None,
    }
}

/// A call of another aggregate with the same modifiers.
pub(super) fn similar(call: &Expr, function: Arc<AggregateUDF>, arguments: &[Expr]) -> Expr {
    let mut similar = call.clone();
    match &mut similar {
        Expr::AggregateFunction(call) => {
            call.func = function;
            call.params.args = arguments.to_vec();
        }
        Expr::WindowFunction(call) => {
            call.fun = function.into();
            call.params.args = arguments.to_vec();
        }
        _ => unreachable!("only these have a formula"),
    }
    similar
}
