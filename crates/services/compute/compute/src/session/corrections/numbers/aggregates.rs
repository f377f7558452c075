//! Gives aggregates of numbers PostgreSQL's types.

use std::mem::take;

use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::functions_aggregate::array_agg::array_agg_udaf;
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::{Expr, LogicalPlan, cast, lit};

use super::super::expansions::{Calls, expand};
use super::super::formulas::{parts_of, similar};
use super::super::numeric_origin::{Origin, origin_of};
use super::super::rewriter::Rewriter;
use crate::error::Error;
use crate::numeric::{self, NUMERIC, digits_of};
use crate::session::functions::{Function, exact_variance};

/// How the names of the aggregates begin that compute in floats.
const OF_FLOATS: [&str; 6] =
    ["approx_median", "approx_percentile", "corr", "covar", "percentile_cont", "regr_"];

impl Rewriter<'_> {
    pub(super) fn correct_number_aggregate(&self, mut call: Expr) -> Result<Expr> {
        let Some((name, arguments, _)) = parts_of(&call) else { return Ok(call) };
        if let (Some(exact), [number]) = (exact_variance(name), arguments)
            && digits_of(&self.type_of(number)).is_some()
        {
            return Ok(similar(&call, exact, arguments));
        }
        if OF_FLOATS.iter().any(|start| name.starts_with(start)) {
            for argument in arguments_mut(&mut call) {
                if self.type_of(argument).is_decimal() {
                    *argument = cast(take(argument), DataType::Float64);
                }
            }
        }
        Ok(call)
    }

    /// Runs once the arguments of a node's aggregates have their types.
    pub(in crate::session) fn exact_aggregates(&self, node: LogicalPlan) -> Result<LogicalPlan> {
        if !matches!(node, LogicalPlan::Aggregate(_) | LogicalPlan::Window(_)) {
            return Ok(node);
        }
        let original = node.clone();
        let node = self.rewrite(node, |it, call| it.widen_sum(call, &original))?;
        expand(node.recompute_schema()?, |call, calls| self.formula(call, calls), Ok)
    }

    /// A sum of `INT` is a `BIGINT`, and one of `BIGINT` is a `NUMERIC`.
    fn widen_sum(&self, mut call: Expr, node: &LogicalPlan) -> Result<Expr> {
        if let Some(("sum", [number], _)) = parts_of(&call)
            && matches!(self.type_of(number), DataType::Int64 | DataType::UInt64)
            && origin_of(number, node)? == Origin::Bigint
        {
            let number = &mut arguments_mut(&mut call)[0];
            *number = self.summand(take(number))?;
        }
        Ok(call)
    }

    /// The same number as a decimal, whose sum has room.
    fn summand(&self, number: Expr) -> Result<Expr> {
        match self.type_of(&number) {
            DataType::Decimal128(..) | DataType::Decimal256(..) => Ok(self.plain(number)),
            DataType::Decimal32(digits, scale) | DataType::Decimal64(digits, scale) => {
                Ok(cast(number, DataType::Decimal128(digits, scale)))
            }
            _ => self.call(Function::Encode, [number], &numeric::WHOLE),
        }
    }

    /// A formula for [`expand`].
    fn formula(&self, call: &Expr, calls: &mut Calls) -> Result<Option<Expr>> {
        match parts_of(call) {
            Some(("avg", [number], _)) if digits_of(&self.type_of(number)).is_some() => {
                let sum = calls.add(similar(call, sum_udaf(), &[self.summand(number.clone())?]));
                let count = calls.add(similar(call, count_udaf(), &[self.plain(number.clone())]));
                Function::Divide.call([sum, count], self.zone, &NUMERIC).map(Some)
            }
            Some(("mode" | "percentile_disc", ..)) => self.pick_from_array(call, calls),
            _ => Ok(None),
        }
    }

    fn pick_from_array(&self, call: &Expr, calls: &mut Calls) -> Result<Option<Expr>> {
        let Expr::AggregateFunction(mut collecting) = call.clone() else { return Ok(None) };
        let fraction = collecting.params.args.split_off(1).pop();
        let value = self.plain(collecting.params.args.remove(0));
        let result = self.type_of(&value);
        let is_plain = |it: &Expr| !it.any_column_refs() && !self.type_of(it).is_nested();
        if result.is_nested() || !fraction.iter().all(is_plain) {
            let name = collecting.func.name();
            return Err(Error::invalid(format!(
                "{name}() is not supported for arrays, structs and JSON, or with anything but one constant fraction"
            ))
            .into());
        }
        let is_descending = take(&mut collecting.params.order_by).iter().any(|key| !key.asc);
        collecting.func = array_agg_udaf();
        collecting.params.args = vec![value];
        let arguments = [calls.add(Expr::AggregateFunction(collecting)), lit(is_descending)];
        let picked = match fraction {
            Some(fraction) => {
                let arguments = arguments.into_iter().chain([cast(fraction, DataType::Float64)]);
                Function::Percentile.call(arguments, self.zone, &result)
            }
            None => Function::Mode.call(arguments, self.zone, &result),
        };
        picked.map(Some)
    }
}

fn arguments_mut(call: &mut Expr) -> &mut [Expr] {
    match call {
        Expr::AggregateFunction(call) => &mut call.params.args,
        Expr::WindowFunction(call) => &mut call.params.args,
        _ => &mut [],
    }
}
