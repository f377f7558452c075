//! The answer to a `COPY`: one row with the number of rows that it has written.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, UInt64Array};
use datafusion::arrow::datatypes::UInt64Type;
use datafusion::arrow::ipc::reader::StreamReader;
use datafusion::arrow::ipc::writer::StreamWriter;
use datafusion::error::DataFusionError;

use crate::error::Error;
use crate::sql::copy_target;
use crate::storage::{Output, OutputKind, Storage};
use crate::wire::SqlRequest;

pub(super) fn row(count: Option<u64>) -> RecordBatch {
    let count: ArrayRef = Arc::new(UInt64Array::from(vec![count]));
    RecordBatch::try_from_iter([("count", count)]).expect("one column is a batch")
}

/// The number of rows in the summary of an output.
pub(super) fn rows_in(summary: &str) -> Option<u64> {
    summary.lines().find_map(|line| line.strip_prefix("records ")?.parse().ok())
}

/// The answer as an Arrow stream.
///
/// # Errors
/// None is known.
pub fn copy_answer(rows: u64) -> Result<Bytes, Error> {
    let row = row(Some(rows));
    let stream = StreamWriter::try_new(Vec::new(), &row.schema()).and_then(|mut writer| {
        writer.write(&row)?;
        writer.into_inner()
    });
    Ok(stream.map_err(DataFusionError::from)?.into())
}

/// The number of rows in an answer; `None` until its row has arrived.
#[must_use]
pub fn copied_rows(stream: &[u8]) -> Option<u64> {
    let row = StreamReader::try_new(stream, None).ok()?.next()?.ok()?;
    row.columns().first()?.as_primitive_opt::<UInt64Type>()?.iter().next()?
}

/// Keeps every run of a request from publishing its output. Returns the number of rows if one already has.
///
/// # Errors
/// The cluster cannot change files now.
pub async fn settle(storage: &Storage, request: &SqlRequest) -> Result<Option<u64>, Error> {
    let url =
        copy_target(&request.text).filter(|url| Output::job_directory(url, &request.id).is_ok());
    let Some(url) = url else { return Ok(None) };
    Output::discard(storage, &url, &request.id).await?;
    let summary = Output::published(storage, &url, OutputKind::Directory, &request.id).await?;
    Ok(summary.as_deref().and_then(rows_in))
}
