//! Arithmetic that fails instead of wrapping around.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, ArrowPrimitiveType, AsArray, Datum, Decimal128Array, Decimal256Array,
    IntervalMonthDayNanoArray, PrimitiveArray,
};
use datafusion::arrow::compute::kernels::numeric;
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Decimal256Type, Float32Type, Float64Type, Int64Type, i256,
};
use datafusion::arrow::error::ArrowError;
use datafusion::common::utils::normalize_float_zero;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::Operator;

use super::conversion::strictly;
use super::{Call, decimals, floats};
use crate::error::Error;
use crate::numeric::NUMERIC;
use crate::time::{self, Span};

/// The bits of an encoded interval for its nanoseconds, and then for its days. Each has 40 to spare for a sum.
const NANOS_BITS: u8 = 104;
const DAYS_BITS: u8 = 72;

pub(super) fn add(call: &Call) -> Result<ArrayRef> {
    apply(call, Operator::Plus, numeric::add)
}

pub(super) fn subtract(call: &Call) -> Result<ArrayRef> {
    apply(call, Operator::Minus, numeric::sub)
}

pub(super) fn multiply(call: &Call) -> Result<ArrayRef> {
    if call.result == NUMERIC {
        return decimals::multiply(call);
    }
    small_product(call).map_or_else(|| apply(call, Operator::Multiply, numeric::mul), Ok)
}

pub(super) fn divide(call: &Call) -> Result<ArrayRef> {
    if call.result == NUMERIC {
        return decimals::divide(call);
    }
    apply(call, Operator::Divide, numeric::div)
}

type ArrowOperator = fn(&dyn Datum, &dyn Datum) -> Result<ArrayRef, ArrowError>;

fn apply(call: &Call, operator: Operator, compute: ArrowOperator) -> Result<ArrayRef> {
    let operand = |position: usize| {
        let mut operand = call.arguments[position].clone();
        if call.result == NUMERIC {
            operand.values = strictly(&operand.values, &NUMERIC)?;
        }
        Ok::<_, DataFusionError>(operand)
    };
    let results = compute(&operand(0)?, &operand(1)?);
    if call.result.is_floating() {
        return floats::checked(call, operator, results?);
    }
    checked(call, results)
}

/// The product of two columns of decimals whose values fit into 64 bits. It has at most 38 digits, and needs no check.
fn small_product(call: &Call) -> Option<ArrayRef> {
    let small = |at: usize| {
        let values = call.arguments[at].values.as_primitive_opt::<Decimal128Type>()?;
        (values.len() == call.rows && values.values().iter().all(|it| i64::try_from(*it).is_ok()))
            .then_some(values)
    };
    let (left, right) = (small(0)?, small(1)?);
    let result = DataType::Decimal128(38, left.scale().checked_add(right.scale())?);
    let product =
        |left: i128, right: i128| i128::from(left as i64).wrapping_mul(i128::from(right as i64));
    let products: Decimal128Array =
        datafusion::arrow::compute::binary(left, right, product).ok()?;
    Some(Arc::new(products.with_data_type(result)))
}

pub(super) fn negate(call: &Call) -> Result<ArrayRef> {
    Ok(with_unified_nans(&checked(call, numeric::neg(&call.arguments[0].values))?))
}

pub(super) fn check_precision(call: &Call) -> Result<ArrayRef> {
    checked(call, Ok(call.arguments[0].values.clone()))
}

/// Arrow checks only that a decimal fits into its bits, and later prints its first digits.
fn checked(call: &Call, computed: Result<ArrayRef, ArrowError>) -> Result<ArrayRef> {
    let fits = |values: &ArrayRef| match values.data_type() {
        DataType::Decimal128(digits, _) => {
            values.as_primitive::<Decimal128Type>().validate_decimal_precision(*digits).is_ok()
        }
        DataType::Decimal256(digits, _) => {
            values.as_primitive::<Decimal256Type>().validate_decimal_precision(*digits).is_ok()
        }
        _ => true,
    };
    match computed {
        Ok(values) if fits(&values) => Ok(values),
        Ok(_) | Err(ArrowError::ArithmeticOverflow(_)) => Err(overflow(&call.result).into()),
        Err(other) => Err(other.into()),
    }
}

fn overflow(data_type: &DataType) -> Error {
    let bits = match data_type {
        decimal if decimal.is_decimal() => return crate::numeric::overflow(),
        other if other.is_temporal() => return time::out_of_range(),
        other => 8 * other.primitive_width().unwrap_or(0),
    };
    Error::invalid(format!(
        "numeric overflow: a result is out of range for an integer of {bits} bits; cast an operand to a wider type, such as BIGINT or NUMERIC"
    ))
}

pub(super) fn unify_nans(call: &Call) -> Result<ArrayRef> {
    Ok(with_unified_nans(&call.arguments[0].values))
}

pub(super) fn with_unified_nans(values: &ArrayRef) -> ArrayRef {
    fn unified<T: ArrowPrimitiveType>(
        values: &PrimitiveArray<T>,
        is_nan: impl Fn(T::Native) -> bool,
        nan: T::Native,
    ) -> ArrayRef {
        // Without an early exit, the loop is vectorized.
        let has_nan = values.values().iter().fold(false, |has, it| has | is_nan(*it));
        Arc::new(if has_nan {
            values.unary(|it| if is_nan(it) { nan } else { it })
        } else {
            values.clone()
        })
    }
    match values.data_type() {
        DataType::Float64 => unified::<Float64Type>(values.as_primitive(), f64::is_nan, f64::NAN),
        DataType::Float32 => unified::<Float32Type>(values.as_primitive(), f32::is_nan, f32::NAN),
        _ => values.clone(),
    }
}

pub(super) fn unify_zeros(call: &Call) -> Result<ArrayRef> {
    Ok(normalize_float_zero(&call.arguments[0].values))
}

/// Reverses the order of negative floats' bits. It is its own inverse.
fn ordered(bits: i64) -> i64 {
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

pub(super) fn encode(call: &Call) -> Result<ArrayRef> {
    let values = &call.arguments[0].values;
    match (values.data_type(), &call.result) {
        (DataType::Interval(_), DataType::Decimal256(..)) => {
            let packed = |it: Span| {
                (((i256::from(it.months) << DAYS_BITS) + i256::from(it.days)) << NANOS_BITS)
                    + i256::from_i128(it.nanos)
            };
            let packed: Decimal256Array =
                time::spans(values)?.into_iter().map(|it| it.map(packed)).collect();
            Ok(Arc::new(packed.with_data_type(call.result.clone())))
        }
        (DataType::Decimal128(_, from), DataType::Decimal256(_, to)) if from == to => {
            let wide: Decimal256Array =
                values.as_primitive::<Decimal128Type>().unary(i256::from_i128);
            Ok(Arc::new(wide.with_data_type(call.result.clone())))
        }
        (DataType::Int32 | DataType::Int64, DataType::Decimal128(..)) => {
            let wide: Decimal128Array =
                strictly(values, &DataType::Int64)?.as_primitive::<Int64Type>().unary(i128::from);
            Ok(Arc::new(wide.with_data_type(call.result.clone())))
        }
        (float, _) if float.is_floating() => {
            let floats = strictly(values, &DataType::Float64)?;
            Ok(Arc::new(
                floats
                    .as_primitive::<Float64Type>()
                    .unary::<_, Int64Type>(|it| ordered(it.to_bits().cast_signed())),
            ))
        }
        (DataType::Decimal256(..), _) => strictly(values, &call.result).map_err(|_| {
            let text = "numeric overflow: a sum of such large numbers without a fixed scale is not supported: round them first";
            Error::invalid(text).into()
        }),
        _ => strictly(values, &call.result),
    }
}

pub(super) fn decode(call: &Call) -> Result<ArrayRef> {
    let values = &call.arguments[0].values;
    let decoded = match (values.data_type(), &call.result) {
        (DataType::Decimal256(..), DataType::Interval(_)) => {
            let packed: Vec<_> = values.as_primitive::<Decimal256Type>().iter().collect();
            strictly(
                &call.each::<_, IntervalMonthDayNanoArray>(|row| {
                    Some(unpacked(packed[row]?).interval())
                })?,
                &call.result,
            )
        }
        (DataType::Int64, float) if float.is_floating() => strictly(
            &values
                .as_primitive::<Int64Type>()
                .unary::<_, Float64Type>(|it| f64::from_bits(ordered(it).cast_unsigned())),
            float,
        ),
        _ => strictly(values, &call.result),
    };
    decoded.map_err(|_| overflow(&call.result).into())
}

fn unpacked(packed: i256) -> Span {
    let split = |value: i256, bits: u8| {
        let high = value.wrapping_add(i256::ONE << (bits - 1)) >> bits;
        (high, value.wrapping_sub(high << bits).as_i128())
    };
    let (rest, nanos) = split(packed, NANOS_BITS);
    let (months, days) = split(rest, DAYS_BITS);
    Span {
        months: months.as_i128().try_into().unwrap_or(i64::MAX),
        days: days.try_into().unwrap_or(i64::MAX),
        nanos,
    }
}
