//! Arrow's temporal arrays, whatever their unit.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Int64Array, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit, TimeUnit,
};
use datafusion::error::Result;

use super::{DAY, Nanos, SECOND, Zone, out_of_range};
use crate::error::Error;

/// The type of `INTERVAL`.
pub(crate) const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// An interval, or the time between two timestamps.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Span {
    /// Months of the calendar.
    pub months: i64,
    /// Days of the calendar.
    pub days: i64,
    /// The rest.
    pub nanos: Nanos,
}

impl Span {
    /// What comparisons go by: a month counts as 30 days.
    pub(crate) fn length(self) -> Nanos {
        (Nanos::from(self.months) * 30 + Nanos::from(self.days)) * DAY + self.nanos
    }

    pub(crate) fn negated(self) -> Self {
        Self { months: -self.months, days: -self.days, nanos: -self.nanos }
    }

    pub(crate) fn interval(self) -> Result<IntervalMonthDayNano, Error> {
        match (self.months.try_into(), self.days.try_into(), self.nanos.try_into()) {
            (Ok(months), Ok(days), Ok(nanos)) => Ok(IntervalMonthDayNano::new(months, days, nanos)),
            _ => Err(out_of_range()),
        }
    }
}

pub(crate) fn instant_type(unit: TimeUnit) -> DataType {
    DataType::Timestamp(unit, Some("UTC".into()))
}

/// The type of a series between two dates or timestamps. Without a local time among them, it consists of instants.
pub(crate) fn series_type(bounds: &[DataType], zone: &Zone) -> DataType {
    let has_local_time = bounds.iter().any(|bound| matches!(bound, DataType::Timestamp(_, None)));
    let has_zone = !has_local_time || bounds.iter().any(is_instant);
    DataType::Timestamp(TimeUnit::Nanosecond, has_zone.then(|| zone.name().into()))
}

pub(crate) fn is_instant(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Timestamp(_, Some(_)))
}

/// Whether it is a date or a timestamp.
pub(crate) fn is_point(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Timestamp(..) | DataType::Date32 | DataType::Date64)
}

pub(crate) fn is_span(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Interval(_) | DataType::Duration(_))
}

pub(crate) fn is_time_of_day(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Time32(_) | DataType::Time64(_))
}

/// What one step of a temporal type stands for. An integer counts days.
pub(crate) fn unit_of(data_type: &DataType) -> Nanos {
    use DataType::{Date64, Duration, Time32, Time64, Timestamp};
    match data_type {
        Timestamp(unit, _) | Duration(unit) | Time32(unit) | Time64(unit) => match unit {
            TimeUnit::Second => SECOND,
            TimeUnit::Millisecond => 1_000_000,
            TimeUnit::Microsecond => 1_000,
            TimeUnit::Nanosecond => 1,
        },
        Date64 => 1_000_000,
        _ => DAY,
    }
}

/// The values of dates, timestamps, times of day or durations.
///
/// # Errors
/// The array has another type.
pub fn times(array: &dyn Array) -> Result<Vec<Option<Nanos>>> {
    let (unit, steps) = (unit_of(array.data_type()), cast(array, &DataType::Int64)?);
    Ok(steps.as_primitive::<Int64Type>().iter().map(|it| Some(Nanos::from(it?) * unit)).collect())
}

/// The values of intervals or durations. As in PostgreSQL, each 24 hours of a duration become a day.
///
/// # Errors
/// The array has another type.
pub fn spans(array: &dyn Array) -> Result<Vec<Option<Span>>> {
    if !matches!(array.data_type(), DataType::Interval(_)) {
        let span =
            |length: Nanos| Span { months: 0, days: (length / DAY) as i64, nanos: length % DAY };
        return Ok(times(array)?.into_iter().map(|it| it.map(span)).collect());
    }
    let span = |it: IntervalMonthDayNano| Span {
        months: it.months.into(),
        days: it.days.into(),
        nanos: it.nanoseconds.into(),
    };
    let intervals = cast(array, &INTERVAL)?;
    Ok(intervals.as_primitive::<IntervalMonthDayNanoType>().iter().map(|it| it.map(span)).collect())
}

/// The inverse of [`times`], which rounds down.
pub(crate) fn array_of(data_type: &DataType, values: Vec<Option<Nanos>>) -> Result<ArrayRef> {
    let unit = unit_of(data_type);
    let steps: Int64Array =
        values.iter().map(|it| i64::try_from((*it)?.div_euclid(unit)).ok()).collect();
    let array = match data_type.primitive_width() {
        Some(4) => cast(&cast(&steps, &DataType::Int32)?, data_type)?,
        _ => cast(&steps, data_type)?,
    };
    let is_whole = array.null_count() == values.iter().filter(|it| it.is_none()).count();
    if is_whole { Ok(array) } else { Err(out_of_range().into()) }
}

/// Prints instants in the zone of their type, and returns other arrays unchanged.
///
/// # Errors
/// The zone is unknown, or an instant has no date.
pub fn instants_as_text(array: &ArrayRef) -> Result<ArrayRef> {
    let DataType::Timestamp(_, Some(zone)) = array.data_type() else { return Ok(array.clone()) };
    let zone = Zone::named(zone)?;
    let texts = times(array)?.into_iter().map(|it| it.map(|it| zone.text(it)).transpose());
    Ok(Arc::new(texts.collect::<Result<StringArray, _>>()?))
}
