//! Casts. Those of times go by the session's zone, those to integers round, and those from and to text have PostgreSQL's forms.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BinaryBuilder, Decimal128Array, IntervalMonthDayNanoArray,
    LargeBinaryArray, ListArray, ListBuilder, StringArray,
};
use datafusion::arrow::compute::{CastOptions, cast, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Float64Type};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::interval_arithmetic::Interval;

use super::{Argument, Call, decimals, floats, texts};
use crate::error::Error;
use crate::text;
use crate::time::{
    self, DAY, Nanos, SECOND, Span, Unit, array_of, is_instant, is_point, is_span, is_time_of_day,
    unit_of,
};

/// A cast to it rounds halves away from zero.
static WHOLE_DECIMAL: DataType = DataType::Decimal128(38, 0);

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
            let items = convert_all(values, item.data_type(), call, is_lenient)?;
            Ok(Arc::new(ListArray::try_new(item.clone(), offsets, items, nulls)?))
        }
        (from, to) if to.is_string() && has_own_text(from) => {
            texts::check_has_text(from)?;
            strictly(&text::printed(values, &call.zone)?, to)
        }
        (from, to) if from.is_string() && has_own_text(to) && !is_point(to) && !to.is_numeric() => {
            read(call, is_lenient)
        }
        (DataType::Interval(_), to @ DataType::Duration(_)) => {
            let spans = call.spans(0)?;
            array_of(to, call.each(|row| Some(duration(spans[row]?)))?)
        }
        (from, to) if is_span(from) && is_time_of_day(to) => {
            let spans = call.spans(0)?.into_iter();
            array_of(to, spans.map(|span| Some(span?.nanos.rem_euclid(DAY))).collect())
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
        (
            DataType::Duration(_) | DataType::Time32(_) | DataType::Time64(_),
            to @ DataType::Interval(_),
        ) => {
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
        (from, to) if decimals::converts(from, to) => decimals::convert(call, is_lenient),
        (DataType::Float64, to @ DataType::Float32) if !is_lenient => {
            let narrowed = strictly(values, to)?;
            floats::check_narrowed(values, &narrowed)?;
            Ok(narrowed)
        }
        (_, to) => {
            let convert = |values: &dyn Array, to| {
                if is_lenient { Ok(cast(values, to)?) } else { strictly(values, to) }
            };
            match values.data_type() {
                float if float.is_floating() && to.is_integer() => convert(&rounded(values)?, to),
                // Arrow's cast to an integer drops the fraction, and wraps some numbers around if they have 256 bits.
                decimal if decimal.is_decimal() && to.is_integer() => {
                    convert(&convert(values, &WHOLE_DECIMAL)?, to)
                }
                _ => convert(values, to),
            }
        }
    }
}

/// Whether Arrow's text for a type differs from PostgreSQL's.
pub(in crate::session) fn has_own_text(data_type: &DataType) -> bool {
    data_type.is_floating()
        || data_type.is_temporal()
        || data_type.is_binary()
        || data_type.is_list()
        || matches!(data_type, DataType::Struct(_))
}

/// Reads texts as intervals, times of day, bytes or lists.
fn read(call: &Call, is_lenient: bool) -> Result<ArrayRef> {
    let texts = call.texts(0)?;
    match &call.result {
        span if is_span(span) => {
            let interval = |text: &str| Span::parse(text, Unit::SECOND)?.interval();
            let intervals =
                IntervalMonthDayNanoArray::from(read_each(&texts, is_lenient, interval)?);
            convert_all(Arc::new(intervals), span, call, is_lenient)
        }
        time if is_time_of_day(time) => {
            array_of(time, read_each(&texts, is_lenient, time::parse_time_of_day)?)
        }
        binary if binary.is_binary() => {
            let bytes = |text: &str| {
                text::bytes(text).ok_or_else(|| unreadable(text, r"bytes such as '\x00ff'"))
            };
            strictly(&LargeBinaryArray::from_iter(read_each(&texts, is_lenient, bytes)?), binary)
        }
        DataType::List(_) => {
            convert_all(text_lists(&texts, is_lenient)?, &call.result, call, is_lenient)
        }
        other => strictly(&texts, other),
    }
}

fn read_each<T>(
    texts: &StringArray,
    is_lenient: bool,
    read: impl Fn(&str) -> Result<T, Error>,
) -> Result<Vec<Option<T>>, Error> {
    let values =
        texts.iter().map(|text| text.map(&read).filter(|value| value.is_ok() || !is_lenient));
    values.map(Option::transpose).collect()
}

fn text_lists(texts: &StringArray, is_lenient: bool) -> Result<ArrayRef> {
    let items = |text: &str| {
        text::array_items(text.trim().as_bytes())
            .ok_or_else(|| unreadable(text, "an array such as '{1,2}'"))
    };
    let mut lists = ListBuilder::new(BinaryBuilder::new());
    lists.extend(read_each(texts, is_lenient, items)?);
    strictly(&lists.finish(), &DataType::new_list(DataType::Utf8, true))
}

fn unreadable(text: &str, wanted: &str) -> Error {
    Error::invalid(format!("Cast error: '{text:.60}' is not {wanted}"))
}

fn convert_all(
    values: ArrayRef,
    to: &DataType,
    outer: &Call,
    is_lenient: bool,
) -> Result<ArrayRef> {
    let call = Call {
        rows: values.len(),
        arguments: vec![Argument { values, is_constant: false }],
        zone: outer.zone.clone(),
        result: to.clone(),
    };
    converted(&call, is_lenient)
}

fn duration(span: Span) -> Result<Nanos, Error> {
    if span.months != 0 {
        let text = "an interval with months is not supported as a duration, which Parquet stores: cast it to text";
        return Err(Error::invalid(text));
    }
    Ok(span.length())
}

/// Rounds floats to whole numbers, and halves to the even one. Arrow's cast to an integer drops the fraction.
fn rounded(floats: &ArrayRef) -> Result<ArrayRef> {
    let floats = cast(floats, &DataType::Float64)?;
    Ok(Arc::new(floats.as_primitive::<Float64Type>().unary::<_, Float64Type>(f64::round_ties_even)))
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
                    let local =
                        if unit_of(&call.result) == 1000 { in_microseconds(local) } else { local };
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

/// Rounds as PostgreSQL does when it reads the fraction of a second.
fn in_microseconds(time: Nanos) -> Nanos {
    let fraction = time.rem_euclid(SECOND);
    time - fraction + (fraction as f64 / 1e9 * 1e6).round_ties_even() as Nanos * 1000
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
