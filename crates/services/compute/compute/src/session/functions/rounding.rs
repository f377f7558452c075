//! `round`, `trunc` and `sign` of floats. Without decimal places, a half is rounded to the even number.
//!
//! The float nearest to 0.29 is a little less than that, so DataFusion's `trunc(0.29, 2)` is 0.28, and its `round(1.005, 2)` is 1.
//! These functions go by the decimal digits that the float stands for, as PostgreSQL's do.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, Float64Array};
use datafusion::arrow::compute::binary;
use datafusion::arrow::datatypes::{DataType, Float64Type, Int32Type};
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::conversion::strictly;
use super::wrapper::{Implementation, value_like, wrap};

/// Makes up for the errors of reading a float, and of shifting its decimal point.
const NUDGE: f64 = 1.0 + 2.0 * f64::EPSILON;

/// Below this, the nudge is less than a hundredth.
const NUDGED_MAX: f64 = 1e13;

/// Greater floats have no fraction.
const FRACTIONAL_MAX: f64 = (1_u64 << 52) as f64;

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    wrap(state, "round", Rounding::ToNearest)?;
    wrap(state, "signum", Sign)?;
    wrap(state, "trunc", Rounding::TowardZero)
}

#[derive(PartialEq, Eq, Hash, Debug)]
enum Rounding {
    ToNearest,
    TowardZero,
}

impl Implementation for Rounding {
    fn invoke(&self, inner: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if *self == Self::ToNearest && call.args.len() == 1 && call.return_type().is_floating() {
            return map_floats(&call, f64::round_ties_even);
        }
        if !matches!(&call.args[..], [number, _] if number.data_type() == DataType::Float64) {
            return inner.invoke_with_args(call);
        }
        let arguments = ColumnarValue::values_to_arrays(&call.args)?;
        let places = strictly(&arguments[1], &DataType::Int32)?;
        let rounded: Float64Array = binary(
            arguments[0].as_primitive::<Float64Type>(),
            places.as_primitive::<Int32Type>(),
            |number, places| self.to_places(number, places),
        )?;
        value_like(Arc::new(rounded), &call.args)
    }
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct Sign;

impl Implementation for Sign {
    fn invoke(&self, inner: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if !call.return_type().is_floating() {
            return inner.invoke_with_args(call);
        }
        map_floats(
            &call,
            |number| if number == 0.0 || number.is_nan() { 0.0 } else { number.signum() },
        )
    }
}

fn map_floats(call: &ScalarFunctionArgs, change: fn(f64) -> f64) -> Result<ColumnarValue> {
    let numbers = strictly(&call.args[0].to_array(1)?, &DataType::Float64)?;
    let changed: Float64Array = numbers.as_primitive::<Float64Type>().unary(change);
    value_like(strictly(&changed, call.return_type())?, &call.args)
}

impl Rounding {
    fn to_places(&self, number: f64, places: i32) -> f64 {
        let factor = 10_f64.powi(places.saturating_abs().min(f64::MAX_10_EXP));
        if places <= 0 {
            return self.to_whole(number / factor) * factor;
        }
        match number * factor {
            shifted if shifted.abs() < NUDGED_MAX => self.to_whole(shifted * NUDGE) / factor,
            shifted if shifted.abs() < FRACTIONAL_MAX => self.to_whole(shifted) / factor,
            _ => number,
        }
    }

    fn to_whole(&self, number: f64) -> f64 {
        match self {
            Self::ToNearest => number.round(),
            Self::TowardZero => number.trunc(),
        }
    }
}
