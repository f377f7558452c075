//! Converts the texts of a column to its type.

use std::borrow::Cow;

use datafusion::arrow::array::{Array, ArrayRef, StringBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DECIMAL_DEFAULT_SCALE, DECIMAL128_MAX_PRECISION, DataType, Field, TimeUnit,
};

use super::digits::{DOUBLE_DIGITS, Digits};
use super::source::Fault;
use super::values::{Kind, Notation, Spelling, has_nanoseconds};
use crate::tables::notices::excerpt;

/// A column that is declared as `NUMERIC` or `DECIMAL` without a scale. Its user has not asked for rounding.
const PLAIN_NUMERIC: DataType =
    DataType::Decimal128(DECIMAL128_MAX_PRECISION, DECIMAL_DEFAULT_SCALE);

/// A value that its column cannot hold.
#[derive(Debug)]
pub(super) struct Misfit {
    pub(super) row: usize,
    pub(super) cause: String,
}

impl Misfit {
    /// `starts` has the offset of each row.
    pub(super) fn into_fault(self, column: &Field, starts: &[usize]) -> Fault {
        Fault { column: Some(column.name().clone()), ..Fault::new(starts[self.row], self.cause) }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Converter<'a> {
    pub(super) spelling: &'a Spelling,
    pub(super) notation: Notation,
    /// A declared type may drop what it has no room for, such as leading zeros. An inferred one may not.
    pub(super) is_declared: bool,
    pub(super) ignores_errors: bool,
}

impl Converter<'_> {
    pub(super) fn convert<'t>(
        &self,
        texts: impl Iterator<Item = Option<&'t str>> + Clone,
        data_type: &DataType,
    ) -> Result<ArrayRef, Misfit> {
        let is_text = data_type.is_string() || data_type.is_binary();
        let texts = texts.map(|text| match text {
            Some(text) if !is_text => Some(text.trim()).filter(|text| !text.is_empty()),
            other => other,
        });
        let (mut plain, mut present) = (StringBuilder::new(), 0);
        for text in texts.clone() {
            present += usize::from(text.is_some());
            match text {
                Some(text) if !is_text => plain.append_option(self.plain(text, data_type)),
                other => plain.append_option(other),
            }
        }
        let values = cast(&plain.finish(), data_type)
            .map_err(|error| Misfit { row: 0, cause: error.to_string() })?;
        if values.len() - values.null_count() < present && !self.ignores_errors {
            let lost = |(row, text): (usize, Option<&'t str>)| {
                Some((row, text.filter(|_| values.is_null(row))?))
            };
            if let Some((row, text)) = texts.enumerate().find_map(lost) {
                return Err(self.misfit(row, text, data_type));
            }
        }
        Ok(values)
    }

    /// Rewrites a text for Arrow's cast. Returns `None` if the cast would change its meaning.
    fn plain<'t>(&self, text: &'t str, data_type: &DataType) -> Option<Cow<'t, str>> {
        if data_type.is_numeric() {
            return self.number(text, data_type);
        }
        match data_type {
            DataType::Date32 if !self.is_declared => {
                Some(self.spelling.iso_time(text)).filter(|iso| !iso.contains(':'))
            }
            DataType::Timestamp(TimeUnit::Microsecond, _) if !self.is_declared => {
                Some(self.spelling.iso_time(text)).filter(|iso| !has_nanoseconds(iso))
            }
            DataType::Date32 | DataType::Date64 | DataType::Timestamp(..) => {
                Some(self.spelling.iso_time(text))
            }
            DataType::Boolean if !self.is_declared => {
                Kind::of(text).filter(|it| *it == Kind::Boolean).map(|_| text.into())
            }
            _ => Some(text.into()),
        }
    }

    /// [`Converter::plain`] for a type of numbers.
    fn number<'t>(&self, text: &'t str, data_type: &DataType) -> Option<Cow<'t, str>> {
        let mut plain = self.notation.plain(text)?;
        if !self.is_declared && !is_kept(&plain, data_type) {
            return None;
        }
        if data_type.is_decimal() && plain.contains(['e', 'E']) {
            let sign = if plain.starts_with('-') { "-" } else { "" };
            plain = format!("{sign}{}", Digits::of(&plain)?.written_out()?).into();
        }
        let places_max = match *data_type {
            DataType::Decimal128(_, 0) if !self.is_declared => 0,
            PLAIN_NUMERIC => DECIMAL_DEFAULT_SCALE as usize,
            _ if data_type.is_integer() => 0,
            _ => return Some(plain),
        };
        match plain.split_once('.') {
            Some((_, fraction)) if fraction.trim_end_matches('0').len() > places_max => None,
            Some((whole, _)) if places_max == 0 => Some(whole.to_owned().into()),
            _ => Some(plain),
        }
    }

    pub(super) fn misfit(&self, row: usize, text: &str, data_type: &DataType) -> Misfit {
        let (text, name) = (excerpt(text), type_name(data_type));
        let cause = if self.is_declared {
            let options = match data_type {
                DataType::Date32 | DataType::Date64 => "date_format, ",
                DataType::Timestamp(..) => "timestamp_format, ",
                _ if *data_type == PLAIN_NUMERIC => {
                    "types (for another scale), decimal_separator, "
                }
                _ if data_type.is_numeric() => "decimal_separator, ",
                _ => "",
            };
            format!(
                "'{text}' is not of the declared type {name}: see the options {options}nullstr and ignore_errors"
            )
        } else {
            format!(
                "'{text}' is not of the type {name}, which the sampled rows have: set sample_size \
                 => -1 to examine all rows, or the option types"
            )
        };
        Misfit { row, cause }
    }
}

/// Whether an inferred type keeps all digits of a number, unless its cast refuses the number anyway.
fn is_kept(number: &str, data_type: &DataType) -> bool {
    // Parsing each number twice would be slow, and only these can lose digits.
    let is_suspect = number.trim_start_matches('-').starts_with(['0', '+'])
        || number.len() > DOUBLE_DIGITS && !data_type.is_integer()
        || number.contains(['e', 'E']);
    match is_suspect.then(|| Kind::of_number(number)).flatten() {
        Some(Kind::Text) => false,
        Some(Kind::Long | Kind::Precise) => !data_type.is_floating(),
        Some(Kind::Wide) if data_type.is_floating() => {
            Kind::of_number(&format!("{number}.0")) == Some(Kind::Float)
        }
        Some(Kind::Extreme) => data_type.is_floating(),
        _ => true,
    }
}

/// Refuses NULL in a column that is declared NOT NULL.
pub(super) fn check_nulls(values: ArrayRef, column: &Field) -> Result<ArrayRef, Misfit> {
    let nulls = values.nulls().filter(|_| !column.is_nullable());
    match nulls.and_then(|nulls| nulls.iter().position(|is_valid| !is_valid)) {
        None => Ok(values),
        Some(row) => {
            Err(Misfit { row, cause: "it has no value, but is declared NOT NULL".to_owned() })
        }
    }
}

fn type_name(data_type: &DataType) -> String {
    let name = match data_type {
        DataType::Boolean => "BOOLEAN",
        DataType::Int32 => "INTEGER",
        DataType::Int64 => "BIGINT",
        DataType::Float32 => "REAL",
        DataType::Float64 => "DOUBLE",
        DataType::Decimal128(digits, scale) => return format!("DECIMAL({digits}, {scale})"),
        DataType::Decimal256(..) => "NUMERIC",
        DataType::Date32 => "DATE",
        DataType::Timestamp(..) => "TIMESTAMP",
        DataType::Utf8 | DataType::Utf8View => "VARCHAR",
        DataType::List(_) => "ARRAY",
        DataType::Struct(_) => "STRUCT",
        other => return other.to_string(),
    };
    name.to_owned()
}
