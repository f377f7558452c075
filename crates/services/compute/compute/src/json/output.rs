//! JSON leaves the engine as text, in fields whose metadata names its type. A client that ignores the metadata shows the text.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, LargeStringArray, RecordBatch, RecordBatchOptions,
};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::json::writer::{Encoder, EncoderFactory, EncoderOptions, NullableEncoder};

use super::{Kind, convert_parts, texts, with_fields};
use crate::numeric;

/// The key of the metadata. Its value is the name of the type.
const MARK: &str = "synod.type";

/// The schema of [`as_text`].
#[must_use]
pub fn schema_as_text(schema: &Schema) -> Schema {
    with_columns(schema, marked)
}

/// The schema of [`from_text`].
#[must_use]
pub fn schema_from_text(schema: &Schema) -> Schema {
    with_columns(schema, restored)
}

/// Replaces all JSON, also in lists and structs, by marked text.
///
/// # Errors
/// None is known.
pub fn as_text(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    converted(batch, schema_as_text(batch.schema_ref()))
}

/// Undoes [`as_text`].
///
/// # Errors
/// None is known.
pub fn from_text(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    converted(batch, schema_from_text(batch.schema_ref()))
}

/// Replaces all JSON by plain text, for files that keep the metadata of fields.
pub(crate) fn without_marks(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    converted(batch, with_columns(batch.schema_ref(), plain))
}

/// Replaces all JSON in a column by text.
///
/// # Errors
/// None is known.
pub fn plain_text(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    convert_parts(column, &text_type(column.data_type()), &|part, _| Ok(Arc::new(texts(part))))
}

/// The type with text in place of all JSON.
pub(crate) fn text_type(data_type: &DataType) -> DataType {
    match Kind::of(data_type) {
        Some(_) => DataType::LargeUtf8,
        None => with_fields(data_type, plain),
    }
}

fn plain(field: &FieldRef) -> FieldRef {
    with_type(field, text_type(field.data_type())).into()
}

fn marked(field: &FieldRef) -> FieldRef {
    let Some(kind) = Kind::of(field.data_type()) else {
        return with_type(field, with_fields(field.data_type(), marked)).into();
    };
    let mark = HashMap::from([(MARK.to_owned(), kind.name().to_owned())]);
    with_type(field, DataType::LargeUtf8).with_metadata(mark).into()
}

fn restored(field: &FieldRef) -> FieldRef {
    let other = || with_fields(field.data_type(), restored);
    with_type(field, mark_of(field).map_or_else(other, Kind::data_type)).into()
}

fn mark_of(field: &Field) -> Option<Kind> {
    let name = field.metadata().get(MARK).filter(|_| *field.data_type() == DataType::LargeUtf8)?;
    Kind::ALL.into_iter().find(|kind| kind.name() == name)
}

fn with_type(field: &Field, data_type: DataType) -> Field {
    field.clone().with_data_type(data_type)
}

fn with_columns(schema: &Schema, change: fn(&FieldRef) -> FieldRef) -> Schema {
    let fields = Vec::from_iter(schema.fields().iter().map(change));
    Schema::new_with_metadata(fields, schema.metadata().clone())
}

fn converted(batch: &RecordBatch, schema: Schema) -> Result<RecordBatch, ArrowError> {
    let change = |part: &ArrayRef, to: &DataType| -> Result<ArrayRef, ArrowError> {
        Ok(match Kind::of(to) {
            Some(kind) => kind.column(part.as_string().clone()),
            None => Arc::new(texts(part)),
        })
    };
    let columns = batch.columns().iter().zip(schema.fields());
    let columns = columns.map(|(column, field)| convert_parts(column, field.data_type(), &change));
    let columns = columns.collect::<Result<_, _>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(schema.into(), columns, &options)
}

/// Makes Arrow's writer of JSON embed the values of JSON, and print a `NUMERIC` without trailing zeros.
#[derive(Debug)]
pub struct Verbatim;

impl EncoderFactory for Verbatim {
    fn make_default_encoder<'a>(
        &self,
        _: &'a FieldRef,
        column: &'a dyn Array,
        _: &'a EncoderOptions,
    ) -> Result<Option<NullableEncoder<'a>>, ArrowError> {
        let texts = match numeric::texts(column) {
            Some(numbers) => numbers.iter().collect(),
            None if Kind::of(column.data_type()).is_some() => texts(column),
            None => return Ok(None),
        };
        let nulls = texts.nulls().cloned();
        Ok(Some(NullableEncoder::new(Box::new(OnOneLine(texts)), nulls)))
    }
}

struct OnOneLine(LargeStringArray);

impl Encoder for OnOneLine {
    fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
        // Within a string, a line break is escaped.
        out.extend(self.0.value(row).bytes().filter(|byte| !matches!(byte, b'\n' | b'\r')));
    }
}
