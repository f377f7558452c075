//! Reads intervals, and computes with their fields.

use std::sync::LazyLock;

use chrono::Datelike;
use regex::Regex;

use super::{DAY, Nanos, Span, Unit, civil};
use crate::error::Error;

const MONTH_DAYS: i64 = 30;

/// A number such as `-1.5`, `1:30:00` or `1-6`, and the word behind it.
static PART: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"^[\s,@]*([-+]?)\s*([0-9]+-[0-9]+|[0-9.:]+)\s*([a-z]*)";
    Regex::new(pattern).expect("the pattern is valid")
});

struct Part<'a> {
    is_negative: bool,
    number: &'a str,
    unit: &'a str,
}

impl Span {
    /// Reads a text such as `1 day 02:00:00 ago` or `P1DT2H`. A last number without a unit has `default`.
    pub(crate) fn parse(text: &str, default: Unit) -> Result<Self, Error> {
        let lower = text.trim().to_ascii_lowercase();
        let parsed = match (lower.strip_prefix('p'), lower.strip_suffix("ago")) {
            (Some(designated), _) => parse_iso(designated),
            (None, Some(past)) => parse_parts(past.trim_end(), default).map(Self::negated),
            (None, None) => parse_parts(&lower, default),
        };
        parsed.ok_or_else(|| {
            Error::invalid(format!(
                "'{text:.60}' is not a date, time or interval: write an interval as '1 year 2 months 3 days 04:05:06'"
            ))
        })
    }

    /// Drops the fields below a unit. `None` for weeks, which are no field.
    pub(crate) fn truncated(self, unit: Unit) -> Option<Self> {
        match unit {
            Unit::Nanos(length) => Some(Self { nanos: self.nanos - self.nanos % length, ..self }),
            Unit::DAY => Some(Self { nanos: 0, ..self }),
            Unit::Days(_) => None,
            Unit::Months(length) => Some(Self {
                months: self.months - self.months % i64::from(length),
                ..Self::default()
            }),
        }
    }

    /// Turns each 24 hours into a day, and gives days and hours the same sign.
    pub(crate) fn with_whole_days(self) -> Self {
        let length = Nanos::from(self.days) * DAY + self.nanos;
        Self { days: (length / DAY) as i64, nanos: length % DAY, ..self }
    }

    /// Turns each 30 days into a month, and gives months and days the same sign.
    pub(crate) fn with_whole_months(self) -> Self {
        let days = self.months * MONTH_DAYS + self.days;
        Self { months: days / MONTH_DAYS, days: days % MONTH_DAYS, ..self }
    }

    /// The span of the same length with as many months and days as it holds.
    pub(crate) fn justified(self) -> Self {
        Self { nanos: self.length(), ..Self::default() }.with_whole_days().with_whole_months()
    }

    /// The months, days and hours from one local time to another. A borrowed month is as long as that of the earlier time.
    pub(crate) fn age(end: Nanos, start: Nanos) -> Result<Self, Error> {
        if end < start {
            return Self::age(start, end).map(Self::negated);
        }
        let (last, first) = (civil(end)?, civil(start)?);
        let years = i64::from(last.year() - first.year());
        let mut age = Self {
            months: years * 12 + i64::from(last.month()) - i64::from(first.month()),
            days: i64::from(last.day()) - i64::from(first.day()),
            nanos: end.rem_euclid(DAY) - start.rem_euclid(DAY),
        };
        if age.nanos < 0 {
            age.nanos += DAY;
            age.days -= 1;
        }
        if age.days < 0 {
            age.days += i64::from(first.num_days_in_month());
            age.months -= 1;
        }
        Ok(age)
    }

    fn plus(self, other: Self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_add(other.months)?,
            days: self.days.checked_add(other.days)?,
            nanos: self.nanos.checked_add(other.nanos)?,
        })
    }

    fn with_sign(self, is_negative: bool) -> Self {
        if is_negative { self.negated() } else { self }
    }
}

fn parts(mut text: &str) -> Option<Vec<Part<'_>>> {
    let mut parts = Vec::new();
    while !text.is_empty() {
        let (whole, [sign, number, unit]) = PART.captures(text)?.extract();
        parts.push(Part { is_negative: sign == "-", number, unit });
        text = &text[whole.len()..];
    }
    Some(parts)
}

fn parse_parts(text: &str, default: Unit) -> Option<Span> {
    let parts = parts(text).filter(|parts| !parts.is_empty())?;
    let is_hours =
        |part: &Part| part.number.contains(':') || Unit::named(part.unit) == Some(Unit::HOUR);
    let mut sum = Span::default();
    for (position, part) in parts.iter().enumerate() {
        let span = match (part.unit, parts.get(position + 1)) {
            ("", _) if part.number.contains(':') => clock(part.number)?,
            ("", _) if part.number.contains('-') => years_and_months(part.number)?,
            ("", None) => amount(part.number, default)?,
            ("", Some(next)) if is_hours(next) => amount(part.number, Unit::DAY)?,
            (unit, _) => amount(part.number, Unit::named(unit)?)?,
        };
        sum = sum.plus(span.with_sign(part.is_negative))?;
    }
    Some(sum)
}

/// Reads what follows the `P` of ISO 8601.
fn parse_iso(text: &str) -> Option<Span> {
    let (date, time) = text.split_once('t').unwrap_or((text, ""));
    let mut sum = None;
    for (text, unit_of_m) in [(date, Unit::MONTH), (time, Unit::MINUTE)] {
        for part in parts(text)? {
            let unit = if part.unit == "m" { unit_of_m } else { Unit::named(part.unit)? };
            let span = amount(part.number, unit)?.with_sign(part.is_negative);
            sum = Some(span.plus(sum.unwrap_or_default())?);
        }
    }
    sum
}

/// Reads `1:30`, `1:30:15.5`, or minutes and seconds as in `30:15.5`.
fn clock(text: &str) -> Option<Span> {
    let (hours, minutes, seconds) = match Vec::from_iter(text.split(':'))[..] {
        [minutes, seconds] if seconds.contains('.') => ("0", minutes, seconds),
        [hours, minutes] => (hours, minutes, "0"),
        [hours, minutes, seconds] => (hours, minutes, seconds),
        _ => return None,
    };
    if minutes.parse::<u8>().ok()? > 59 || seconds.parse::<f64>().ok()? >= 61.0 {
        return None;
    }
    let whole_minutes = amount(hours, Unit::HOUR)?.plus(amount(minutes, Unit::MINUTE)?)?;
    whole_minutes.plus(amount(seconds, Unit::SECOND)?)
}

fn years_and_months(text: &str) -> Option<Span> {
    let (years, months) = text.split_once('-')?;
    let months = amount(months, Unit::MONTH).filter(|span| span.months < 12)?;
    amount(years, Unit::YEAR)?.plus(months)
}

/// A number of units. A fraction of years becomes whole months, one of a month days, and one of days microseconds.
fn amount(number: &str, unit: Unit) -> Option<Span> {
    let (whole, fraction) = number.split_at(number.find('.').unwrap_or(number.len()));
    let whole: i64 = if whole.is_empty() && fraction.len() > 1 { 0 } else { whole.parse().ok()? };
    let fraction: f64 = format!("0{fraction}").parse().ok()?;
    let of_days =
        |days: f64| Span { months: 0, days: days as i64, nanos: share(days.fract(), DAY) };
    match unit {
        Unit::Nanos(length) => Some(Span {
            nanos: Nanos::from(whole) * length + share(fraction, length),
            ..Span::default()
        }),
        Unit::Days(length) => {
            let whole = Span { days: whole.checked_mul(length.into())?, ..Span::default() };
            whole.plus(of_days(fraction * f64::from(length)))
        }
        Unit::MONTH => Some(Span { months: whole, ..of_days(fraction * MONTH_DAYS as f64) }),
        Unit::Months(length) => {
            let more = (fraction * f64::from(length)).round_ties_even() as i64;
            let months = whole.checked_mul(length.into())?.checked_add(more)?;
            Some(Span { months, ..Span::default() })
        }
    }
}

/// A fraction of a length, in whole microseconds.
fn share(fraction: f64, length: Nanos) -> Nanos {
    (fraction * (length / 1000) as f64).round_ties_even() as Nanos * 1000
}
