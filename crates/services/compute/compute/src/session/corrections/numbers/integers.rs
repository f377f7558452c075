//! Passes decimals to what takes only integers or floats. DataFusion's planner saw an integer there, such as a sum of `BIGINT`.

use std::mem::take;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::error::Result;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{Expr, Operator, ScalarUDF, cast};

use super::super::rewriter::Rewriter;
use crate::error::Error;
use crate::numeric::is_whole;
use crate::session::functions::Function;

/// The functions that take decimals, and would cut their results off after the places of an argument.
const CUTTING_OFF: [&str; 2] = ["log", "power"];

pub(in crate::session) fn is_bitwise(operator: Operator) -> bool {
    use Operator::{BitwiseAnd, BitwiseOr, BitwiseShiftLeft, BitwiseShiftRight, BitwiseXor};
    matches!(operator, BitwiseAnd | BitwiseOr | BitwiseXor | BitwiseShiftLeft | BitwiseShiftRight)
}

/// The value of an integer that is a literal or a parameter.
pub(super) fn constant(expression: &Expr) -> Option<i64> {
    match expression {
        Expr::Literal(value, _) => value.cast_to(&DataType::Int64).ok()?.try_into().ok(),
        Expr::Cast(cast) => constant(&cast.expr),
        Expr::Negative(operand) => constant(operand)?.checked_neg(),
        _ => None,
    }
}

/// The types to which a function converts such arguments. `None` if it refuses them.
fn taken_types(function: &ScalarUDF, types: &[DataType]) -> Option<Vec<DataType>> {
    let field = |data_type: &DataType| FieldRef::new(Field::new("", data_type.clone(), true));
    let fields = fields_with_udf(&Vec::from_iter(types.iter().map(field)), function).ok()?;
    Some(fields.iter().map(|field| field.data_type().clone()).collect())
}

/// Whether a function takes an integer at this position, but no float.
pub(in crate::session) fn needs_integer(
    function: &ScalarUDF,
    types: &[DataType],
    position: usize,
) -> bool {
    let as_integer = |it: &DataType| {
        if it.is_decimal() || it.is_floating() { DataType::Int64 } else { it.clone() }
    };
    let mut types = Vec::from_iter(types.iter().map(as_integer));
    let is_integer = |taken: Vec<DataType>| taken.get(position).is_some_and(DataType::is_integer);
    if !taken_types(function, &types).is_some_and(is_integer) {
        return false;
    }
    types[position] = DataType::Float64;
    taken_types(function, &types).is_none_or(is_integer)
}

impl Rewriter<'_> {
    pub(super) fn as_integer(&self, operand: &mut Expr) -> Result<()> {
        let found = self.type_of(operand);
        if !found.is_decimal() {
            return Ok(());
        }
        if !is_whole(&found) {
            return Err(Error::invalid(
                "a number with a fraction, such as a quotient of sums, is not supported in place of an integer: round it, or cast \
                 its operands to BIGINT for an integer division",
            )
            .into());
        }
        *operand = cast(take(operand), DataType::Int64);
        Ok(())
    }

    pub(super) fn fit_arguments(&self, mut call: ScalarFunction) -> Result<Expr> {
        if Function::named(call.name()).is_some_and(|it| it != Function::ScaleInterval) {
            return Ok(Expr::ScalarFunction(call));
        }
        let mut types = Vec::from_iter(call.args.iter().map(|argument| self.type_of(argument)));
        if !types.iter().any(DataType::is_decimal) {
            return Ok(Expr::ScalarFunction(call));
        }
        for (position, argument) in call.args.iter_mut().enumerate() {
            if types[position].is_decimal() && needs_integer(&call.func, &types, position) {
                self.as_integer(argument)?;
                types[position] = DataType::Int64;
            }
        }
        let takes_decimals = !CUTTING_OFF.contains(&call.name())
            && Function::named(call.name()).is_none()
            && (call.name() == "coalesce" || taken_types(&call.func, &types).is_some());
        for (argument, found) in call.args.iter_mut().zip(types) {
            if found.is_decimal() && !takes_decimals {
                *argument = cast(take(argument), DataType::Float64);
            }
        }
        Ok(Expr::ScalarFunction(call))
    }
}
