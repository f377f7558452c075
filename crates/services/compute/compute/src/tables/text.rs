//! CSV and JSON files.
//!
//! The leader [inspects](inspect) the start of each file, so the files of a table may differ in encoding, dialect and columns.
//! It divides large files into [splits](split) of whole records, and [`TextScanExec`] reads them.
//!
//! `csv-core` and `serde_json` find the values, and Arrow's casts [convert](convert) them. Arrow's own readers of these formats
//! are not used: they join two rows after a stray quote, read the JSON number 1.5 as the integer 1, and know no line of a file.

mod convert;
mod csv;
mod digits;
mod encoding;
mod exec;
mod inspect;
mod json;
mod matching;
mod read;
mod shape;
mod source;
mod split;
#[cfg(test)]
mod tests;
mod values;

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::compute::can_cast_types;
use datafusion::arrow::datatypes::{DataType, Fields};
use datafusion::error::Result;
use datafusion::physical_plan::ExecutionPlan;
pub(crate) use exec::TextScanExec;
use futures::{StreamExt, TryStreamExt, stream};
pub(super) use inspect::format_by_content;
pub(super) use values::Kind;

use self::inspect::{Inspected, inspect};
use self::read::{Reading, Split};
use self::source::ReadFile;
use super::format::Format;
use super::limits::{COLUMNS_MAX, OPEN_FILES_MAX, SAMPLE_BYTES_MAX, WINDOW_BYTES};
use super::notices::Notices;
use super::request::Request;
use super::table::Scan;
use crate::error::Error;
use crate::storage::InputFile;

pub(super) struct TextFiles {
    format: Format,
    request: Request,
    columns: Fields,
    /// By the index of the file.
    sampled: HashMap<usize, Inspected>,
}

impl TextFiles {
    pub(super) async fn open(
        storage: &impl ReadFile,
        format: Format,
        request: &Request,
        files: &[InputFile],
        notices: &mut Notices,
    ) -> Result<Self, Error> {
        let indexes = request.sampled(files.len());
        let bytes = (SAMPLE_BYTES_MAX / indexes.len().max(1) as u64).max(WINDOW_BYTES as u64);
        let reads = indexes.iter().map(|&it| inspect(storage, &files[it], format, request, bytes));
        let reads = stream::iter(reads.collect::<Vec<_>>()).buffered(OPEN_FILES_MAX);
        let sampled: Vec<Inspected> = reads.try_collect().await?;
        let columns = match request.file_columns() {
            Some(declared) => declared,
            None => matching::infer(format, request, &sampled)?,
        };
        check_columns(format, &columns).map_err(|it| it.about(request.locations.join(", ")))?;
        sampled.iter().for_each(|file| file.report(request, notices));
        let sampled = indexes.into_iter().zip(sampled).collect();
        Ok(Self { format, request: request.clone(), columns, sampled })
    }

    pub(super) fn columns(&self) -> Fields {
        self.columns.clone()
    }

    pub(super) async fn plan(
        &self,
        storage: &impl ReadFile,
        scan: &Scan<'_>,
        notices: &mut Notices,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let config = scan.session.config();
        let bytes: u64 = scan.selected.iter().map(|&index| scan.files[index].size).sum();
        let smallest = config.options().optimizer.repartition_file_min_size as u64;
        let split_bytes = bytes.div_ceil(config.target_partitions().max(1) as u64).max(smallest);
        let wanted: Vec<_> =
            scan.projection.iter().copied().filter(|&it| it < self.columns.len()).collect();
        let files = scan.selected.iter().map(|&index| (index, &scan.files[index])).collect();
        let splits = self.splits(storage, files, &wanted, split_bytes, notices).await?;
        exec::plan(scan, self.reading(&wanted), splits)
    }

    /// Returns the splits of files, each with the index of its file.
    async fn splits(
        &self,
        storage: &impl ReadFile,
        files: Vec<(usize, &InputFile)>,
        wanted: &[usize],
        split_bytes: u64,
        notices: &mut Notices,
    ) -> Result<Vec<(usize, Split)>, Error> {
        let reads = files.into_iter().map(|(index, file)| self.inspected(storage, index, file));
        let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffered(OPEN_FILES_MAX);
        let mut splits = Vec::new();
        while let Some((index, mut inspected)) = reads.try_next().await? {
            if !self.sampled.contains_key(&index) {
                inspected.report(&self.request, notices);
            }
            let places = matching::places(&self.request, &self.columns, &mut inspected, notices)?;
            let places: Vec<_> =
                wanted.iter().map(|&it| places.get(it).copied().flatten()).collect();
            let options = &self.request.options;
            for range in split::ranges(storage, &inspected, options, split_bytes).await? {
                splits.push((index, Split::new(&inspected, range, places.clone())));
            }
        }
        Ok(splits)
    }

    async fn inspected(
        &self,
        storage: &impl ReadFile,
        index: usize,
        file: &InputFile,
    ) -> Result<(usize, Inspected), Error> {
        let inspected = match self.sampled.get(&index) {
            Some(sampled) => sampled.clone(),
            None => inspect(storage, file, self.format, &self.request, WINDOW_BYTES as u64).await?,
        };
        Ok((index, inspected))
    }

    fn reading(&self, wanted: &[usize]) -> Reading {
        let is_declared =
            |&it: &usize| self.request.declared_type(self.columns[it].name()).is_some();
        Reading {
            options: self.request.options.clone(),
            is_declared: wanted.iter().map(is_declared).collect(),
            has_all_keys: self.request.columns.is_none() && wanted.len() == self.columns.len(),
        }
    }
}

fn check_columns(format: Format, columns: &Fields) -> Result<(), Error> {
    if columns.len() > COLUMNS_MAX {
        return Err(Error::invalid(inspect::too_many_columns()));
    }
    let is_readable = |data_type: &DataType| match data_type {
        DataType::List(_) | DataType::Struct(_) => format == Format::Json,
        other => !other.is_nested() && can_cast_types(&DataType::Utf8, other),
    };
    match columns.iter().find(|field| !is_readable(field.data_type())) {
        None => Ok(()),
        Some(field) => Err(Error::invalid(format!(
            "{format} has no values of the type {}: declare \"{}\" as VARCHAR",
            field.data_type(),
            field.name()
        ))),
    }
}
