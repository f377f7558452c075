//! Writes one partition of a `COPY` to staged files. Their names are random, so attempts of a task never share one.

use std::fmt::Write;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringArray, UInt64Array};
use datafusion::arrow::compute::partition;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt64Type};
use datafusion::config::ConfigOptions;
use datafusion::error::Result;
use datafusion::physical_plan::SendableRecordBatchStream;
use futures::TryStreamExt;
use serde::{Deserialize, Serialize};

use super::encoder::Encoder;
use super::format::Format;
use crate::error::Error;
use crate::numeric;
use crate::storage::{FileWriter, PARTS_MAX, Storage};

/// Hive's name for NULL in the name of a directory.
const NULL: &str = "__HIVE_DEFAULT_PARTITION__";

/// What the tasks of a `COPY` write.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::sql) struct Sink {
    pub(super) staging_url: String,
    pub(super) format: Format,
    /// The columns that name directories. Rows with equal values arrive together.
    pub(super) partition_columns: Vec<usize>,
    pub(super) file_columns: Vec<usize>,
}

/// A staged file.
pub(super) struct Part {
    pub(super) url: String,
    /// Its directory in the output: empty, or with a slash at its end.
    pub(super) directory: String,
    pub(super) rows: u64,
    pub(super) bytes: u64,
    pub(super) has_formula: bool,
}

/// A part that is being written.
pub(super) struct OpenPart {
    part: Part,
    encoder: Encoder,
    writer: FileWriter,
}

impl Sink {
    /// The schema of the rows that describe parts.
    pub(in crate::sql) fn schema() -> SchemaRef {
        let texts = ["url", "directory"].map(|name| Field::new(name, DataType::Utf8, false));
        let numbers =
            ["rows", "bytes", "has_formula"].map(|name| Field::new(name, DataType::UInt64, false));
        Arc::new(Schema::new([&texts[..], &numbers].concat()))
    }

    /// Refuses columns and options that the format cannot take, before any task runs.
    pub(super) async fn check(
        &self,
        schema: &Schema,
        settings: &ConfigOptions,
    ) -> Result<(), Error> {
        let encoded = async {
            let empty = RecordBatch::new_empty(Arc::new(schema.project(&self.file_columns)?));
            Encoder::new(&self.format, &empty.schema(), settings)?.write(&empty).await
        };
        encoded
            .await
            .map(drop)
            .map_err(|error| Error::of_planning(error).about("cannot write these rows"))
    }

    /// Writes all rows, and returns a row for each file.
    pub(in crate::sql) async fn write(
        &self,
        storage: &Storage,
        settings: &ConfigOptions,
        mut input: SendableRecordBatchStream,
    ) -> Result<RecordBatch> {
        let (mut parts, mut open) = (Vec::new(), None::<OpenPart>);
        while let Some(batch) = input.try_next().await? {
            for (directory, rows) in self.by_directory(&batch)? {
                if let Some(ended) = open.take_if(|it| it.part.directory != directory) {
                    parts.push(ended.commit().await?);
                }
                if parts.len() >= PARTS_MAX {
                    return Err(too_many_files().into());
                }
                let part = match &mut open {
                    Some(part) => part,
                    None => {
                        open.insert(self.open(storage, settings, &batch.schema(), directory).await?)
                    }
                };
                part.write(&rows).await?;
            }
        }
        if let Some(last) = open {
            parts.push(last.commit().await?);
        }
        Part::encode(&parts)
    }

    pub(super) async fn open(
        &self,
        storage: &Storage,
        settings: &ConfigOptions,
        schema: &Schema,
        directory: String,
    ) -> Result<OpenPart, Error> {
        let url =
            format!("{}{:032x}", self.staging_url, u128::from_le_bytes(synod_access::draw()?));
        let schema =
            Arc::new(schema.project(&self.file_columns).expect("the columns are the schema's"));
        let (encoder, writer) =
            (Encoder::new(&self.format, &schema, settings)?, storage.create(&url).await?);
        let mut open = OpenPart {
            part: Part { url, directory, rows: 0, bytes: 0, has_formula: false },
            encoder,
            writer,
        };
        // A CSV file without rows has a header, too.
        open.write(&RecordBatch::new_empty(schema)).await?;
        Ok(open)
    }

    /// The runs of rows that belong in one directory, with the columns of the files.
    fn by_directory(&self, batch: &RecordBatch) -> Result<Vec<(String, RecordBatch)>> {
        let (keys, rows) =
            (batch.project(&self.partition_columns)?, batch.project(&self.file_columns)?);
        let runs = match (batch.num_rows(), keys.columns()) {
            (0, _) => Vec::new(),
            (count, []) => std::iter::once(0..count).collect(),
            (_, columns) => partition(columns)?.ranges(),
        };
        runs.into_iter()
            .map(|run| Ok((directory_of(&keys, run.start)?, rows.slice(run.start, run.len()))))
            .collect()
    }
}

impl OpenPart {
    async fn write(&mut self, rows: &RecordBatch) -> Result<(), Error> {
        let bytes = self.encoder.write(rows).await?;
        self.part.rows += rows.num_rows() as u64;
        self.part.bytes += bytes.len() as u64;
        self.writer.write(bytes.into()).await
    }

    pub(super) async fn commit(mut self) -> Result<Part, Error> {
        self.part.has_formula = self.encoder.has_formula;
        let bytes = self.encoder.finish().await?;
        self.part.bytes += bytes.len() as u64;
        self.writer.write(bytes.into()).await?;
        self.writer.commit().await.map(|()| self.part)
    }
}

impl Part {
    fn encode(parts: &[Self]) -> Result<RecordBatch> {
        let texts = |of: fn(&Self) -> &str| {
            Arc::new(StringArray::from_iter_values(parts.iter().map(of))) as ArrayRef
        };
        let numbers = |of: fn(&Self) -> u64| {
            Arc::new(UInt64Array::from_iter_values(parts.iter().map(of))) as ArrayRef
        };
        let columns = vec![
            texts(|it| &it.url),
            texts(|it| &it.directory),
            numbers(|it| it.rows),
            numbers(|it| it.bytes),
            numbers(|it| it.has_formula.into()),
        ];
        Ok(RecordBatch::try_new(Sink::schema(), columns)?)
    }

    pub(super) fn decode(batch: &RecordBatch) -> impl Iterator<Item = Self> {
        (0..batch.num_rows()).map(|row| {
            let text =
                |column: usize| batch.column(column).as_string::<i32>().value(row).to_owned();
            let number =
                |column: usize| batch.column(column).as_primitive::<UInt64Type>().value(row);
            Self {
                url: text(0),
                directory: text(1),
                rows: number(2),
                bytes: number(3),
                has_formula: number(4) != 0,
            }
        })
    }
}

/// Hive's `column=value/` for each column.
fn directory_of(keys: &RecordBatch, row: usize) -> Result<String> {
    let level = |(field, column): (&Arc<Field>, &ArrayRef)| {
        let is_null = column.slice(row, 1).logical_null_count() > 0;
        let value = match numeric::formatter(column)?.value(row).try_to_string()? {
            _ if is_null => NULL.to_owned(),
            text if text == NULL => text.replace('_', "%5F"),
            text if text == "NULL" => "%4EULL".to_owned(),
            text => escape(&text),
        };
        Ok(format!("{}={value}/", field.name()))
    };
    keys.schema().fields().iter().zip(keys.columns()).map(level).collect()
}

/// The directory of the rows in which all these columns are NULL.
pub(super) fn directory_of_nulls(columns: &[String]) -> String {
    columns.iter().map(|column| format!("{column}={NULL}/")).collect()
}

/// Percent-encodes ASCII punctuation. Spark would misread the encoded bytes of other characters.
pub(super) fn escape(value: &str) -> String {
    value.chars().fold(String::new(), |mut escaped, character| {
        if !character.is_ascii() || character.is_ascii_alphanumeric() || "-_.".contains(character) {
            escaped.push(character);
        } else {
            write!(escaped, "%{:02X}", u32::from(character)).expect("a string takes everything");
        }
        escaped
    })
}

pub(super) fn too_many_files() -> Error {
    Error::invalid(format!(
        "an output has at most {PARTS_MAX} files: partition it by columns with fewer values"
    ))
}
