//! Corrects what a Parquet file's footer says about its data, before a task relies on it.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileSource, ParquetFileReaderFactory, ParquetSource};
use datafusion::parquet::arrow::arrow_reader::ArrowReaderOptions;
use datafusion::parquet::arrow::async_reader::AsyncFileReader;
use datafusion::parquet::basic::{SortOrder, Type};
use datafusion::parquet::errors::Result;
use datafusion::parquet::file::metadata::{
    ColumnChunkMetaData, FileMetaData, ParquetMetaData, RowGroupMetaData,
};
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use futures::FutureExt;
use futures::future::BoxFuture;

/// Returns other sources than Parquet's unchanged.
pub(super) fn with_corrected_footers(source: Arc<dyn FileSource>) -> Arc<dyn FileSource> {
    let corrected = source.downcast_ref::<ParquetSource>().and_then(|parquet| {
        let readers = Correcting(parquet.parquet_file_reader_factory()?.clone());
        Some(Arc::new(parquet.clone().with_parquet_file_reader_factory(Arc::new(readers))) as _)
    });
    corrected.unwrap_or(source)
}

/// Whether a column's statistics could make a reader skip rows that it needs.
fn is_misleading(column: &ColumnChunkMetaData) -> bool {
    let is_signed = column.column_descr().sort_order() == SortOrder::SIGNED
        && matches!(column.column_type(), Type::INT32 | Type::INT64);
    // The bounds of floats leave NaN out, and INT96 has no order. Old writers compared all values as signed bytes or integers, and
    // DataFusion takes a missing count of NULLs for zero.
    matches!(column.column_type(), Type::FLOAT | Type::DOUBLE | Type::INT96)
        || column.statistics().is_some_and(|it| {
            it.null_count_opt().is_none() || it.is_min_max_deprecated() && !is_signed
        })
}

fn corrected(footer: Arc<ParquetMetaData>) -> Result<Arc<ParquetMetaData>> {
    let (file, groups) = (footer.file_metadata(), footer.row_groups());
    let rows = groups.iter().map(RowGroupMetaData::num_rows).fold(0, i64::saturating_add);
    if rows == file.num_rows()
        && !groups.iter().flat_map(RowGroupMetaData::columns).any(is_misleading)
    {
        return Ok(footer);
    }
    let mut groups = groups.to_vec();
    for column in
        groups.iter_mut().flat_map(RowGroupMetaData::columns_mut).filter(|it| is_misleading(it))
    {
        *column = column
            .clone()
            .into_builder()
            .clear_statistics()
            .set_column_index_offset(None)
            .set_bloom_filter_offset(None)
            .build()?;
    }
    let (writer, pairs) =
        (file.created_by().map(str::to_owned), file.key_value_metadata().cloned());
    let file = FileMetaData::new(
        file.version(),
        rows,
        writer,
        pairs,
        file.schema_descr_ptr(),
        file.column_orders().cloned(),
    );
    Ok(Arc::new(ParquetMetaData::new(file, groups)))
}

#[derive(Debug)]
struct Correcting<T>(T);

impl ParquetFileReaderFactory for Correcting<Arc<dyn ParquetFileReaderFactory>> {
    fn create_reader(
        &self,
        partition: usize,
        file: PartitionedFile,
        size_hint: Option<usize>,
        metrics: &ExecutionPlanMetricsSet,
    ) -> datafusion::error::Result<Box<dyn AsyncFileReader + Send>> {
        Ok(Box::new(Correcting(self.0.create_reader(partition, file, size_hint, metrics)?)))
    }
}

impl AsyncFileReader for Correcting<Box<dyn AsyncFileReader + Send>> {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes>> {
        self.0.get_bytes(range)
    }

    fn get_byte_ranges(&mut self, ranges: Vec<Range<u64>>) -> BoxFuture<'_, Result<Vec<Bytes>>> {
        self.0.get_byte_ranges(ranges)
    }

    fn get_metadata<'a>(
        &'a mut self,
        options: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, Result<Arc<ParquetMetaData>>> {
        self.0.get_metadata(options).map(|footer| corrected(footer?)).boxed()
    }
}
