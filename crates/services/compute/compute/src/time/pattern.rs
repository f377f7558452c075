//! The patterns of `to_char`, `to_date` and `to_timestamp`: PostgreSQL's, or those of `strftime` if the pattern has a `%`.

use std::fmt::Write;

use chrono::format::{Parsed, StrftimeItems, parse_and_remainder};
use chrono::{Datelike, FixedOffset, NaiveDateTime, Timelike};

use super::{Nanos, SECOND, Span, Zone, civil, of_civil, out_of_range};
use crate::error::Error;

/// A field comes before those that it begins with.
const FIELDS: [&str; 56] = [
    "A.D.", "A.M.", "AD", "AM", "B.C.", "BC", "CC", "DAY", "DDD", "DD", "DY", "D", "FF1", "FF2",
    "FF3", "FF4", "FF5", "FF6", "FX", "HH24", "HH12", "HH", "IDDD", "ID", "IW", "IYYY", "IYY",
    "IY", "I", "J", "MI", "MM", "MONTH", "MON", "MS", "OF", "P.M.", "PM", "Q", "RM", "SSSSS",
    "SSSS", "SS", "TM", "TZH", "TZM", "TZ", "US", "WW", "W", "Y,YYY", "YYYY", "YYY", "YY", "Y",
    "SP",
];

/// The value of a field, and the width to which it is padded.
enum Value {
    Number(i64, usize),
    /// Takes the letter case of its field.
    Word(String, usize),
}

/// Formats an instant in a zone, or else a local time.
pub(crate) fn format(time: Nanos, zone: Option<&Zone>, pattern: &str) -> Result<String, Error> {
    let local = zone.map_or(time, |it| it.local(time));
    let date = civil(local)?;
    if pattern.contains('%') {
        let mut out = String::new();
        let offset =
            FixedOffset::east_opt(((local - time) / SECOND) as i32).ok_or_else(out_of_range)?;
        let named = pattern.replace("%Z", &zone.unwrap_or(&Zone::UTC).abbreviation(time));
        let written =
            write!(out, "{}", civil(time)?.and_utc().with_timezone(&offset).format(&named));
        return written.map(|()| out).map_err(|_| {
            Error::invalid(format!("to_char(): '{pattern:.60}' is not a pattern of strftime"))
        });
    }
    fill(pattern, |field| value_of(field, date, time, zone))
}

/// Formats an interval, whose hours may exceed 24.
pub(crate) fn format_span(span: Span, pattern: &str) -> Result<String, Error> {
    let seconds = (span.nanos / SECOND) as i64;
    let micros = (span.nanos % SECOND / 1000) as i64;
    // In these fields, a minus does not count as a digit.
    let signed =
        |number: i64, digits: usize| Value::Number(number, digits + usize::from(number < 0));
    fill(pattern, |field| {
        Some(match field {
            "YYYY" => signed(span.months / 12, 4),
            "MM" => signed(span.months % 12, 2),
            "DD" => Value::Number(span.days, 2),
            "HH24" => signed(seconds / 3600, 2),
            "HH" | "HH12" => match seconds / 3600 % 12 {
                0 => Value::Number(12, 2 + usize::from(seconds <= -3600)),
                hours => signed(hours, 2),
            },
            "MI" => signed(seconds / 60 % 60, 2),
            "SS" => signed(seconds % 60, 2),
            "SSSS" | "SSSSS" => Value::Number(seconds, 0),
            "MS" => Value::Word(format!("{:03}", micros / 1000), 0),
            "US" => Value::Word(format!("{micros:06}"), 0),
            _ => return None,
        })
    })
}

/// Replaces the fields of a pattern by their values.
fn fill(mut rest: &str, value_of: impl Fn(&str) -> Option<Value>) -> Result<String, Error> {
    let mut out = String::new();
    while !rest.is_empty() {
        let is_padded = take(&mut rest, "FM").is_none();
        let Some((field, spelled)) = FIELDS.iter().find_map(|it| Some((*it, take(&mut rest, it)?)))
        else {
            copy_literal(&mut rest, &mut out);
            continue;
        };
        let value = value_of(field).ok_or_else(|| {
            Error::invalid(format!(
                "to_char(): the field {spelled} is not supported; put plain text in double quotes"
            ))
        })?;
        let (ordinal, padded) = (take(&mut rest, "TH"), |width| if is_padded { width } else { 0 });
        out += &match value {
            Value::Number(number, width) => {
                let suffix =
                    ordinal.map(|it| in_case_of(it, suffix_of(number))).unwrap_or_default();
                format!("{number:0width$}{suffix}", width = padded(width))
            }
            Value::Word(word, width) => {
                format!("{:width$}", in_case_of(spelled, &word), width = padded(width))
            }
        };
    }
    Ok(out)
}

/// Translates a pattern for [`read`].
pub(crate) fn to_strftime(mut pattern: &str) -> Result<String, Error> {
    const READ: [(&str, &str); 19] = [
        (".US", "%.f"),
        (".MS", "%.f"),
        ("AM", "%p"),
        ("PM", "%p"),
        ("DAY", "%A"),
        ("DY", "%a"),
        ("DDD", "%j"),
        ("DD", "%d"),
        ("FM", ""),
        ("HH24", "%H"),
        ("HH12", "%I"),
        ("HH", "%I"),
        ("MI", "%M"),
        ("MM", "%m"),
        ("MONTH", "%B"),
        ("MON", "%b"),
        ("SS", "%S"),
        ("TZH:TZM", "%:z"),
        ("YYYY", "%Y"),
    ];
    let mut out = String::new();
    while !pattern.is_empty() {
        if let Some((_, translated)) = READ.iter().find(|it| take(&mut pattern, it.0).is_some()) {
            out += translated;
        } else if let Some(field) = FIELDS.iter().find_map(|it| take(&mut pattern, it)) {
            return Err(Error::invalid(format!(
                "the field {field} is not supported in to_date() and to_timestamp()"
            )));
        } else {
            copy_literal(&mut pattern, &mut out);
        }
    }
    Ok(out)
}

/// Returns the local time of a text, and its offset if it has one. A missing field below the year has its first value.
pub(crate) fn read(text: &str, pattern: &str) -> Result<(Nanos, Option<Nanos>), Error> {
    let mut parsed = Parsed::new();
    let fields = match parse_and_remainder(&mut parsed, text.trim(), StrftimeItems::new(pattern)) {
        // As in PostgreSQL, the text may go on behind the last field.
        Ok(rest) if !rest.starts_with(|first: char| first.is_ascii_digit()) => Ok(()),
        _ => chrono::format::parse(&mut parsed, text.trim(), StrftimeItems::new(pattern)),
    };
    let local = fields.and_then(|()| {
        // Each fails if the text has another value, which then stays.
        _ = (parsed.set_ampm(false), parsed.set_hour12(12), parsed.set_minute(0));
        _ = parsed.ordinal().is_none().then(|| (parsed.set_month(1), parsed.set_day(1)));
        parsed.to_naive_datetime_with_offset(0)
    });
    let local = local.map_err(|why| {
        Error::invalid(format!("'{text:.60}' is not a date or timestamp of this pattern: {why}"))
    })?;
    Ok((of_civil(local), parsed.offset().map(|it| Nanos::from(it) * SECOND)))
}

/// Removes a field from the start of a pattern, and returns how it was spelled.
fn take<'a>(rest: &mut &'a str, field: &str) -> Option<&'a str> {
    let (spelled, behind) =
        rest.split_at_checked(field.len()).filter(|it| it.0.eq_ignore_ascii_case(field))?;
    let is_field = spelled == field
        || !spelled.contains(char::is_uppercase)
        || ["Day", "Dy", "Month", "Mon"].contains(&spelled);
    is_field.then(|| *rest = behind).map(|()| spelled)
}

/// Copies one character, or a text in double quotes.
fn copy_literal(rest: &mut &str, out: &mut String) {
    let (mut characters, mut is_quoted) = (rest.chars(), false);
    while let Some(character) = characters.next() {
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' if is_quoted || characters.as_str().starts_with('"') => {
                out.extend(characters.next())
            }
            other => out.push(other),
        }
        if !is_quoted {
            break;
        }
    }
    *rest = characters.as_str();
}

fn value_of(field: &str, date: NaiveDateTime, time: Nanos, zone: Option<&Zone>) -> Option<Value> {
    let number = |number: u32, width| Value::Number(number.into(), width);
    let word = |pattern, width| Value::Word(date.format(pattern).to_string(), width);
    let fraction =
        |digits: usize| Value::Word(format!("{:09}", date.nanosecond())[..digits].to_owned(), 0);
    let dotted = |word: &str| {
        Value::Word(if field.contains('.') { word.to_owned() } else { word.replace('.', "") }, 0)
    };
    let year = |year: i32| {
        let year = i64::from(if year > 0 { year } else { 1 - year });
        Value::Number(
            if field.len() < 4 { year % 10_i64.pow(field.len() as u32) } else { year },
            field.len(),
        )
    };
    let offset = || zone.unwrap_or(&Zone::UTC).offset_text(time, true);
    Some(match field {
        "YYYY" | "YYY" | "YY" | "Y" => year(date.year()),
        "IYYY" | "IYY" | "IY" | "I" => year(date.iso_week().year()),
        "AD" | "BC" | "A.D." | "B.C." => dotted(if date.year() > 0 { "A.D." } else { "B.C." }),
        "Q" => number(date.month0() / 3 + 1, 1),
        "MM" => number(date.month(), 2),
        "MONTH" => word("%B", 9),
        "MON" => word("%b", 0),
        "IW" => number(date.iso_week().week(), 2),
        "WW" => number(date.ordinal0() / 7 + 1, 2),
        "W" => number(date.day0() / 7 + 1, 1),
        "DDD" => number(date.ordinal(), 3),
        "DD" => number(date.day(), 2),
        "D" => number(date.weekday().number_from_sunday(), 1),
        "ID" => number(date.weekday().number_from_monday(), 1),
        "J" => Value::Number(i64::from(date.num_days_from_ce()) + 1_721_425, 0),
        "DAY" => word("%A", 9),
        "DY" => word("%a", 0),
        "HH24" => number(date.hour(), 2),
        "HH12" | "HH" => number(date.hour12().1, 2),
        "AM" | "PM" | "A.M." | "P.M." => dotted(if date.hour() < 12 { "A.M." } else { "P.M." }),
        "MI" => number(date.minute(), 2),
        "SS" => number(date.second(), 2),
        "SSSS" | "SSSSS" => number(date.num_seconds_from_midnight(), 0),
        "MS" => fraction(3),
        "US" => fraction(6),
        "TZ" => Value::Word(zone.map(|it| it.abbreviation(time)).unwrap_or_default(), 0),
        "TZH" => Value::Word(offset()[..3].to_owned(), 0),
        "TZM" => Value::Word(offset()[4..6].to_owned(), 0),
        "OF" => Value::Word(offset()[..6].trim_end_matches(":00").to_owned(), 0),
        _ => fraction(field.strip_prefix("FF")?.parse().ok()?),
    })
}

fn in_case_of(spelled: &str, word: &str) -> String {
    match (spelled.contains(char::is_uppercase), spelled.contains(char::is_lowercase)) {
        (true, true) => word.to_owned(),
        (true, false) => word.to_uppercase(),
        (false, _) => word.to_lowercase(),
    }
}

fn suffix_of(number: i64) -> &'static str {
    match (number / 10 % 10, number % 10) {
        (1, _) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        (_, 3) => "rd",
        _ => "th",
    }
}
