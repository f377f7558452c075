//! The operators and functions of times, for batches of rows.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, Decimal128Array, Float64Array, IntervalMonthDayNanoArray, StringArray,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Float64Type, Int64Type};
use datafusion::error::Result;

use super::conversion::strictly;
use super::{Call, at};
use crate::error::Error;
use crate::time::{
    self, DAY, Nanos, SECOND, Span, Unit, Zone, array_of, is_instant, is_point, is_span,
};

impl Call {
    pub(super) fn times(&self, argument: usize) -> Result<Vec<Option<Nanos>>> {
        time::times(&self.arguments[argument].values)
    }

    pub(super) fn spans(&self, argument: usize) -> Result<Vec<Option<Span>>> {
        time::spans(&self.arguments[argument].values)
    }

    pub(super) fn texts(&self, argument: usize) -> Result<StringArray> {
        Ok(cast(&self.arguments[argument].values, &DataType::Utf8)?.as_string().clone())
    }

    pub(super) fn integers(&self, argument: usize) -> Result<Vec<Option<i64>>> {
        let integers = strictly(&self.arguments[argument].values, &DataType::Int64)?;
        Ok(integers.as_primitive::<Int64Type>().iter().collect())
    }

    pub(super) fn units(&self, argument: usize) -> Result<Vec<Option<Unit>>> {
        let unit = |name: &str| {
            Unit::named(name).ok_or_else(|| {
                Error::invalid(format!("date_trunc() has no unit '{name:.40}': use one such as hour, day, week or month"))
            })
        };
        self.texts(argument)?.iter().map(|name| Ok(name.map(unit).transpose()?)).collect()
    }

    /// An interval is an offset east of Greenwich.
    pub(super) fn zones(&self, argument: usize) -> Result<Vec<Option<Zone>>> {
        if is_span(self.arguments[argument].values.data_type()) {
            let spans = self.spans(argument)?.into_iter();
            return spans.map(|span| Ok(span.map(Zone::east_by).transpose()?)).collect();
        }
        self.texts(argument)?.iter().map(|name| Ok(name.map(Zone::of_time).transpose()?)).collect()
    }

    /// Computes an interval for each row.
    pub(super) fn each_span(
        &self,
        mut row: impl FnMut(usize) -> Option<Result<Span, Error>>,
    ) -> Result<ArrayRef> {
        let intervals: IntervalMonthDayNanoArray =
            self.each(|index| Some(row(index)?.and_then(Span::interval)))?;
        Ok(Arc::new(intervals))
    }

    pub(super) fn floats(&self, argument: usize) -> Result<Vec<Option<f64>>> {
        Ok(cast(&self.arguments[argument].values, &DataType::Float64)?
            .as_primitive::<Float64Type>()
            .iter()
            .collect())
    }

    /// The zone whose calendar applies to the result.
    fn calendar(&self) -> Zone {
        if is_instant(&self.result) { self.zone.clone() } else { Zone::UTC }
    }
}

pub(super) fn add(call: &Call) -> Result<ArrayRef> {
    shift(call, |span| span)
}

pub(super) fn subtract(call: &Call) -> Result<ArrayRef> {
    shift(call, Span::negated)
}

fn shift(call: &Call, direct: fn(Span) -> Span) -> Result<ArrayRef> {
    let (times, spans, zone) = (call.times(0)?, call.spans(1)?, call.calendar());
    array_of(
        &call.result,
        call.each(|row| Some(time::add(at(&times, row)?, direct(at(&spans, row)?), &zone)))?,
    )
}

/// Multiplies an interval by one number, and divides it by another. Fractions of months become days, and those of days hours.
pub(super) fn scale(call: &Call) -> Result<ArrayRef> {
    let (spans, factors, divisors) = (call.spans(0)?, call.floats(1)?, call.floats(2)?);
    let rounded = |it: f64| (it * 1e6).round_ties_even() / 1e6;
    let scaled: IntervalMonthDayNanoArray = call.each(|row| {
        let (span, factor, divisor) = (at(&spans, row)?, at(&factors, row)?, at(&divisors, row)?);
        let [months, days, micros] =
            [span.months as f64, span.days as f64, span.nanos as f64 / 1e3]
                .map(|it| it * factor / divisor);
        let more_days = rounded(months.fract() * 30.0);
        let seconds = rounded((days.fract() + more_days.fract()) * 86_400.0);
        let days = days.trunc() + more_days.trunc() + (seconds / 86_400.0).trunc();
        let micros = (micros + seconds % 86_400.0 * 1e6).round_ties_even();
        let span = Span {
            months: months as i64,
            days: days as i64,
            nanos: (micros as Nanos).saturating_mul(1000),
        };
        Some(if micros.is_finite() { span.interval() } else { Err(time::out_of_range()) })
    })?;
    Ok(Arc::new(scaled))
}

pub(super) fn truncate(call: &Call) -> Result<ArrayRef> {
    let (units, times, zone) = (call.units(0)?, call.times(1)?, call.calendar());
    array_of(
        &call.result,
        call.each(|row| Some(time::truncate(at(&times, row)?, at(&units, row)?, &zone)))?,
    )
}

/// Halves go away from the year 2000, from which PostgreSQL counts, or from midnight.
pub(super) fn round(call: &Call) -> Result<ArrayRef> {
    let origin = if is_point(&call.result) { 10_957 * DAY } else { 0 };
    let (times, places) = (call.times(0)?, call.integers(1)?);
    let rounded = call.each(|row| {
        let step = SECOND / Nanos::pow(10, at(&places, row)?.clamp(0, 9) as u32);
        let since = at(&times, row)? - origin;
        Some(Ok(origin + (since + since.signum() * (step / 2)) / step * step))
    });
    array_of(&call.result, rounded?)
}

pub(super) fn bin(call: &Call) -> Result<ArrayRef> {
    let (strides, times, origins) = (call.spans(0)?, call.times(1)?, call.times(2)?);
    let start = |stride: Span, time: Nanos, origin: Nanos| match stride {
        Span { months: 0, .. } if stride.length() > 0 => {
            Ok(time - (time - origin).rem_euclid(stride.length()))
        }
        Span { months: months @ 1.., days: 0, nanos: 0 } => {
            // The mean length of a month gives the number of strides, or one less or more.
            let estimate =
                ((time - origin) * 4800).div_euclid(146_097 * DAY * Nanos::from(months)) as i64;
            let starts = [1, 0, -1].map(|more| {
                time::add(origin, Span { months: (estimate + more) * months, ..stride }, &Zone::UTC)
            });
            starts.into_iter().flatten().find(|it| *it <= time).ok_or_else(time::out_of_range)
        }
        _ => Err(Error::invalid(
            "the stride of date_bin() must be positive, and have either only months or none",
        )),
    };
    array_of(
        &call.result,
        call.each(|row| Some(start(at(&strides, row)?, at(&times, row)?, at(&origins, row)?)))?,
    )
}

pub(super) fn epoch(call: &Call) -> Result<ArrayRef> {
    // A year counts as 365.25 days.
    let length = |span: Span| span.length() + Nanos::from(span.months / 12) * 21 * DAY / 4;
    let lengths = match is_span(call.arguments[0].values.data_type()) {
        true => call.spans(0)?.into_iter().map(|it| it.map(length)).collect(),
        false => call.times(0)?,
    };
    if call.result.is_decimal() {
        let exact = Decimal128Array::from(lengths).with_precision_and_scale(38, 9)?;
        return Ok(Arc::new(exact));
    }
    let seconds =
        lengths.into_iter().map(|it| Some((it? / SECOND) as f64 + (it? % SECOND) as f64 / 1e9));
    Ok(Arc::new(Float64Array::from_iter(seconds)))
}

pub(super) fn at_zone(call: &Call) -> Result<ArrayRef> {
    let zones = call.zones(0)?;
    let (zones, times) = (Vec::from_iter(zones.iter().map(Option::as_ref)), call.times(1)?);
    let convert = if is_instant(&call.result) { Zone::instant } else { Zone::local };
    array_of(&call.result, call.each(|row| Some(Ok(convert(at(&zones, row)?, at(&times, row)?))))?)
}

pub(super) fn format(call: &Call) -> Result<ArrayRef> {
    let (times, patterns) = (call.times(0)?, call.texts(1)?);
    let (patterns, zone) = (
        Vec::from_iter(&patterns),
        is_instant(call.arguments[0].values.data_type()).then_some(&call.zone),
    );
    Ok(Arc::new(call.each::<_, StringArray>(|row| {
        let pattern = at(&patterns, row).filter(|pattern| !pattern.is_empty())?;
        Some(time::format(at(&times, row)?, zone, pattern))
    })?))
}

pub(super) fn parse(call: &Call) -> Result<ArrayRef> {
    let (texts, patterns) = (call.texts(0)?, call.texts(1)?);
    let (texts, patterns) = (Vec::from_iter(&texts), Vec::from_iter(&patterns));
    let placed = |(local, offset): (Nanos, Option<Nanos>)| match offset {
        _ if !is_instant(&call.result) => local,
        Some(offset) => local - offset,
        None => call.zone.instant(local),
    };
    array_of(
        &call.result,
        call.each(|row| Some(time::read(at(&texts, row)?, at(&patterns, row)?).map(placed)))?,
    )
}
