//! Turns rows into the bytes of one file.

use std::mem::take;
use std::sync::Arc;

use async_compression::Level;
use async_compression::tokio::write::{BzEncoder, GzipEncoder, XzEncoder, ZstdEncoder};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::arrow::{csv, json};
use datafusion::common::file_options::csv_writer::CsvWriterOptions;
use datafusion::config::ConfigOptions;
use datafusion::error::Result;
use datafusion::parquet::arrow::ArrowWriter;
use datafusion::parquet::arrow::arrow_writer::ArrowWriterOptions;
use datafusion::parquet::file::properties::WriterPropertiesBuilder;
use tokio::io::{AsyncWrite, AsyncWriteExt};

use super::format::{Format, Kind};
use crate::error::Error;
use crate::json::{Verbatim, without_marks};
use crate::numeric;
use crate::spreadsheet;
use crate::sql::limits::ROW_GROUP_BYTES_MAX;
use crate::storage::Compression;

/// Each call returns the next bytes of the file.
pub(super) struct Encoder {
    rows: Rows,
    is_for_spreadsheet: bool,
    is_at_start: bool,
    /// Whether a spreadsheet would run a value of the file.
    pub(super) has_formula: bool,
    compressor: Option<Box<dyn Compressor>>,
}

enum Rows {
    Parquet(Box<ArrowWriter<Vec<u8>>>),
    Csv(Box<csv::WriterBuilder>),
    Json,
}

impl Encoder {
    pub(super) fn new(format: &Format, schema: &Schema, settings: &ConfigOptions) -> Result<Self> {
        if let Some(field) = schema
            .flattened_fields()
            .iter()
            .find(|it| matches!(it.data_type(), DataType::Union(..)))
        {
            let name = field.name();
            return Err(Error::invalid(format!(
                "the column {name} has values of several types: cast it"
            ))
            .into());
        }
        let mut options = format.table_options(settings)?;
        let rows = match format.kind() {
            Kind::Parquet => {
                // The writer adds the schema itself.
                let skips_schema =
                    std::mem::replace(&mut options.parquet.global.skip_arrow_metadata, true);
                let properties = WriterPropertiesBuilder::try_from(&options.parquet)?.build();
                let options = ArrowWriterOptions::new()
                    .with_properties(properties)
                    .with_skip_arrow_metadata(skips_schema);
                Rows::Parquet(Box::new(ArrowWriter::try_new_with_options(
                    Vec::new(),
                    without_marks(&RecordBatch::new_empty(Arc::new(schema.clone())))?.schema(),
                    options,
                )?))
            }
            Kind::Csv => {
                Rows::Csv(Box::new(CsvWriterOptions::try_from(&options.csv)?.writer_options))
            }
            Kind::Json => Rows::Json,
        };
        Ok(Self {
            rows,
            is_for_spreadsheet: format.is_for_spreadsheet,
            is_at_start: true,
            has_formula: false,
            compressor: format.compression().map(|it| compressor(it, format.level())),
        })
    }

    pub(super) async fn write(&mut self, batch: &RecordBatch) -> Result<Vec<u8>> {
        let batch = &match self.rows {
            Rows::Json => batch.clone(),
            Rows::Csv(_) | Rows::Parquet(_) => without_marks(batch)?,
        };
        let bytes = if self.is_for_spreadsheet {
            let mark = if take(&mut self.is_at_start) { spreadsheet::BYTE_ORDER_MARK } else { "" };
            [mark.as_bytes(), &self.rows.encode(&spreadsheet::as_text(batch)?)?].concat()
        } else {
            self.has_formula = self.has_formula
                || matches!(self.rows, Rows::Csv(_)) && spreadsheet::has_formula(batch);
            self.rows.encode(batch)?
        };
        let Some(compressor) = &mut self.compressor else { return Ok(bytes) };
        compressor.write_all(&bytes).await?;
        Ok(take(compressor.output()))
    }

    pub(super) async fn finish(self) -> Result<Vec<u8>> {
        match (self.rows, self.compressor) {
            (Rows::Parquet(writer), _) => Ok(writer.into_inner()?),
            (_, Some(mut compressor)) => {
                Ok(compressor.shutdown().await.map(|()| take(compressor.output()))?)
            }
            (_, None) => Ok(Vec::new()),
        }
    }
}

impl Rows {
    fn encode(&mut self, batch: &RecordBatch) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        match self {
            Self::Parquet(writer) => {
                writer.write(batch)?;
                if writer.memory_size() > ROW_GROUP_BYTES_MAX {
                    writer.flush()?;
                }
                bytes = take(writer.inner_mut());
            }
            Self::Csv(builder) => {
                builder.clone().build(&mut bytes).write(&numeric::columns_as_text(batch)?)?;
                **builder = builder.clone().with_header(false);
            }
            Self::Json => {
                let builder = json::WriterBuilder::new().with_explicit_nulls(true);
                let builder = builder.with_encoder_factory(Arc::new(Verbatim));
                builder.build::<_, json::writer::LineDelimited>(&mut bytes).write(batch)?;
            }
        }
        Ok(bytes)
    }
}

/// Compresses into a buffer.
trait Compressor: AsyncWrite + Unpin + Send {
    fn output(&mut self) -> &mut Vec<u8>;
}

macro_rules! compressors {
    ($($encoder:ident),*) => {$(
        impl Compressor for $encoder<Vec<u8>> {
            fn output(&mut self) -> &mut Vec<u8> {
                self.get_mut()
            }
        }
    )*};
}
compressors!(BzEncoder, GzipEncoder, XzEncoder, ZstdEncoder);

fn compressor(compression: Compression, level: Option<u32>) -> Box<dyn Compressor> {
    let level = level.map_or(Level::Default, |level| Level::Precise(level.cast_signed()));
    match compression {
        Compression::Gzip => Box::new(GzipEncoder::with_quality(Vec::new(), level)),
        Compression::Bzip2 => Box::new(BzEncoder::with_quality(Vec::new(), level)),
        Compression::Zstd => Box::new(ZstdEncoder::with_quality(Vec::new(), level)),
        Compression::Xz => Box::new(XzEncoder::with_quality(Vec::new(), level)),
    }
}
