//! Converts the texts of a column to its type.

use std::borrow::Cow;

use datafusion::arrow::array::{Array, ArrayRef, StringBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};

use super::source::Fault;
use super::values::{Kind, Notation, Spelling, has_nanoseconds};
use crate::tables::notices::excerpt;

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
            let mut plain = self.notation.plain(text)?;
            let is_whole = data_type.is_integer() || !self.is_declared && !data_type.is_floating();
            if is_whole && let Some((whole, fraction)) = plain.split_once('.') {
                plain = fraction.bytes().all(|it| it == b'0').then(|| whole.to_owned())?.into();
            }
            // Parsing each number twice would be slow, and only these can be text.
            let is_suspect =
                plain.trim_start_matches('-').starts_with(['0', '+']) || plain.len() > 38;
            let is_text = || is_suspect && Kind::of_number(&plain) == Some(Kind::Text);
            return (self.is_declared || !is_text()).then_some(plain);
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

    pub(super) fn misfit(&self, row: usize, text: &str, data_type: &DataType) -> Misfit {
        let (text, name) = (excerpt(text), type_name(data_type));
        let cause = if self.is_declared {
            let options = match data_type {
                DataType::Date32 | DataType::Date64 => "date_format, ",
                DataType::Timestamp(..) => "timestamp_format, ",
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
        DataType::Date32 => "DATE",
        DataType::Timestamp(..) => "TIMESTAMP",
        DataType::Utf8 | DataType::Utf8View => "VARCHAR",
        DataType::List(_) => "ARRAY",
        DataType::Struct(_) => "STRUCT",
        other => return other.to_string(),
    };
    name.to_owned()
}
