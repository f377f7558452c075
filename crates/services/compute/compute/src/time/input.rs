//! Reads dates, timestamps and times of day.

use std::sync::LazyLock;

use chrono::{NaiveDate, NaiveTime};
use jiff::fmt::temporal::Pieces;
use regex::{Captures, Regex};

use super::{DAY, Nanos, SECOND, Zone, of_civil};
use crate::error::Error;

const HOUR: Nanos = DAY / 24;

/// What PostgreSQL reads beyond ISO 8601, such as `2025/6/14 9:30 PM CET`. Dates that begin with a day or a month are ambiguous.
static FIELDS: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?xi) ^
        (?: (?<year>[0-9]{3,6}) [-/] (?<month>[0-9]{1,2}) [-/] (?<day>[0-9]{1,2}) )?
        (?: (?: ^ | T | \s+ ) (?<hour>[0-9]{1,2}) : (?<minute>[0-9]{1,2})
            (?: : (?<second>[0-9]{1,2}) (?: \. (?<fraction>[0-9]+) )? )?
            \s* (?<half>[AP]M)? )?
        \s* (?<zone>[-+a-z]\S*)?? \s* (?<era>BC|AD)? $";
    Regex::new(pattern).expect("the pattern is valid")
});

/// Texts that PostgreSQL reads, and that stand for no fixed time.
const SPECIAL: [&str; 6] = ["infinity", "-infinity", "now", "today", "tomorrow", "yesterday"];

/// Returns the local time of a date or timestamp, and its zone if the text has one.
pub(crate) fn parse(text: &str) -> Result<(Nanos, Option<Zone>), Error> {
    let text = text.trim();
    parse_iso(text).or_else(|| parse_fields(text)).ok_or_else(|| {
        if SPECIAL.iter().any(|special| special.eq_ignore_ascii_case(text)) {
            return Error::invalid(format!(
                "the time '{text}' is not supported: write a date, now() or current_date"
            ));
        }
        Error::invalid(format!("'{text:.60}' is not a date or timestamp: write it as 2025-06-14 or 2025-06-14 09:30:00+02"))
    })
}

/// Returns the time since midnight. A date and a zone in the text are ignored.
pub(crate) fn parse_time_of_day(text: &str) -> Result<Nanos, Error> {
    let fields = FIELDS.captures(text.trim()).filter(|fields| fields.name("hour").is_some());
    let fields = fields.filter(|fields| zone(fields).is_ok());
    fields.as_ref().and_then(time_of_day).ok_or_else(|| {
        Error::invalid(format!("'{text:.60}' is not a date or time of day: write it as 09:30:00"))
    })
}

fn parse_iso(text: &str) -> Option<(Nanos, Option<Zone>)> {
    // `jiff` has a year 0, and takes a leap second for the second before it.
    let pieces = Pieces::parse(text).ok().filter(|pieces| pieces.date().year() != 0)?;
    if text.contains(":60") {
        return None;
    }
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let since = local.duration_since(jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0));
    Some((since.as_nanos(), pieces.to_numeric_offset().map(Zone::fixed)))
}

fn parse_fields(text: &str) -> Option<(Nanos, Option<Zone>)> {
    if text.eq_ignore_ascii_case("epoch") {
        return Some((0, Some(Zone::UTC)));
    }
    let fields = FIELDS.captures(text)?;
    let year = i64::from(number(&fields, "year"));
    let year = if has(&fields, "era", "BC") { -year } else { year };
    let date = midnight(year, number(&fields, "month").into(), number(&fields, "day").into())?;
    Some((date + time_of_day(&fields)?, zone(&fields).ok()?))
}

/// The start of a day. The year -1 is 1 BC.
pub(crate) fn midnight(year: i64, month: i64, day: i64) -> Option<Nanos> {
    let year = match year {
        0 => return None,
        ..0 => year + 1,
        _ => year,
    };
    let date = NaiveDate::from_ymd_opt(
        year.try_into().ok()?,
        month.try_into().ok()?,
        day.try_into().ok()?,
    )?;
    Some(of_civil(date.and_time(NaiveTime::MIN)))
}

/// The time since midnight, which is at most 24 hours.
pub(crate) fn since_midnight(hour: i64, minute: i64, nanos: Nanos) -> Option<Nanos> {
    let is_valid = hour >= 0 && (0..60).contains(&minute) && (0..=60 * SECOND).contains(&nanos);
    let time =
        is_valid.then(|| Nanos::from(hour) * HOUR + Nanos::from(minute) * 60 * SECOND + nanos)?;
    (time <= DAY).then_some(time)
}

fn time_of_day(fields: &Captures) -> Option<Nanos> {
    let hour = match (number(fields, "hour"), fields.name("half")) {
        (hour, None) => hour,
        (13.., Some(_)) => return None,
        (hour, Some(_)) if has(fields, "half", "PM") => hour % 12 + 12,
        (hour, Some(_)) => hour % 12,
    };
    let fraction = fields.name("fraction").map_or("", |digits| digits.as_str());
    let fraction: Nanos = format!("{fraction:0<9.9}").parse().ok()?;
    let nanos = Nanos::from(number(fields, "second")) * SECOND + fraction;
    since_midnight(hour.into(), number(fields, "minute").into(), nanos)
}

fn zone(fields: &Captures) -> Result<Option<Zone>, Error> {
    fields.name("zone").map(|name| Zone::of_time(name.as_str())).transpose()
}

/// A missing field is 0.
fn number(fields: &Captures, name: &str) -> u32 {
    fields.name(name).and_then(|digits| digits.as_str().parse().ok()).unwrap_or(0)
}

fn has(fields: &Captures, name: &str, word: &str) -> bool {
    fields.name(name).is_some_and(|field| field.as_str().eq_ignore_ascii_case(word))
}
