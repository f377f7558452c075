//! Values as PostgreSQL prints and reads them, for its clients and for casts to text.

use std::fmt::{Display, LowerExp};

use chrono::Datelike;
use datafusion::arrow::array::{Array, ArrayRef, AsArray, LargeStringArray, StructArray};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Float32Type, Float64Type};
use datafusion::error::DataFusionError;

use crate::error::Error;
use crate::numeric;
use crate::time::{self, DAY, Nanos, SECOND, Span, Zone};

/// The text of each value. A boolean is `t` or `f`, a list `{1,2}`, and a struct `(1,a)`. Instants are printed in `zone`.
///
/// # Errors
/// A time has no date, or Arrow has no text for the type.
pub fn printed(values: &ArrayRef, zone: &Zone) -> Result<LargeStringArray, DataFusionError> {
    use DataType::{
        Boolean, Date32, Date64, Dictionary, Duration, FixedSizeList, Float16, Float32, Float64,
        Interval, LargeBinary, LargeList, LargeUtf8, List, Struct, Time32, Time64, Timestamp,
    };
    let strictly = CastOptions { safe: false, ..CastOptions::default() };
    let cast = |to: &DataType| cast_with_options(values, to, &strictly);
    match values.data_type() {
        Dictionary(_, plain) => printed(&cast(plain)?, zone),
        Boolean => each(values.as_boolean(), |holds| Ok(if holds { "t" } else { "f" })),
        Float16 | Float32 => each(cast(&Float32)?.as_primitive::<Float32Type>(), |number| {
            Ok(float(number, f32::DIGITS))
        }),
        Float64 => {
            each(values.as_primitive::<Float64Type>(), |number| Ok(float(number, f64::DIGITS)))
        }
        Date32 | Date64 => each(time::times(values)?, |day| date(day, "")),
        Time32(_) | Time64(_) => each(time::times(values)?, |time| Ok(clock(time))),
        Timestamp(_, None) => each(time::times(values)?, |local| timestamp(local, "")),
        Timestamp(_, Some(_)) => each(time::times(values)?, |instant| {
            timestamp(zone.local(instant), &zone.offset_text(instant, false))
        }),
        Interval(_) | Duration(_) => each(time::spans(values)?, |span| Ok(interval(span))),
        List(item) | LargeList(item) | FixedSizeList(item, _) => {
            lists(&cast(&LargeList(item.clone()))?, zone)
        }
        Struct(_) => records(values.as_struct(), zone),
        binary if binary.is_binary() => each(cast(&LargeBinary)?.as_binary::<i64>(), |bytes| {
            Ok(format!("\\x{}", hex::encode(bytes)))
        }),
        number if numeric::lacks_scale(number) => printed(&numeric::as_text(values), zone),
        _ => Ok(cast(&LargeUtf8)?.as_string().clone()),
    }
}

fn each<T, Text: AsRef<str>>(
    values: impl IntoIterator<Item = Option<T>>,
    mut print: impl FnMut(T) -> Result<Text, Error>,
) -> Result<LargeStringArray, DataFusionError> {
    let texts = values.into_iter().map(|value| value.map(&mut print).transpose());
    Ok(texts.collect::<Result<_, Error>>()?)
}

fn lists(values: &ArrayRef, zone: &Zone) -> Result<LargeStringArray, DataFusionError> {
    let lists = values.as_list::<i64>();
    let items = printed(lists.values(), zone)?;
    let has_lists = lists.values().data_type().is_list();
    let rows = lists.value_offsets().windows(2).enumerate();
    each(rows.map(|(row, bounds)| lists.is_valid(row).then_some(bounds)), |bounds| {
        let items = items.slice(bounds[0] as usize, (bounds[1] - bounds[0]) as usize);
        let texts = items.iter().map(|item| match item {
            None => "NULL".to_owned(),
            Some(list) if has_lists => list.to_owned(),
            Some(text) => array_item(text),
        });
        Ok(format!("{{{}}}", Vec::from_iter(texts).join(",")))
    })
}

fn array_item(text: &str) -> String {
    if needs_quotes(text, "{}") || text.eq_ignore_ascii_case("null") {
        return format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    }
    text.to_owned()
}

/// The items of a text such as `{a,"b c",NULL}`.
#[must_use]
pub fn array_items(text: &[u8]) -> Option<Vec<Option<Vec<u8>>>> {
    let text = text.strip_prefix(b"{")?.strip_suffix(b"}")?.trim_ascii();
    let mut bytes = text.iter().copied().chain((!text.is_empty()).then_some(b','));
    let (mut items, mut item, mut quotes) = (Vec::new(), Vec::new(), 0);
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => item.push(bytes.next()?),
            b'"' => quotes += 1,
            _ if quotes % 2 == 1 => item.push(byte),
            b'{' | b'}' => return None,
            b' ' if item.is_empty() || quotes > 0 => {}
            b',' => {
                let plain = Some(item.trim_ascii()).filter(|it| !it.eq_ignore_ascii_case(b"null"));
                items.push(if quotes > 0 { Some(&item[..]) } else { plain }.map(<[u8]>::to_vec));
                (item, quotes) = (Vec::new(), 0);
            }
            _ => item.push(byte),
        }
    }
    item.is_empty().then_some(items)
}

fn records(values: &StructArray, zone: &Zone) -> Result<LargeStringArray, DataFusionError> {
    let columns = values.columns().iter().map(|column| printed(column, zone));
    let columns = columns.collect::<Result<Vec<_>, _>>()?;
    each((0..values.len()).map(|row| values.is_valid(row).then_some(row)), |row| {
        let fields = columns.iter().map(|column| match column.is_valid(row) {
            true => record_field(column.value(row)),
            false => String::new(),
        });
        Ok(format!("({})", Vec::from_iter(fields).join(",")))
    })
}

fn record_field(text: &str) -> String {
    if needs_quotes(text, "()") {
        return format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\"\""));
    }
    text.to_owned()
}

fn needs_quotes(text: &str, brackets: &str) -> bool {
    let is_special = |character: char| {
        brackets.contains(character) || ",\"\\ \t\n\r\x0b\x0c".contains(character)
    };
    text.is_empty() || text.contains(is_special)
}

/// The shortest text for the value. From so many `digits` on, it has an exponent.
pub fn float(value: impl Display + LowerExp, digits: u32) -> String {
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

/// Reads bytes in hexadecimal form, such as `\x00ff`, or a text with escapes such as `\000`.
pub(crate) fn bytes(text: &str) -> Option<Vec<u8>> {
    let byte = |digits: &[u8], radix| {
        let digits = str::from_utf8(digits).ok().filter(|digits| !digits.starts_with('+'))?;
        u8::from_str_radix(digits, radix).ok()
    };
    if let Some(digits) = text.strip_prefix("\\x") {
        let digits = Vec::from_iter(digits.bytes().filter(|digit| !digit.is_ascii_whitespace()));
        let (pairs, []) = digits.as_chunks::<2>() else { return None };
        return pairs.iter().map(|pair| byte(pair, 16)).collect();
    }
    let (mut bytes, mut rest) = (Vec::new(), text.as_bytes());
    loop {
        let (next, length) = match rest {
            [] => return Some(bytes),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', escaped @ ..] => (byte(escaped.get(..3)?, 8)?, 4),
            [plain, ..] => (*plain, 1),
        };
        bytes.push(next);
        rest = &rest[length..];
    }
}

/// The date of a local time. `behind` comes between it and `BC`.
///
/// # Errors
/// The time has no date.
pub fn date(time: Nanos, behind: &str) -> Result<String, Error> {
    let date = time::civil(time)?;
    let (is_common_era, year) = date.year_ce();
    Ok(format!(
        "{year:04}-{:02}-{:02}{behind}{}",
        date.month(),
        date.day(),
        if is_common_era { "" } else { " BC" }
    ))
}

/// A local time, followed by `offset`.
///
/// # Errors
/// The time has no date.
pub fn timestamp(local: Nanos, offset: &str) -> Result<String, Error> {
    date(local, &format!(" {}{offset}", clock(local.rem_euclid(DAY))))
}

/// A time of day, or a number of hours, with up to six decimal places.
#[must_use]
pub fn clock(time: Nanos) -> String {
    let (seconds, fraction) = (time / SECOND, format!(".{:06}", time % SECOND / 1000));
    format!(
        "{:02}:{:02}:{:02}{}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60,
        fraction.trim_end_matches(['0', '.'])
    )
}

fn interval(Span { months, days, nanos }: Span) -> String {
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
