//! Dates, times and zones as PostgreSQL computes them, from year 1 to 9999.
//!
//! An *instant* is a `TIMESTAMP WITH TIME ZONE`, and a *local time* is a `TIMESTAMP` or a `DATE`. Only the session's [`Zone`]
//! converts between them: the zone in the Arrow type of an instant is a label for printing it.

mod input;
mod interval;
mod pattern;
mod unit;
mod values;
mod zone;

use chrono::{DateTime, Datelike, Months, NaiveDate, NaiveDateTime, NaiveTime};

pub(crate) use self::input::{midnight, parse, parse_time_of_day, since_midnight};
pub(crate) use self::pattern::{format, format_span, read, to_strftime};
pub(crate) use self::unit::Unit;
pub(crate) use self::values::{
    INTERVAL, array_of, instant_type, is_instant, is_point, is_span, is_time_of_day, series_type,
    unit_of,
};
pub use self::values::{Span, instants_as_text, spans, times};
pub use self::zone::Zone;
use crate::error::Error;

/// Nanoseconds since 1970, since midnight, or between two times.
pub type Nanos = i128;

/// A second.
pub const SECOND: Nanos = 1_000_000_000;

/// A day without a change of the zone's offset.
pub const DAY: Nanos = 86_400 * SECOND;

pub(crate) fn out_of_range() -> Error {
    Error::invalid(
        "a date, timestamp or interval is out of range; timestamps with nanoseconds reach from 1677 to 2262, so cast those to TIMESTAMP",
    )
}

/// The date and time of day of a local time.
///
/// # Errors
/// It is hundreds of thousands of years away.
pub fn civil(time: Nanos) -> Result<NaiveDateTime, Error> {
    let seconds = time.div_euclid(SECOND);
    let found = i64::try_from(seconds)
        .ok()
        .and_then(|it| DateTime::from_timestamp(it, (time - seconds * SECOND) as u32));
    found.map(|it| it.naive_utc()).ok_or_else(out_of_range)
}

fn of_civil(time: NaiveDateTime) -> Nanos {
    Nanos::from(time.and_utc().timestamp()) * SECOND
        + Nanos::from(time.and_utc().timestamp_subsec_nanos())
}

/// Adds months and days on the calendar of `zone`, and then the rest.
pub(crate) fn add(mut time: Nanos, span: Span, zone: &Zone) -> Result<Nanos, Error> {
    if span.months != 0 {
        let months =
            Months::new(span.months.unsigned_abs().try_into().map_err(|_| out_of_range())?);
        let local = civil(zone.local(time))?;
        let moved = if span.months > 0 {
            local.checked_add_months(months)
        } else {
            local.checked_sub_months(months)
        };
        time = zone.instant(of_civil(moved.ok_or_else(out_of_range)?));
    }
    if span.days != 0 {
        time = zone.instant(zone.local(time) + Nanos::from(span.days) * DAY);
    }
    Ok(time + span.nanos)
}

/// The start of the hour, day or other unit in which a time lies.
pub(crate) fn truncate(time: Nanos, unit: Unit, zone: &Zone) -> Result<Nanos, Error> {
    let local = zone.local(time);
    let first_of = |months: i32, first_year: i32| {
        let date = civil(local)?;
        let month = date.year() * 12 + date.month0().cast_signed();
        let month = month - (month - first_year * 12).rem_euclid(months);
        let first = NaiveDate::from_ymd_opt(
            month.div_euclid(12),
            month.rem_euclid(12).cast_unsigned() + 1,
            1,
        );
        Ok(zone.instant(of_civil(first.ok_or_else(out_of_range)?.and_time(NaiveTime::MIN))))
    };
    match unit {
        // These keep their offset, so an hour that occurs twice stays two hours.
        Unit::Nanos(length) => Ok(time - local.rem_euclid(length)),
        // 1970 began on a Thursday.
        Unit::Days(days) => {
            Ok(zone.instant(local - (local + 3 * DAY).rem_euclid(Nanos::from(days) * DAY)))
        }
        // Centuries and millennia begin with a year that ends in 1.
        Unit::Months(months) => first_of(months, i32::from(months >= 1200)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Nanos {
        let (local, zone) = parse(text).unwrap();
        zone.unwrap_or(Zone::UTC).instant(local)
    }

    #[test]
    fn a_skipped_or_repeated_time_is_read_as_standard_time() {
        assert_eq!(at("2025-03-30 02:30 Europe/Berlin"), at("2025-03-30T01:30Z"));
        assert_eq!(at("2025-10-26 02:30 Europe/Berlin"), at("2025-10-26T01:30Z"));
    }

    #[test]
    fn zones_hold_from_year_1_to_9999() {
        assert_eq!(at("0001-01-01 12:00 Europe/Berlin"), at("0001-01-01 11:06:32"));
        assert_eq!(at("9999-07-01 12:00 Europe/Berlin"), at("9999-07-01 10:00"));
        assert_eq!(at("9999-12-31 23:59 Europe/Berlin"), at("9999-12-31 22:59"));
    }

    #[test]
    fn only_an_offset_behind_a_name_counts_westwards() {
        assert_eq!(Zone::named("GMT-02:00").unwrap().name(), "+02:00");
        assert_eq!(Zone::named("-2").unwrap().name(), "-02:00");
        assert!(Zone::named("Berlin").is_err());
    }
}
