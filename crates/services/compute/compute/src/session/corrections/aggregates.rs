//! DataFusion's sums wrap around, and its minimum and maximum of groups miss NaN and infinity. This aggregates encoded values, for
//! which it is right, and decodes the result.

use std::mem::take;

use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::{Expr, LogicalPlan, WindowFunctionDefinition, lit};

use super::expansions::{Calls, expand};
use super::formulas::{self, parts_of, similar};
use super::rewriter::Rewriter;
use crate::error::Error;
use crate::session::functions::{Function, has_equal_forms, sliding};
use crate::time::INTERVAL;

/// The most digits of a decimal of 128 and of 256 bits with which a sum of 10^13 rows fits into these bits.
const SUMMED_DIGITS_MAX: (u8, u8) = (25, 63);

impl Rewriter<'_> {
    pub(super) fn correct_aggregates(&self, node: LogicalPlan) -> Result<LogicalPlan> {
        let node = match self.rewrite(node, Self::correct_modifiers)? {
            LogicalPlan::Aggregate(aggregate) => self.group_values(aggregate)?,
            other => other,
        };
        let with_formulas = |node| {
            expand(
                node,
                |call, calls| self.formula_for(call, calls),
                |node| self.encode_aggregates(node),
            )
        };
        expand(node, |call, calls| self.with_all_peers(call, calls), with_formulas)
    }

    fn formula_for(&self, call: &Expr, calls: &mut Calls) -> Result<Option<Expr>> {
        let Some((name, arguments @ [first, ..], is_distinct)) = parts_of(call) else {
            return Ok(None);
        };
        if is_distinct
            && !["count", "max", "min"].contains(&name)
            && has_equal_forms(&self.type_of(first))
        {
            return Err(Error::invalid(format!(
                "{name}(DISTINCT ...) of intervals, or of arrays of floats, is not supported: use SELECT DISTINCT in a subquery"
            ))
            .into());
        }
        if name != "avg" || self.type_of(first) != INTERVAL {
            return formulas::from_other_aggregates(call, calls);
        }
        let [sum, count] = [sum_udaf(), count_udaf()]
            .map(|function| calls.add(similar(call, function, arguments)));
        Function::ScaleInterval.call([sum, lit(1), count], self.zone, &INTERVAL).map(Some)
    }

    fn encode_aggregates(&self, mut node: LogicalPlan) -> Result<LogicalPlan> {
        let expressions = match &mut node {
            LogicalPlan::Aggregate(aggregate) => &mut aggregate.aggr_expr,
            LogicalPlan::Window(window) => &mut window.window_expr,
            _ => return Ok(node),
        };
        let mut calls = Vec::new();
        for expression in expressions {
            let (name, result) = (expression.schema_name().to_string(), self.type_of(expression));
            let mut call = take(expression).unalias();
            calls.push(match self.encode_argument(&mut call)? {
                Some(decoder) => Some((decoder, result)),
                None if result.is_decimal() => Some((Function::CheckPrecision, result)),
                None => result.is_floating().then_some((Function::UnifyNans, result)),
            });
            *expression = call.alias_if_changed(name)?;
        }
        self.calls_above(calls, node.recompute_schema()?)
    }

    /// Returns the function that must decode the result.
    fn encode_argument(&self, call: &mut Expr) -> Result<Option<Function>> {
        let (name, arguments) = match call {
            Expr::Alias(alias) => return self.encode_argument(&mut alias.expr),
            Expr::AggregateFunction(call) => (call.func.name(), &mut call.params.args),
            Expr::WindowFunction(call) => {
                let is_of_floats =
                    matches!(&call.params.args[..], [it] if self.type_of(it) == DataType::Float64);
                if is_of_floats
                    && !call.params.distinct
                    && !call.params.window_frame.is_ever_expanding()
                    && let Some(own) = sliding(call.fun.name())
                {
                    call.fun = WindowFunctionDefinition::AggregateUDF(own);
                }
                (call.fun.name(), &mut call.params.args)
            }
            _ => return Ok(None),
        };
        let [argument] = &mut arguments[..] else { return Ok(None) };
        let encoded = match (name, self.type_of(argument)) {
            _ if Function::of(argument) == Some(Function::Encode) => return Ok(None),
            ("sum", DataType::Int64 | DataType::UInt64) => {
                DataType::Decimal128(SUMMED_DIGITS_MAX.0, 0)
            }
            ("sum", DataType::Decimal32(_, scale) | DataType::Decimal64(_, scale)) => {
                DataType::Decimal128(SUMMED_DIGITS_MAX.0, scale)
            }
            ("sum", DataType::Decimal128(digits, scale)) if digits > SUMMED_DIGITS_MAX.0 => {
                DataType::Decimal256(SUMMED_DIGITS_MAX.1, scale)
            }
            ("sum" | "avg", DataType::Decimal256(digits, scale))
                if digits > SUMMED_DIGITS_MAX.1 =>
            {
                DataType::Decimal256(SUMMED_DIGITS_MAX.1, scale)
            }
            ("sum", DataType::Interval(_)) => DataType::Decimal256(76, 0),
            ("min" | "max", float) if float.is_floating() => DataType::Int64,
            ("min" | "max", DataType::Interval(_)) => {
                *argument =
                    self.call(Function::PackSpan, [take(argument)], &DataType::Decimal256(76, 0))?;
                return Ok(Some(Function::UnpackSpan));
            }
            _ => return Ok(None),
        };
        *argument = self.call(Function::Encode, [take(argument)], &encoded)?;
        Ok(Some(Function::Decode))
    }
}
