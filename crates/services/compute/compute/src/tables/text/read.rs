//! Reads the rows of a split.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::Fields;
use encoding_rs::{Encoding, UTF_8};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt};
use serde::{Deserialize, Serialize};

use super::convert::Converter;
use super::inspect::{Form, Inspected, Layout};
use super::source::{Opened, ReadFile, Source};
use super::values::{Notation, Spelling};
use super::{csv, json};
use crate::error::Error;
use crate::storage::InputFile;
use crate::tables::limits::BATCH_CELLS_MAX;
use crate::tables::options::Options;

/// What all splits of a scan share.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Reading {
    pub(super) options: Options,
    /// For each column that is read, whether the user gave its type.
    pub(super) is_declared: Vec<bool>,
    /// Whether the query asks for everything in the JSON objects, so that an unknown key would be lost.
    pub(super) has_all_keys: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Split {
    pub(super) file: InputFile,
    /// `None` for the whole file.
    pub(super) range: Option<Range<u64>>,
    /// An estimate.
    pub(super) rows: u64,
    layout: Layout,
    /// For each column that is read, where a CSV file has it.
    places: Vec<Option<Place>>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Place {
    pub(super) field: usize,
    pub(super) notation: Notation,
}

impl Split {
    pub(super) fn new(
        of: &Inspected,
        range: Option<Range<u64>>,
        places: Vec<Option<Place>>,
    ) -> Self {
        let mut split =
            Self { file: of.file.clone(), range, rows: 0, layout: of.layout.clone(), places };
        split.rows = (of.rows as f64 * split.bytes() as f64 / of.file.size.max(1) as f64) as u64;
        split
    }

    pub(super) fn bytes(&self) -> u64 {
        self.range.as_ref().map_or(self.file.size, |range| range.end - range.start)
    }
}

/// A batch. It may have rows without having columns.
pub(super) struct Rows {
    pub(super) count: usize,
    pub(super) columns: Vec<ArrayRef>,
}

/// The columns that a scan reads from files.
pub(super) struct Wanted {
    pub(super) fields: Fields,
    pub(super) reading: Reading,
    pub(super) spelling: Spelling,
    batch_rows: usize,
}

impl Wanted {
    pub(super) fn new(fields: Fields, reading: Reading, batch_rows: usize) -> Result<Self, Error> {
        Ok(Self { fields, spelling: Spelling::new(&reading.options)?, reading, batch_rows })
    }

    /// The rows of a batch, for rows of so many values.
    pub(super) fn rows_max(&self, values: usize) -> usize {
        self.batch_rows.min(BATCH_CELLS_MAX / values.max(self.fields.len()).max(1)).max(1)
    }

    pub(super) fn converter(&self, column: usize, notation: Notation) -> Converter<'_> {
        Converter {
            spelling: &self.spelling,
            notation,
            is_declared: self.reading.is_declared[column],
            ignores_errors: self.reading.options.ignore_errors,
        }
    }
}

pub(super) fn read(
    storage: impl ReadFile,
    split: Split,
    wanted: Arc<Wanted>,
) -> BoxStream<'static, Result<Rows, Error>> {
    let batches = async move {
        let source = open(&storage, &split).await?;
        let reader = Reader { source, split, wanted, framing: json::Framing::default() };
        Ok(stream::try_unfold(reader, Reader::next))
    };
    batches.try_flatten_stream().boxed()
}

async fn open<S: ReadFile>(storage: &S, split: &Split) -> Result<Source<S>, Error> {
    let Split { file, layout, .. } = split;
    if let Some(range) = &split.range {
        return Ok(Source::range(storage, file, range.clone()));
    }
    let encoding = Encoding::for_label(layout.encoding.as_bytes()).unwrap_or(UTF_8);
    let mut source = Source::whole(storage, file, Opened::new(storage, file, 0).await?, encoding);
    source.skip_to(layout.start).await?;
    Ok(source)
}

struct Reader<S> {
    source: Source<S>,
    split: Split,
    wanted: Arc<Wanted>,
    framing: json::Framing,
}

impl<S: ReadFile> Reader<S> {
    async fn next(mut self) -> Result<Option<(Rows, Self)>, Error> {
        // Decoding a block can take long enough to delay the cancellation of the task.
        tokio::task::yield_now().await;
        let Self { source, split, wanted, framing } = &mut self;
        let parse = |text: &str, is_at_end| match &split.layout.form {
            Form::Csv(dialect) => csv::batch(text, is_at_end, dialect, &split.places, wanted),
            Form::Json => json::batch(text, is_at_end, framing, wanted),
        };
        let rows = source.parse(parse).await?;
        Ok(rows.map(|rows| (rows, self)))
    }
}
