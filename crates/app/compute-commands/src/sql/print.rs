//! Prints rows as a table, CSV or JSON.

use super::table::Table;
use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::arrow::csv;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::json::writer::{JsonArray, Writer, WriterBuilder};
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use std::io::{self, Write};
use std::sync::Arc;
use synod_cli::output::Format;
use synod_cli::problem::Problem;

/// Prints rows as they arrive. Tables are printed at the end, when the widths of the columns are
/// known.
pub(super) struct Printer {
    sink: Sink,
    has_printed: bool,
}

enum Sink {
    Table(Table),
    Csv { has_heading: bool },
    Json(Writer<io::Stdout, JsonArray>),
}

impl Printer {
    pub(super) fn new(format: Format) -> Self {
        let json = || WriterBuilder::new().with_explicit_nulls(true).build(io::stdout());
        let sink = match format {
            Format::Plain | Format::Table => Sink::Table(Table::default()),
            Format::Csv => Sink::Csv { has_heading: false },
            Format::Json => Sink::Json(json()),
        };
        Self { sink, has_printed: false }
    }

    /// Returns whether anything was printed.
    pub(super) fn has_printed(&self) -> bool {
        self.has_printed
    }

    pub(super) fn take(&mut self, batch: &RecordBatch) -> Result<(), Problem> {
        match &mut self.sink {
            Sink::Table(table) => return table.take(batch).map_err(unprintable),
            Sink::Csv { has_heading } => {
                write_csv(batch, !*has_heading).map_err(unprintable)?;
                *has_heading = true;
            }
            Sink::Json(writer) => writer.write(batch).map_err(unprintable)?,
        }
        self.has_printed = true;
        Ok(())
    }

    /// Completes the output after the last row.
    pub(super) fn finish(&mut self, schema: SchemaRef) -> Result<(), Problem> {
        match &mut self.sink {
            Sink::Table(table) => {
                let text = table.render(&schema);
                io::stdout().write_all(text.as_bytes()).map_err(ArrowError::from)
            }
            Sink::Csv { has_heading: true } => Ok(()),
            Sink::Csv { has_heading: false } => write_csv(&RecordBatch::new_empty(schema), true),
            Sink::Json(writer) => {
                writer.finish().and_then(|()| Ok(writer.get_mut().write_all(b"\n")?))
            }
        }
        .and_then(|()| Ok(io::stdout().flush()?))
        .or_else(|error| if is_closed_pipe(&error) { Ok(()) } else { Err(error) })
        .map_err(unprintable)
    }
}

fn write_csv(batch: &RecordBatch, has_heading: bool) -> Result<(), ArrowError> {
    let mut writer = csv::WriterBuilder::new().with_header(has_heading).build(io::stdout().lock());
    let named = batch.schema_ref().fields().iter().zip(batch.columns());
    let columns = named.map(|(field, column)| Ok((field.name(), flat(column)?)));
    match columns.collect::<Result<Vec<_>, ArrowError>>()? {
        columns if columns.is_empty() => writer.write(batch),
        columns => writer.write(&RecordBatch::try_from_iter(columns)?),
    }
}

/// CSV has no lists or structs, so they become the text that a table shows.
fn flat(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    if !column.data_type().is_nested() {
        return Ok(column.clone());
    }
    let (formatter, nulls) =
        (ArrayFormatter::try_new(column, &FormatOptions::new())?, column.logical_nulls());
    let is_valid = |row| nulls.as_ref().is_none_or(|it| it.is_valid(row));
    let texts = (0..column.len())
        .map(|row| is_valid(row).then(|| formatter.value(row).try_to_string()).transpose());
    Ok(Arc::new(texts.collect::<Result<StringArray, _>>()?))
}

fn is_closed_pipe(error: &ArrowError) -> bool {
    matches!(error, ArrowError::IoError(_, cause) if cause.kind() == io::ErrorKind::BrokenPipe)
}

fn unprintable(error: ArrowError) -> Problem {
    Problem::Usage(format!("cannot print the rows in this format: {error}"))
}
