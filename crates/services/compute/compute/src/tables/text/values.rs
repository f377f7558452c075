//! What a text in a table stands for.

use std::borrow::Cow;

use chrono::{DateTime, NaiveDate, NaiveDateTime};
use datafusion::arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, TimeUnit};
use regex::Regex;
use serde::{Deserialize, Serialize};

use super::digits::{DOUBLE_DIGITS, Digits};
use crate::error::Error;
use crate::numeric::NUMERIC;
use crate::tables::options::Options;

const DATE_BYTES: usize = "2024-05-01".len();

/// With a plus sign and so many digits, an integer is a telephone number.
const TELEPHONE_DIGITS: usize = 8;

/// The narrowest type that holds some values without loss.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(in crate::tables) enum Kind {
    #[default]
    Empty,
    Boolean,
    /// An integer that DOUBLE keeps too.
    Integer,
    /// Any other integer of 64 bits.
    Long,
    /// An integer beyond 64 bits.
    Wide,
    /// A fraction that DOUBLE and NUMERIC keep.
    Float,
    /// A number that only DOUBLE keeps, such as `NaN` or `1e300`.
    Extreme,
    /// A fraction that only NUMERIC keeps.
    Precise,
    Date,
    Timestamp {
        has_zone: bool,
        has_nanoseconds: bool,
    },
    Text,
}

impl Kind {
    /// Returns `Text` for digits that a number would not preserve, such as `007`, and `None` for ordinary text.
    pub(in crate::tables) fn of(text: &str) -> Option<Self> {
        if text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") {
            return Some(Self::Boolean);
        }
        Self::of_time(text).or_else(|| Self::of_number(text))
    }

    pub(super) fn of_number(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let digits = unsigned.bytes().take_while(u8::is_ascii_digit).count();
        if digits == 0 && !unsigned.starts_with('.') {
            let is_special = matches!(unsigned, "NaN" | "nan" | "inf" | "Inf" | "Infinity");
            return is_special.then_some(Self::Extreme);
        }
        let is_padded = digits > 1 && unsigned.starts_with('0');
        if digits < unsigned.len() {
            let double = text.parse().ok()?;
            return Some(if is_padded { Self::Text } else { Self::of_fraction(text, double) });
        }
        let is_telephone = text.starts_with('+') && digits >= TELEPHONE_DIGITS;
        Some(if is_padded || is_telephone || digits > usize::from(DECIMAL128_MAX_PRECISION) {
            Self::Text
        } else if text.parse::<i64>().is_err() {
            Self::Wide
        } else if digits <= DOUBLE_DIGITS
            || Self::of_fraction(text, text.parse().ok()?) == Self::Float
        {
            Self::Integer
        } else {
            Self::Long
        })
    }

    /// `double` is the nearest one to the text.
    fn of_fraction(text: &str, double: f64) -> Self {
        if text.len() <= DOUBLE_DIGITS && !text.contains(['e', 'E']) {
            return Self::Float;
        }
        let Some(digits) = Digits::of(text) else { return Self::Text };
        match (digits.are_kept_by(double), digits.fit_numeric()) {
            (true, true) => Self::Float,
            (true, false) => Self::Extreme,
            (false, true) => Self::Precise,
            (false, false) => Self::Text,
        }
    }

    pub(super) fn of_time(text: &str) -> Option<Self> {
        let bytes = text.as_bytes();
        if bytes.len() < DATE_BYTES || bytes[4] != b'-' || bytes[7] != b'-' {
            return None;
        }
        string_to_datetime(&chrono::Utc, &with_seconds(text)).ok()?;
        let time = text.get(DATE_BYTES..)?;
        Some(match time {
            "" => Self::Date,
            _ => Self::Timestamp {
                has_zone: time.bytes().skip(1).any(|it| !matches!(it, b'0'..=b'9' | b':' | b'.')),
                has_nanoseconds: has_nanoseconds(time),
            },
        })
    }

    pub(in crate::tables) fn join(self, other: Self) -> Self {
        use Kind::{Date, Empty, Extreme, Float, Integer, Long, Precise, Text, Timestamp, Wide};
        match (self, other) {
            _ if self == other => self,
            (Empty, kind) | (kind, Empty) => kind,
            (Integer, kind) | (kind, Integer) if kind.is_number() => kind,
            (Long, Wide) | (Wide, Long) => Wide,
            (Float, Extreme) | (Extreme, Float) => Extreme,
            (Long | Wide | Float | Precise, Long | Wide | Float | Precise) => Precise,
            (Date, kind @ Timestamp { .. }) | (kind @ Timestamp { .. }, Date) => kind,
            (
                Timestamp { has_zone, has_nanoseconds },
                Timestamp { has_zone: zone, has_nanoseconds: nanoseconds },
            ) => Timestamp {
                has_zone: has_zone || zone,
                has_nanoseconds: has_nanoseconds || nanoseconds,
            },
            _ => Text,
        }
    }

    pub(super) fn is_number(self) -> bool {
        matches!(self, Self::Integer | Self::Long | Self::Wide) || self.is_fraction()
    }

    pub(super) fn is_fraction(self) -> bool {
        matches!(self, Self::Float | Self::Extreme | Self::Precise)
    }

    pub(super) fn is_time(self) -> bool {
        matches!(self, Self::Date | Self::Timestamp { .. })
    }

    pub(in crate::tables) fn data_type(self) -> DataType {
        match self {
            Self::Empty | Self::Text => DataType::Utf8,
            Self::Boolean => DataType::Boolean,
            Self::Integer | Self::Long => DataType::Int64,
            Self::Wide => DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0),
            Self::Float | Self::Extreme => DataType::Float64,
            Self::Precise => NUMERIC,
            Self::Date => DataType::Date32,
            Self::Timestamp { has_zone, has_nanoseconds } => DataType::Timestamp(
                if has_nanoseconds { TimeUnit::Nanosecond } else { TimeUnit::Microsecond },
                has_zone.then(|| "+00:00".into()),
            ),
        }
    }
}

pub(super) fn has_nanoseconds(time: &str) -> bool {
    let fraction = time.split_once('.').map_or("", |(_, fraction)| fraction);
    fraction.bytes().take_while(u8::is_ascii_digit).skip(6).any(|digit| digit != b'0')
}

/// Spreadsheets write `2024-05-01 12:30`, which Arrow does not parse.
fn with_seconds(text: &str) -> Cow<'_, str> {
    match text.as_bytes().get(DATE_BYTES..) {
        Some([_, _, _, b':', _, _]) => format!("{text}:00").into(),
        _ => text.into(),
    }
}

/// Returns a pattern for `date_format` if a text begins like `31/01/2024`, whose order only the user knows.
pub(super) fn local_date_format(text: &str) -> Option<String> {
    let with_month_name = ["%d %B %Y", "%d-%B-%Y", "%B %d, %Y"];
    if let Some(format) =
        with_month_name.iter().find(|it| NaiveDate::parse_from_str(text, it).is_ok())
    {
        return Some((*format).to_owned());
    }
    let date = text.split(' ').next()?;
    let separator =
        date.chars().find(|it| !it.is_ascii_digit()).filter(|it| "/.-".contains(*it))?;
    let mut parts = date.split(separator).map(|it| Some((it.parse::<u16>().ok()?, it.len())));
    let pattern = match (parts.next()??, parts.next()??, parts.next()??, parts.next()) {
        ((_, 4), (1..=12, _), (1..=31, _), None) if separator != '-' => "%Y/%m/%d",
        ((1..=31, _), (1..=12, _), (_, 4), None) => "%d/%m/%Y",
        ((1..=12, _), (1..=31, _), (_, 4), None) => "%m/%d/%Y",
        ((1..=31, _), (1..=31, _), (_, 2), None) if separator == '/' => "%m/%d/%y",
        _ => return None,
    };
    Some(pattern.replace('/', &separator.to_string()))
}

/// How a column writes numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) enum Notation {
    /// `1234.5`.
    #[default]
    Plain,
    /// `1,234.5`.
    Grouped,
    /// `1234,5` and `1.234,5`.
    Comma,
}

impl Notation {
    pub(super) const ALL: [Self; 3] = [Self::Plain, Self::Grouped, Self::Comma];

    /// Rewrites a number in plain notation. Returns `None` if its separators are misplaced.
    pub(super) fn plain(self, text: &str) -> Option<Cow<'_, str>> {
        let (point, thousands) = match self {
            Self::Plain => return Some(text.into()),
            Self::Grouped => ('.', ','),
            Self::Comma => (',', '.'),
        };
        let is_separator = |it| it == thousands || matches!(it, ' ' | '\'' | '\u{a0}' | '\u{202f}');
        let (whole, fraction) = text.split_at(text.find(point).unwrap_or(text.len()));
        if whole.contains(is_separator) {
            let mut groups = whole.strip_prefix(['-', '+']).unwrap_or(whole).split(is_separator);
            groups.next().filter(|it| (1..=3).contains(&it.len()) && !it.starts_with('0'))?;
            groups
                .all(|it| it.len() == 3 && it.bytes().all(|it| it.is_ascii_digit()))
                .then_some(())?;
        } else if fraction.is_empty() {
            return Some(text.into());
        }
        Some((whole.replace(is_separator, "") + &fraction.replacen(point, ".", 1)).into())
    }
}

/// The options that say how values are spelled.
#[derive(Debug)]
pub(super) struct Spelling {
    nulls: Vec<String>,
    null_regex: Option<Regex>,
    date_format: Option<String>,
    timestamp_format: Option<String>,
}

impl Spelling {
    pub(super) fn new(options: &Options) -> Result<Self, Error> {
        let null_regex = options.null_regex.as_deref().map(Regex::new).transpose();
        let invalid = |_| Error::invalid("the option null_regex is not a regular expression");
        Ok(Self {
            nulls: options.nulls.clone(),
            null_regex: null_regex.map_err(invalid)?,
            date_format: options.date_format.clone(),
            timestamp_format: options.timestamp_format.clone(),
        })
    }

    /// For a field of CSV.
    pub(super) fn is_null(&self, text: &str) -> bool {
        text.is_empty()
            || self.nulls.iter().any(|null| null == text.trim())
            || self.null_regex.as_ref().is_some_and(|regex| regex.is_match(text))
    }

    /// Rewrites a date or timestamp in the user's format as ISO 8601.
    pub(super) fn by_format(&self, text: &str) -> Option<String> {
        let timestamp = self.timestamp_format.as_ref().and_then(|format| {
            let zoned =
                DateTime::parse_from_str(text, format).map(|it| format!("{}Z", it.naive_utc()));
            zoned
                .or_else(|_| NaiveDateTime::parse_from_str(text, format).map(|it| it.to_string()))
                .ok()
        });
        timestamp.or_else(|| {
            Some(NaiveDate::parse_from_str(text, self.date_format.as_ref()?).ok()?.to_string())
        })
    }

    pub(super) fn iso_time<'t>(&self, text: &'t str) -> Cow<'t, str> {
        self.by_format(text).map_or_else(|| with_seconds(text), Cow::Owned)
    }

    /// The kind of a trimmed text in each of [`Notation::ALL`].
    pub(super) fn kinds(&self, text: &str) -> [Option<Kind>; 3] {
        let plain = self.by_format(text).map_or_else(|| Kind::of(text), |iso| Kind::of(&iso));
        let is_decided = match plain {
            Some(kind) if kind.is_fraction() || kind == Kind::Text => !text.contains('.'),
            Some(_) => true,
            None => !text.starts_with(|it: char| it.is_ascii_digit() || "+-,".contains(it)),
        };
        if is_decided {
            return [plain; 3];
        }
        Notation::ALL.map(|notation| Kind::of_number(&notation.plain(text)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_is_chosen_only_if_it_preserves_the_value() {
        for (text, kind) in [
            ("0", Some(Kind::Integer)),
            ("-9223372036854775808", Some(Kind::Integer)),
            ("9223372036854775808", Some(Kind::Wide)),
            (&"9".repeat(39), Some(Kind::Text)),
            ("007", Some(Kind::Text)),
            ("+4930123456", Some(Kind::Text)),
            ("0.5", Some(Kind::Float)),
            ("9007199254740993", Some(Kind::Long)),
            ("0.30000000000000004", Some(Kind::Float)),
            ("1.000000000000000056e-01", Some(Kind::Float)),
            ("1234567890123456.78", Some(Kind::Precise)),
            ("1e300", Some(Kind::Extreme)),
            ("1e-999", Some(Kind::Text)),
            ("1e999", Some(Kind::Text)),
            ("2024-02-29", Some(Kind::Date)),
            (
                "2024-05-01 12:00:00 UTC",
                Some(Kind::Timestamp { has_zone: true, has_nanoseconds: false }),
            ),
            ("2023-02-29", None),
            ("Nan", None),
            ("-", None),
            (".", None),
        ] {
            assert_eq!(Kind::of(text), kind, "{text}");
        }
    }

    #[test]
    fn separators_of_thousands_must_be_in_place() {
        assert_eq!(Notation::Comma.plain("-1.234.567,89").unwrap(), "-1234567.89");
        assert_eq!(Notation::Grouped.plain("1,234.5").unwrap(), "1234.5");
        for text in ["12.5", "0.125", "1234.567", "1.2345", ".125"] {
            assert_eq!(Notation::Comma.plain(text), None, "{text}");
        }
    }
}
