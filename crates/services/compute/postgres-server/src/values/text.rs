//! Single values as PostgreSQL prints them.

use std::fmt::{Display, LowerExp};

use chrono::Datelike;
use synod_compute::time::{self, DAY, Nanos, SECOND, Span};

use crate::error::Result;

/// The shortest text for the value. From so many `digits` on, it has an exponent.
pub(crate) fn float(value: impl Display + LowerExp, digits: u32) -> String {
    let scientific = format!("{value:e}");
    match scientific
        .split_once('e')
        .and_then(|(mantissa, exponent)| Some((mantissa, exponent.parse::<i32>().ok()?)))
    {
        None => scientific.replace("inf", "Infinity"),
        Some((_, exponent)) if (-4..digits.cast_signed()).contains(&exponent) => value.to_string(),
        Some((mantissa, exponent)) => format!("{mantissa}e{exponent:+03}"),
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|it| [it >> 4, it & 15])
        .filter_map(|it| char::from_digit(it.into(), 16))
        .collect()
}

pub(crate) fn date(time: Nanos, behind: &str) -> Result<String> {
    let date = time::civil(time)?;
    let (is_common_era, year) = date.year_ce();
    Ok(format!(
        "{year:04}-{:02}-{:02}{behind}{}",
        date.month(),
        date.day(),
        if is_common_era { "" } else { " BC" }
    ))
}

pub(crate) fn timestamp(local: Nanos, offset: &str) -> Result<String> {
    date(local, &format!(" {}{offset}", clock(local.rem_euclid(DAY))))
}

pub(crate) fn clock(time: Nanos) -> String {
    let (seconds, fraction) = (time / SECOND, format!(".{:06}", time % SECOND / 1000));
    format!(
        "{:02}:{:02}:{:02}{}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60,
        fraction.trim_end_matches(['0', '.'])
    )
}

pub(crate) fn interval(Span { months, days, nanos }: Span) -> String {
    // A positive part after a negative one has a sign.
    let (mut parts, mut plus) = (Vec::new(), "");
    for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")]
        .into_iter()
        .filter(|it| it.0 != 0)
    {
        parts.push(format!(
            "{}{count} {unit}{}",
            if count > 0 { plus } else { "" },
            if count == 1 { "" } else { "s" }
        ));
        plus = if count < 0 { "+" } else { "" };
    }
    if nanos != 0 || parts.is_empty() {
        parts.push(format!("{}{}", if nanos < 0 { "-" } else { plus }, clock(nanos.abs())));
    }
    parts.join(" ")
}

pub(crate) fn array<'a>(items: impl Iterator<Item = Option<&'a [u8]>>) -> String {
    let items = items.map(|item| match item.map(String::from_utf8_lossy) {
        None => "NULL".to_owned(),
        Some(it)
            if it.is_empty()
                || it.eq_ignore_ascii_case("null")
                || it.contains(|it: char| it.is_ascii_whitespace() || "{},\"\\".contains(it)) =>
        {
            format!("\"{}\"", it.replace('\\', "\\\\").replace('"', "\\\""))
        }
        Some(plain) => plain.into_owned(),
    });
    format!("{{{}}}", Vec::from_iter(items).join(","))
}
