//! How a [`super::NUMERIC`] leaves the engine: as text without trailing zeros, or as a decimal that other programs can read.

use std::fmt::Write;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Decimal256Array, RecordBatch, StringArray,
};
use datafusion::arrow::datatypes::{DataType, Decimal256Type, Field, FieldRef, i256};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::util::display::{
    ArrayFormatter, ArrayFormatterFactory, DisplayIndex, FormatOptions, FormatResult,
};

use super::{DIGITS_MAX, Exact, lacks_scale};

/// A `NUMERIC` in Parquet. Spark has this type for PostgreSQL's, and reads no decimal of more than 38 digits.
const IN_PARQUET: DataType = DataType::Decimal128(DIGITS_MAX, 18);

/// The text of a value of `NUMERIC`.
#[must_use]
pub fn text(value: i256) -> String {
    Exact::of_wide(value, DIGITS_MAX.cast_signed()).trimmed().to_string()
}

/// The texts of a column of `NUMERIC`. `None` for any other.
#[must_use]
pub fn texts(values: &dyn Array) -> Option<StringArray> {
    let numbers = values.as_primitive_opt::<Decimal256Type>()?;
    lacks_scale(values.data_type()).then(|| numbers.iter().map(|it| it.map(text)).collect())
}

/// Replaces a column of `NUMERIC` by its texts. Returns any other as it is.
#[must_use]
pub fn as_text(values: &ArrayRef) -> ArrayRef {
    texts(values).map_or_else(|| values.clone(), |texts| Arc::new(texts))
}

/// Replaces each column of `NUMERIC` by its texts, for CSV.
///
/// # Errors
/// Arrow refuses the new columns.
pub fn columns_as_text(rows: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    if !rows.columns().iter().any(|column| lacks_scale(column.data_type())) {
        return Ok(rows.clone());
    }
    let names = rows.schema_ref().fields().iter().map(|field| field.name());
    RecordBatch::try_from_iter(names.zip(rows.columns().iter().map(as_text)))
}

/// Formats a column as Arrow does, but `NUMERIC` without trailing zeros, also within lists and structs.
///
/// # Errors
/// Arrow cannot format the type.
pub fn formatter(values: &dyn Array) -> Result<ArrayFormatter<'_>, ArrowError> {
    let options = FormatOptions::new().with_formatter_factory(Some(&Trimming));
    match Trimming.create_array_formatter(values, &options, None)? {
        Some(trimming) => Ok(trimming),
        None => ArrayFormatter::try_new(values, &options),
    }
}

#[derive(Debug)]
struct Trimming;

impl ArrayFormatterFactory for Trimming {
    fn create_array_formatter<'a>(
        &self,
        values: &'a dyn Array,
        _: &FormatOptions<'a>,
        _: Option<&'a Field>,
    ) -> Result<Option<ArrayFormatter<'a>>, ArrowError> {
        let trimming = || ArrayFormatter::new(Box::new(Trimmed(values.as_primitive())), true);
        Ok(lacks_scale(values.data_type()).then(trimming))
    }
}

struct Trimmed<'a>(&'a Decimal256Array);

impl DisplayIndex for Trimmed<'_> {
    fn write(&self, row: usize, out: &mut dyn Write) -> FormatResult {
        if self.0.is_valid(row) {
            out.write_str(&text(self.0.value(row)))?;
        }
        Ok(())
    }
}

/// The type in which Parquet stores the values of a type.
pub(crate) fn type_in_parquet(data_type: &DataType) -> DataType {
    let stored = |field: &FieldRef| {
        Arc::new(field.as_ref().clone().with_data_type(type_in_parquet(field.data_type())))
    };
    match data_type {
        DataType::List(item) => DataType::List(stored(item)),
        DataType::Map(entries, is_sorted) => DataType::Map(stored(entries), *is_sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(stored).collect()),
        numeric if lacks_scale(numeric) => IN_PARQUET,
        other => other.clone(),
    }
}
