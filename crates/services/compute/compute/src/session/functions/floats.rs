//! Operators and functions of floats that fail where DataFusion's make an infinity, NaN or zero of ordinary numbers.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::datatypes::{Float32Type, Float64Type};
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{ColumnarValue, Operator, ScalarFunctionArgs, ScalarUDF};

use super::decimals::floats_of;
use super::numbers::with_unified_nans;
use super::wrapper::{Implementation, wrap};
use super::{Call, at};
use crate::error::Error;
use crate::numeric::division_by_zero;

/// The functions for which PostgreSQL reports such results.
const CHECKED: [&str; 13] = [
    "acos", "acosh", "asin", "cos", "degrees", "exp", "ln", "log", "log10", "log2", "power", "sin",
    "tan",
];

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    CHECKED.into_iter().try_for_each(|name| wrap(state, name, Checked))
}

/// Checks the results of an operator.
pub(super) fn checked(call: &Call, operator: Operator, results: ArrayRef) -> Result<ArrayRef> {
    let may_underflow = matches!(operator, Operator::Multiply | Operator::Divide);
    if are_ordinary(&results, may_underflow) {
        return Ok(results);
    }
    let lefts = floats_of(&call.arguments[0].values)?;
    let rights = floats_of(&call.arguments[1].values)?;
    for (row, result) in floats_of(&results)?.into_iter().enumerate() {
        let (Some(result), Some(left), Some(right)) = (result, at(&lefts, row), at(&rights, row))
        else {
            continue;
        };
        if operator == Operator::Divide && right == 0.0 && !left.is_nan() {
            return Err(division_by_zero().into());
        }
        let is_underflow = may_underflow && result == 0.0 && left != 0.0 && right != 0.0;
        if left.is_finite() && right.is_finite() && (result.is_infinite() || is_underflow) {
            return Err(out_of_range().into());
        }
    }
    Ok(with_unified_nans(&results))
}

/// Checks the results of a cast to a narrower float.
pub(super) fn check_narrowed(values: &dyn Array, results: &dyn Array) -> Result<()> {
    let is_ordinary = |float: f64| float.is_finite() && float != 0.0;
    let mut pairs = floats_of(values)?.into_iter().zip(floats_of(results)?);
    if pairs.any(|(value, result)| value.map(is_ordinary) != result.map(is_ordinary)) {
        return Err(out_of_range().into());
    }
    Ok(())
}

/// A quick test that also looks at the bits behind NULLs. Without an early exit, its loops are vectorized.
fn are_ordinary(results: &dyn Array, excludes_zero: bool) -> bool {
    let is_ordinary = |float: f64| float.is_finite() & !(excludes_zero & (float == 0.0));
    if let Some(floats) = results.as_primitive_opt::<Float64Type>() {
        return floats.values().iter().fold(true, |all, float| all & is_ordinary(*float));
    }
    results.as_primitive_opt::<Float32Type>().is_none_or(|floats| {
        floats.values().iter().fold(true, |all, float| all & is_ordinary((*float).into()))
    })
}

fn out_of_range() -> Error {
    Error::invalid("numeric overflow: a result is too large or too small for a float")
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct Checked;

impl Implementation for Checked {
    fn invoke(&self, inner: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arguments = call.args.clone();
        let results = inner.invoke_with_args(call)?;
        let may_underflow = ["exp", "power"].contains(&inner.name());
        let values = results.to_array(1)?;
        if are_ordinary(&values, may_underflow) {
            return Ok(results);
        }
        let columns = arguments.iter().map(|argument| floats_of(&argument.to_array(1)?));
        let columns: Vec<_> = columns.collect::<Result<_>>()?;
        for (row, result) in floats_of(&values)?.into_iter().enumerate() {
            let Some(result) = result else { continue };
            let mut operands = columns.iter().filter_map(|column| at(column, row));
            let is_underflow = may_underflow && result == 0.0 && at(&columns[0], row) != Some(0.0);
            let is_invalid = if result.is_nan() {
                !operands.any(f64::is_nan)
            } else {
                (result.is_infinite() || is_underflow) && operands.all(f64::is_finite)
            };
            if is_invalid {
                let name = inner.name();
                return Err(Error::invalid(format!(
                    "numeric overflow: {name}() is undefined for an argument, or its result is too large or too small for a float"
                ))
                .into());
            }
        }
        Ok(results)
    }
}
