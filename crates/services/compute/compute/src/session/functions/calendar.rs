//! The functions that build dates, times and intervals from their fields, and that rearrange those fields.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, StringArray};
use datafusion::arrow::datatypes::{DataType, Int32Type, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::functions::datetime;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::builtin::Parameter::{self, Float, Instant, Integer, LocalTime, Point, Text};
use super::builtin::{self, Builtin, Overload};
use super::wrapper::{Implementation, value_like, wrapped};
use super::{Call, at};
use crate::error::Error;
use crate::time::{
    self, INTERVAL, Nanos, SECOND, Span, Unit, array_of, instant_type, is_point, is_span, unit_of,
};

const ONE_SPAN: &[Overload] = &[(&[Parameter::Span], 1)];

static FUNCTIONS: [Builtin; 10] = [
    Builtin {
        names: &["age"],
        overloads: &[(&[LocalTime, LocalTime], 2)],
        result: |_| INTERVAL,
        kernel: age,
    },
    // The corrections replace the calls that depend on the session's zone.
    Builtin {
        names: &["date_trunc", "datetrunc"],
        overloads: &[
            (&[Text, Point], 2),
            (&[Text, Parameter::Span], 2),
            (&[Text, Instant, Text], 3),
        ],
        result: |types| truncated_type(&types[1]),
        kernel: truncate,
    },
    Builtin {
        names: &["justify_days"],
        overloads: ONE_SPAN,
        result: |_| INTERVAL,
        kernel: |call| rearrange(call, Span::with_whole_months),
    },
    Builtin {
        names: &["justify_hours"],
        overloads: ONE_SPAN,
        result: |_| INTERVAL,
        kernel: |call| rearrange(call, Span::with_whole_days),
    },
    Builtin {
        names: &["justify_interval"],
        overloads: ONE_SPAN,
        result: |_| INTERVAL,
        kernel: |call| rearrange(call, Span::justified),
    },
    Builtin {
        names: &["make_date"],
        overloads: &[(&[Integer, Integer, Integer], 3)],
        result: |_| DataType::Date32,
        kernel: |call| array_of(&call.result, dates(call)?),
    },
    Builtin {
        names: &["make_interval"],
        overloads: &[(&[Integer, Integer, Integer, Integer, Integer, Integer, Float], 7)],
        result: |_| INTERVAL,
        kernel: make_interval,
    },
    Builtin {
        names: &["make_time"],
        overloads: &[(&[Integer, Integer, Float], 3)],
        result: |_| DataType::Time64(TimeUnit::Nanosecond),
        kernel: |call| array_of(&call.result, times_of_day(call, 0)?),
    },
    Builtin {
        names: &["make_timestamp"],
        overloads: &[(&[Integer, Integer, Integer, Integer, Integer, Float], 6)],
        result: |_| DataType::Timestamp(TimeUnit::Microsecond, None),
        kernel: make_timestamp,
    },
    // The corrections replace all calls but those for intervals.
    Builtin {
        names: &["to_char", "date_format"],
        overloads: &[(&[Point, Text], 2), (&[Parameter::Span, Text], 2), (&[Float, Text], 2)],
        result: |_| DataType::Utf8,
        kernel: format_spans,
    },
];

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    state.register_udf(Arc::new(date_part()))?;
    builtin::register(state, &FUNCTIONS.each_ref())
}

pub(in crate::session) fn date_part() -> ScalarUDF {
    wrapped(datetime::date_part(), WithoutYearZero)
}

/// The year before 1 is -1. DataFusion counts a year 0.
#[derive(PartialEq, Eq, Hash, Debug)]
struct WithoutYearZero;

impl Implementation for WithoutYearZero {
    fn invoke(&self, inner: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [ColumnarValue::Scalar(field), time] = &call.args[..] else {
            return inner.invoke_with_args(call);
        };
        let field = field.try_as_str().flatten().unwrap_or_default().trim_matches(['\'', '"']);
        let is_year =
            Unit::named(field) == Some(Unit::YEAR) || field.eq_ignore_ascii_case("isoyear");
        if !is_year || is_span(&time.data_type()) {
            return inner.invoke_with_args(call);
        }
        let result = inner.invoke_with_args(call)?;
        let years = result.to_array(1)?;
        let Some(years) = years.as_primitive_opt::<Int32Type>() else { return Ok(result) };
        let years = years
            .unary::<_, Int32Type>(|year| if year > 0 { year } else { year.saturating_sub(1) });
        value_like(Arc::new(years), &[result])
    }

    fn agrees_on(&self, value: &ScalarValue) -> bool {
        matches!(value, ScalarValue::Int32(Some(1..)))
    }
}

/// The type that `date_trunc` returns for a time of this type.
pub(in crate::session) fn truncated_type(time: &DataType) -> DataType {
    let unit = if unit_of(time) == 1 { TimeUnit::Nanosecond } else { TimeUnit::Microsecond };
    match time {
        DataType::Timestamp(_, None) => DataType::Timestamp(unit, None),
        point if is_point(point) => instant_type(unit),
        _ => INTERVAL,
    }
}

fn age(call: &Call) -> Result<ArrayRef> {
    let (ends, starts) = (call.times(0)?, call.times(1)?);
    call.each_span(|row| Some(Span::age(at(&ends, row)?, at(&starts, row)?)))
}

fn rearrange(call: &Call, change: fn(Span) -> Span) -> Result<ArrayRef> {
    let spans = call.spans(0)?;
    call.each_span(|row| Some(Ok(change(at(&spans, row)?))))
}

fn truncate(call: &Call) -> Result<ArrayRef> {
    match call.arguments.len() {
        3 => truncate_in_zones(call),
        _ if is_point(&call.result) => super::times::truncate(call),
        _ => truncate_spans(call),
    }
}

fn truncate_in_zones(call: &Call) -> Result<ArrayRef> {
    let (units, times, zones) = (call.units(0)?, call.times(1)?, call.zones(2)?);
    let zones = Vec::from_iter(zones.iter().map(Option::as_ref));
    let starts =
        call.each(|row| Some(time::truncate(at(&times, row)?, at(&units, row)?, at(&zones, row)?)));
    array_of(&call.result, starts?)
}

fn truncate_spans(call: &Call) -> Result<ArrayRef> {
    let (units, spans) = (call.units(0)?, call.spans(1)?);
    let truncated = |span: Span, unit: Unit| {
        span.truncated(unit).ok_or_else(|| {
            Error::invalid("date_trunc() of an interval to weeks is not supported: use days")
        })
    };
    call.each_span(|row| Some(truncated(at(&spans, row)?, at(&units, row)?)))
}

fn format_spans(call: &Call) -> Result<ArrayRef> {
    let (spans, patterns) = (call.spans(0)?, call.texts(1)?);
    let patterns = Vec::from_iter(&patterns);
    let texts: StringArray = call.each(|row| {
        let pattern = at(&patterns, row).filter(|pattern| !pattern.is_empty())?;
        Some(time::format_span(at(&spans, row)?, pattern))
    })?;
    Ok(Arc::new(texts))
}

/// The first three arguments as years, months and days.
fn dates(call: &Call) -> Result<Vec<Option<Nanos>>> {
    let (years, months, days) = (call.integers(0)?, call.integers(1)?, call.integers(2)?);
    call.each(|row| {
        let (year, month, day) = (at(&years, row)?, at(&months, row)?, at(&days, row)?);
        let date = time::midnight(year, month, day);
        Some(date.ok_or_else(|| no_such(format!("{year}-{month:02}-{day:02}"))))
    })
}

/// Three arguments as hours, minutes and seconds.
fn times_of_day(call: &Call, first: usize) -> Result<Vec<Option<Nanos>>> {
    let (hours, minutes) = (call.integers(first)?, call.integers(first + 1)?);
    let seconds = call.floats(first + 2)?;
    call.each(|row| {
        let (hour, minute, second) = (at(&hours, row)?, at(&minutes, row)?, at(&seconds, row)?);
        let time = of_seconds(second).and_then(|nanos| time::since_midnight(hour, minute, nanos));
        Some(time.ok_or_else(|| no_such(format!("{hour}:{minute:02}:{second:02}"))))
    })
}

fn no_such(time: String) -> Error {
    Error::invalid(format!("a date, time or interval is out of range: there is no {time}"))
}

fn make_timestamp(call: &Call) -> Result<ArrayRef> {
    let parts = dates(call)?.into_iter().zip(times_of_day(call, 3)?);
    array_of(&call.result, parts.map(|(date, time)| Some(date? + time?)).collect())
}

fn make_interval(call: &Call) -> Result<ArrayRef> {
    let counts = (0..6).map(|position| call.integers(position)).collect::<Result<Vec<_>>>()?;
    let seconds = call.floats(6)?;
    call.each_span(|row| {
        let count = |position: usize| at(&counts[position], row);
        let months = count(0)?.saturating_mul(12).saturating_add(count(1)?);
        let days = count(2)?.saturating_mul(7).saturating_add(count(3)?);
        let minutes = Nanos::from(count(4)?) * 60 + Nanos::from(count(5)?);
        let nanos = of_seconds(at(&seconds, row)?).map(|nanos| minutes * 60 * SECOND + nanos);
        Some(nanos.map(|nanos| Span { months, days, nanos }).ok_or_else(time::out_of_range))
    })
}

/// Rounds to microseconds. `None` if no interval is that long.
fn of_seconds(seconds: f64) -> Option<Nanos> {
    (seconds.abs() < 1e15).then(|| (seconds * 1e6).round_ties_even() as Nanos * 1000)
}
