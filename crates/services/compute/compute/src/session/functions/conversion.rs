//! Casts. Those of times go by the session's zone, those to integers round, and all others are Arrow's.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Decimal128Array, IntervalMonthDayNanoArray, ListArray, StringArray,
};
use datafusion::arrow::compute::{CastOptions, cast, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Float64Type};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::interval_arithmetic::Interval;

use super::{Argument, Call};
use crate::time::{
    self, DAY, Nanos, SECOND, Span, array_of, is_instant, is_point, is_span, unit_of,
};

/// Arrow's cast, which fails for a value that does not fit.
pub(super) fn strictly(values: &dyn Array, to: &DataType) -> Result<ArrayRef> {
    Ok(cast_with_options(values, to, &CastOptions { safe: false, ..CastOptions::default() })?)
}

pub(super) fn convert(call: &Call) -> Result<ArrayRef> {
    converted(call, false)
}

pub(super) fn try_convert(call: &Call) -> Result<ArrayRef> {
    converted(call, true)
}

pub(super) fn clamp(call: &Call) -> Result<ArrayRef> {
    let clamped = points(call, false)?
        .into_iter()
        .map(|it| Some(it?.clamp(i64::MIN.into(), i64::MAX.into())));
    array_of(&call.result, clamped.collect())
}

/// With `is_lenient`, a value that cannot be converted becomes NULL.
fn converted(call: &Call, is_lenient: bool) -> Result<ArrayRef> {
    let values = &call.arguments[0].values;
    match (values.data_type(), &call.result) {
        (DataType::List(_), DataType::List(item)) => {
            let (_, offsets, values, nulls) = values.as_list::<i32>().clone().into_parts();
            let of_items = Call {
                rows: values.len(),
                arguments: vec![Argument { values, is_constant: false }],
                zone: call.zone.clone(),
                result: item.data_type().clone(),
            };
            Ok(Arc::new(ListArray::try_new(
                item.clone(),
                offsets,
                converted(&of_items, is_lenient)?,
                nulls,
            )?))
        }
        (DataType::Timestamp(unit, Some(_)), text) if text.is_string() => {
            let labelled =
                cast(values, &DataType::Timestamp(*unit, Some(call.zone.name().into())))?;
            strictly(&time::instants_as_text(&labelled)?, text)
        }
        (DataType::Timestamp(..), to @ (DataType::Time32(_) | DataType::Time64(_))) => array_of(
            to,
            points(call, is_lenient)?.into_iter().map(|it| Some(it?.rem_euclid(DAY))).collect(),
        ),
        (from, to) if is_point(to) && (is_point(from) || from.is_string() || from.is_numeric()) => {
            let is_kept = |it: &Nanos| !is_lenient || i64::try_from(it / unit_of(to)).is_ok();
            array_of(
                to,
                points(call, is_lenient)?.into_iter().map(|it| it.filter(is_kept)).collect(),
            )
        }
        (DataType::Duration(_), to @ DataType::Interval(_)) => {
            let spans = time::spans(values)?;
            strictly(
                &call.each::<_, IntervalMonthDayNanoArray>(|row| Some(spans[row]?.interval()))?,
                to,
            )
        }
        (from, to @ DataType::Decimal128(..)) if is_span(from) => {
            let lengths: Decimal128Array =
                time::spans(values)?.into_iter().map(|it| it.map(Span::length)).collect();
            Ok(Arc::new(lengths.with_data_type(to.clone())))
        }
        // Arrow multiplies by a power of ten, which invents digits.
        (DataType::Float64, to @ (DataType::Decimal128(_, 0..) | DataType::Decimal256(_, 0..))) => {
            let digits: StringArray = values
                .as_primitive::<Float64Type>()
                .iter()
                .map(|it| it.map(|it| it.to_string()))
                .collect();
            if is_lenient { Ok(cast(&digits, to)?) } else { strictly(&digits, to) }
        }
        (_, to) => {
            let values = if to.is_integer() { &rounded(values)? } else { values };
            if is_lenient { Ok(cast(values, to)?) } else { strictly(values, to) }
        }
    }
}

/// Rounds numbers to whole ones, halves away from zero. Arrow's cast to an integer drops the fraction.
fn rounded(values: &ArrayRef) -> Result<ArrayRef> {
    match values.data_type() {
        float if float.is_floating() => {
            let floats = cast(values, &DataType::Float64)?;
            Ok(Arc::new(floats.as_primitive::<Float64Type>().unary::<_, Float64Type>(f64::round)))
        }
        decimal if decimal.is_decimal() => strictly(values, &DataType::Decimal256(76, 0)),
        _ => Ok(values.clone()),
    }
}

/// The argument as instants or local times, whichever the result has. A number counts seconds since 1970.
fn points(call: &Call, is_lenient: bool) -> Result<Vec<Option<Nanos>>> {
    let (values, to_instant) = (&call.arguments[0].values, is_instant(&call.result));
    match values.data_type() {
        text if text.is_string() => {
            let texts = cast(values, &DataType::Utf8View)?;
            let texts: Vec<_> = texts.as_string_view().iter().collect();
            call.each(|row| {
                let parsed =
                    Some(time::parse(texts[row]?)).filter(|it| it.is_ok() || !is_lenient)?;
                Some(parsed.map(|(local, zone)| {
                    if to_instant {
                        zone.as_ref().unwrap_or(&call.zone).instant(local)
                    } else {
                        local
                    }
                }))
            })
        }
        float if float.is_floating() => {
            let seconds: Vec<_> =
                cast(values, &DataType::Float64)?.as_primitive::<Float64Type>().iter().collect();
            let nanos = |it: f64| {
                it as Nanos * SECOND + (it.fract() * 1e6).round_ties_even() as Nanos * 1000
            };
            call.each(|row| {
                Some(
                    Some(seconds[row]?)
                        .filter(|it| it.abs() < 1e15)
                        .map(nanos)
                        .ok_or_else(time::out_of_range),
                )
            })
        }
        number if number.is_numeric() => Ok(strictly(values, &DataType::Decimal128(38, 9))?
            .as_primitive::<Decimal128Type>()
            .iter()
            .collect()),
        from => {
            let moved = |time| match (is_instant(from), to_instant) {
                (true, false) => call.zone.local(time),
                (false, true) => call.zone.instant(time),
                _ => time,
            };
            Ok(time::times(values)?.into_iter().map(|it| it.map(moved)).collect())
        }
    }
}

/// The times of a type that are converted to `value`, with an exclusive end. A condition on them can skip parts of files.
pub(super) fn preimage(from: &DataType, value: &ScalarValue, is_utc: bool) -> Option<Interval> {
    let to = value.data_type();
    if !is_point(from) || !is_point(&to) || is_instant(from) != is_instant(&to) && !is_utc {
        return None;
    }
    let first = time::times(&value.to_array().ok()?).ok()?[0]?;
    let rounded_up = [first, first + unit_of(&to)].map(|it| Some(it + unit_of(from) - 1));
    let bounds = array_of(from, rounded_up.into()).ok()?;
    let bound = |at| ScalarValue::try_from_array(&bounds, at).ok();
    Interval::try_new(bound(0)?, bound(1)?).ok()
}
