//! Arithmetic, functions and casts of exact numbers.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Decimal128Array, Decimal256Array, Float32Array, Float64Array,
    StringArray,
};
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Decimal256Type, Float64Type, Int64Type, i256,
};
use datafusion::common::internal_err;
use datafusion::error::Result;

use super::conversion::strictly;
use super::{Call, at};
use crate::error::Error;
use crate::numeric::{self, DIGITS_MAX, Exact, Pattern, Rounding, lacks_scale};

/// Rounding to more places than these, on either side of the decimal point, changes no further digit.
const ROUNDED_PLACES_MAX: i64 = 100;

/// The values of a column of decimals or integers.
pub(super) fn exact_values(values: &dyn Array) -> Result<Vec<Option<Exact>>> {
    Ok(match *values.data_type() {
        DataType::Int64 => {
            let integers = values.as_primitive::<Int64Type>().iter();
            integers.map(|integer| Some(Exact::new(integer?, 0))).collect()
        }
        DataType::Decimal128(_, scale) => {
            let numbers = values.as_primitive::<Decimal128Type>().iter();
            numbers.map(|digits| Some(Exact::new(digits?, scale.into()))).collect()
        }
        DataType::Decimal256(_, scale) => {
            let trims = lacks_scale(values.data_type());
            let exact = |digits| Exact::of_wide(digits, scale);
            let numbers = values.as_primitive::<Decimal256Type>().iter().map(|it| it.map(exact));
            numbers.map(|number| if trims { number.map(Exact::trimmed) } else { number }).collect()
        }
        ref other => {
            let (_, places) = numeric::digits_of(other).unwrap_or_default();
            return exact_values(&strictly(values, &numeric::decimal(DIGITS_MAX, places))?);
        }
    })
}

/// The digits of a number in a decimal type.
fn stored(number: &Exact, to: &DataType) -> Result<i256, Error> {
    match *to {
        _ if lacks_scale(to) => number.as_numeric(),
        DataType::Decimal128(digits, scale) | DataType::Decimal256(digits, scale) => {
            number.stored(digits, scale).ok_or_else(|| {
                Error::invalid(format!(
                    "numeric overflow: {:.60} is out of range for DECIMAL({digits}, {scale})",
                    number.to_string()
                ))
            })
        }
        _ => Err(Error::failed(format!("{to} is not a decimal"))),
    }
}

impl Call {
    /// Computes the digits of each row, in the decimal type of the result.
    fn each_decimal(
        &self,
        mut row: impl FnMut(usize) -> Option<Result<i256, Error>>,
    ) -> Result<ArrayRef> {
        let to = self.result.clone();
        Ok(match to {
            DataType::Decimal256(..) => {
                Arc::new(self.each::<_, Decimal256Array>(row)?.with_data_type(to))
            }
            DataType::Decimal128(..) => {
                let narrow = |at| Some(row(at)?.map(i256::as_i128));
                Arc::new(self.each::<_, Decimal128Array>(narrow)?.with_data_type(to))
            }
            _ => return internal_err!("{to} is not a decimal"),
        })
    }

    /// Applies a function to the first `N` arguments, which are exact numbers.
    fn exactly<const N: usize>(
        &self,
        function: impl Fn([&Exact; N]) -> Result<Exact, Error>,
    ) -> Result<ArrayRef> {
        let columns = self.arguments[..N].iter().map(|argument| exact_values(&argument.values));
        let columns: Vec<_> = columns.collect::<Result<_>>()?;
        self.each_decimal(|row| {
            let operands: [_; N] = std::array::from_fn(|position| value(&columns[position], row));
            if operands.contains(&None) {
                return None;
            }
            let result = function(operands.map(|operand| operand.expect("none is NULL")));
            Some(result.and_then(|number| stored(&number, &self.result)))
        })
    }
}

/// The value of an argument in a row.
fn value<T>(values: &[Option<T>], row: usize) -> Option<&T> {
    values[row.min(values.len() - 1)].as_ref()
}

pub(super) fn multiply(call: &Call) -> Result<ArrayRef> {
    call.exactly(|[left, right]| Ok(left.times(right)))
}

pub(super) fn divide(call: &Call) -> Result<ArrayRef> {
    call.exactly(|[dividend, divisor]| dividend.quotient(divisor))
}

pub(super) fn remainder(call: &Call) -> Result<ArrayRef> {
    call.exactly(|[dividend, divisor]| dividend.remainder(divisor))
}

pub(super) fn sign(call: &Call) -> Result<ArrayRef> {
    call.exactly(|[number]| Ok(number.sign()))
}

pub(super) fn square_root(call: &Call) -> Result<ArrayRef> {
    call.exactly(|[number]| number.square_root())
}

pub(super) fn exp(call: &Call) -> Result<ArrayRef> {
    call.exactly(|[number]| number.exp())
}

pub(super) fn ln(call: &Call) -> Result<ArrayRef> {
    call.exactly(|[number]| number.ln())
}

pub(super) fn log(call: &Call) -> Result<ArrayRef> {
    call.exactly(|[base, number]| number.log(base))
}

pub(super) fn power(call: &Call) -> Result<ArrayRef> {
    let has_scale = !lacks_scale(call.arguments[0].values.data_type());
    call.exactly(|[base, exponent]| base.power(exponent, has_scale))
}

/// Takes a number, its new decimal places, and the name of the function that rounds it.
pub(super) fn round(call: &Call) -> Result<ArrayRef> {
    let name = strictly(&call.arguments[2].values, &DataType::Utf8)?;
    let rounding = match name.as_string::<i32>().value(0) {
        "ceil" => Rounding::Up,
        "floor" => Rounding::Down,
        "trunc" => Rounding::TowardZero,
        _ => Rounding::Nearest,
    };
    let numbers = exact_values(&call.arguments[0].values)?;
    let places = strictly(&call.arguments[1].values, &DataType::Int64)?;
    let places = Vec::from_iter(places.as_primitive::<Int64Type>());
    call.each_decimal(|row| {
        let places = at(&places, row)?.clamp(-ROUNDED_PLACES_MAX, ROUNDED_PLACES_MAX);
        Some(stored(&value(&numbers, row)?.rounded(places as isize, rounding), &call.result))
    })
}

/// `to_char` of a number.
pub(super) fn format(call: &Call) -> Result<ArrayRef> {
    let patterns = strictly(&call.arguments[1].values, &DataType::Utf8)?;
    let patterns = patterns.as_string::<i32>().iter().map(|it| it.map(Pattern::parse).transpose());
    let patterns: Vec<_> = patterns.collect::<Result<_, _>>()?;
    let numbers = &call.arguments[0].values;
    let texts: StringArray = if let Some(digits) = significant_digits(numbers.data_type()) {
        let floats = floats_of(numbers)?;
        call.each(|row| Some(value(&patterns, row)?.float(at(&floats, row)?, digits)))?
    } else {
        let numbers = exact_values(numbers)?;
        call.each(|row| Some(Ok(value(&patterns, row)?.exact(value(&numbers, row)?))))?
    };
    Ok(Arc::new(texts))
}

/// The decimal digits that every float of a type has.
fn significant_digits(data_type: &DataType) -> Option<u32> {
    match data_type {
        DataType::Float16 | DataType::Float32 => Some(f32::DIGITS),
        DataType::Float64 => Some(f64::DIGITS),
        _ => None,
    }
}

pub(super) fn floats_of(values: &dyn Array) -> Result<Vec<Option<f64>>> {
    Ok(strictly(values, &DataType::Float64)?.as_primitive::<Float64Type>().iter().collect())
}

/// Whether Arrow's cast would give other digits than PostgreSQL's, refuse a valid number, or not name an overflow.
pub(in crate::session) fn converts(from: &DataType, to: &DataType) -> bool {
    let is_to_decimal = matches!(to, DataType::Decimal128(..) | DataType::Decimal256(..));
    let is_to_float = matches!(to, DataType::Float32 | DataType::Float64);
    let whole_digits = |data_type| numeric::digits_of(data_type).map(|(whole, _)| whole);
    let may_overflow = whole_digits(from) > whole_digits(to);
    is_to_decimal && (from.is_string() || from.is_floating() || may_overflow)
        || is_to_float && from.is_decimal()
        || to.is_string() && lacks_scale(from)
}

/// The casts of [`converts`]. With `is_lenient`, a value that cannot be converted becomes NULL.
pub(super) fn convert(call: &Call, is_lenient: bool) -> Result<ArrayRef> {
    let values = &call.arguments[0].values;
    let store = |number: Result<Exact, Error>| {
        let digits = number.and_then(|number| stored(&number, &call.result));
        Some(digits).filter(|digits| digits.is_ok() || !is_lenient)
    };
    if let Some(digits) = significant_digits(values.data_type()) {
        let floats = floats_of(values)?;
        let exact = |float| Exact::of_float(float, digits).ok_or_else(not_finite);
        return call.each_decimal(|row| store(exact(floats[row]?)));
    }
    if values.data_type().is_string() {
        let texts = strictly(values, &DataType::Utf8View)?;
        let texts = Vec::from_iter(texts.as_string_view());
        return call.each_decimal(|row| store(parsed(texts[row]?)));
    }
    if call.result.is_string() {
        numeric::check_has_text(values.data_type())?;
        return Ok(numeric::as_text(values));
    }
    if call.result.is_decimal() {
        return strictly(values, &call.result).or_else(|_| {
            let numbers = exact_values(values)?;
            call.each_decimal(|row| store(Ok(numbers[row].clone()?)))
        });
    }
    let numbers = exact_values(values)?.into_iter();
    if call.result == DataType::Float32 {
        let floats = numbers.map(|number| number?.to_string().parse().ok());
        return Ok(Arc::new(Float32Array::from_iter(floats)));
    }
    Ok(Arc::new(Float64Array::from_iter(numbers.map(|number| Some(number?.to_float())))))
}

fn parsed(text: &str) -> Result<Exact, Error> {
    Exact::parse(text).ok_or_else(|| match text.trim_ascii().parse::<f64>() {
        Ok(float) if !float.is_finite() => not_finite(),
        _ => Error::invalid(format!(
            "Cast error: '{text:.60}' is not a number; TRY_CAST gives NULL instead"
        )),
    })
}

fn not_finite() -> Error {
    Error::invalid("NaN or infinity as a NUMERIC is not supported: use DOUBLE PRECISION")
}
