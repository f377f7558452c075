//! Prints rows as a table, CSV or JSON.

use super::table::Table;
use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::arrow::csv;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::json::writer::{JsonArray, Writer, WriterBuilder};
use std::io::{self, Write};
use std::sync::Arc;
use synod_cli::output::Format as Output;
use synod_cli::problem::Problem;
use synod_compute::json::{Verbatim, from_text};
use synod_compute::time::instants_as_text;
use synod_compute::{numeric, spreadsheet};

const FORMULA_NOTICE: &str =
    "a spreadsheet would run some of this text as a formula; --spreadsheet keeps it text";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Table,
    Csv,
    Spreadsheet,
    Json,
}

impl Format {
    pub(super) fn of(output: Output, is_for_spreadsheet: bool) -> Result<Self, Problem> {
        match output {
            Output::Plain | Output::Csv if is_for_spreadsheet => Ok(Self::Spreadsheet),
            _ if is_for_spreadsheet => {
                Err(Problem::Usage("--spreadsheet prints CSV: remove --output".into()))
            }
            Output::Plain | Output::Table => Ok(Self::Table),
            Output::Csv => Ok(Self::Csv),
            Output::Json => Ok(Self::Json),
        }
    }
}

/// Prints rows as they arrive. Tables are printed at the end, when the widths of the columns are
/// known.
pub(super) struct Printer {
    sink: Sink,
    has_printed: bool,
}

enum Sink {
    Table(Table),
    Csv(Csv),
    Json(Writer<io::Stdout, JsonArray>),
}

impl Printer {
    pub(super) fn new(format: Format) -> Self {
        let json = WriterBuilder::new().with_explicit_nulls(true);
        let json = json.with_encoder_factory(Arc::new(Verbatim));
        let sink = match format {
            Format::Table => Sink::Table(Table::default()),
            Format::Csv | Format::Spreadsheet => Sink::Csv(Csv {
                is_for_spreadsheet: format == Format::Spreadsheet,
                ..Csv::default()
            }),
            Format::Json => Sink::Json(json.build(io::stdout())),
        };
        Self { sink, has_printed: false }
    }

    /// Returns whether anything was printed.
    pub(super) fn has_printed(&self) -> bool {
        self.has_printed
    }

    pub(super) fn take(&mut self, batch: &RecordBatch) -> Result<(), Problem> {
        let batch = &with_columns(batch, |it| Ok(instants_as_text(it)?)).map_err(unprintable)?;
        match &mut self.sink {
            Sink::Table(table) => return table.take(batch).map_err(unprintable),
            Sink::Csv(csv) => csv.write(batch).map_err(unprintable)?,
            Sink::Json(writer) => {
                from_text(batch).and_then(|rows| writer.write(&rows)).map_err(unprintable)?
            }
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
            Sink::Csv(csv) => csv.write(&RecordBatch::new_empty(schema)),
            Sink::Json(writer) => {
                writer.finish().and_then(|()| Ok(writer.get_mut().write_all(b"\n")?))
            }
        }
        .and_then(|()| Ok(io::stdout().flush()?))
        .or_else(|error| if is_closed_pipe(&error) { Ok(()) } else { Err(error) })
        .map_err(unprintable)
    }
}

#[derive(Default)]
struct Csv {
    is_for_spreadsheet: bool,
    has_heading: bool,
    has_warned: bool,
}

impl Csv {
    fn write(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        let (mut batch, mut out) = (with_columns(batch, flat)?, io::stdout().lock());
        let is_first = !std::mem::replace(&mut self.has_heading, true);
        if self.is_for_spreadsheet {
            batch = spreadsheet::as_text(&batch)?;
            out.write_all(if is_first { spreadsheet::BYTE_ORDER_MARK.as_bytes() } else { b"" })?;
        } else if !self.has_warned && spreadsheet::has_formula(&batch) {
            self.has_warned = true;
            eprintln!("{FORMULA_NOTICE}");
        }
        csv::WriterBuilder::new()
            .with_header(is_first)
            .build(out)
            .write(&numeric::columns_as_text(&batch)?)
    }
}

fn with_columns(
    batch: &RecordBatch,
    change: fn(&ArrayRef) -> Result<ArrayRef, ArrowError>,
) -> Result<RecordBatch, ArrowError> {
    let columns = batch.columns().iter().map(change).collect::<Result<Vec<_>, _>>()?;
    if columns.is_empty() {
        return Ok(batch.clone());
    }
    // The metadata tells which texts are JSON.
    let fields = batch.schema_ref().fields().iter().zip(&columns).map(|(field, column)| {
        field.as_ref().clone().with_data_type(column.data_type().clone()).with_nullable(true)
    });
    RecordBatch::try_new(Schema::new(Vec::from_iter(fields)).into(), columns)
}

/// CSV has no lists or structs, so they become the text that a table shows.
fn flat(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    if !column.data_type().is_nested() {
        return Ok(column.clone());
    }
    let (formatter, nulls) = (numeric::formatter(column)?, column.logical_nulls());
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
