//! Drops the bytes that a batch holds but does not use.
//!
//! A view array shares the buffers of the arrays that it was selected from, and Arrow's IPC format stores each buffer whole. Twenty
//! rows that a sort has picked would be written and sent with the texts of a hundred thousand.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, GenericByteViewArray, RecordBatch, RecordBatchOptions,
};
use datafusion::arrow::datatypes::ByteViewType;
use datafusion::error::Result;

pub(super) fn compacted(batch: RecordBatch) -> Result<RecordBatch> {
    let (schema, mut columns, rows) = batch.into_parts();
    for column in &mut columns {
        let text = column.as_string_view_opt().and_then(if_sparse);
        if let Some(smaller) = text.or_else(|| if_sparse(column.as_binary_view_opt()?)) {
            *column = smaller;
        }
    }
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    Ok(RecordBatch::try_new_with_options(schema, columns, &options)?)
}

fn if_sparse<T: ByteViewType>(views: &GenericByteViewArray<T>) -> Option<ArrayRef> {
    let held: usize = views.data_buffers().iter().map(|it| it.len()).sum();
    (held > 2 * views.total_buffer_bytes_used()).then(|| Arc::new(views.gc()) as _)
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::StringViewArray;

    use super::*;

    #[test]
    fn a_slice_keeps_only_its_own_texts() {
        let texts = StringViewArray::from_iter_values((0..1000).map(|it| format!("{it:100}")));
        let batch = RecordBatch::try_from_iter([("t", Arc::new(texts) as _)]).unwrap().slice(7, 2);
        let smaller = compacted(batch.clone()).unwrap();
        assert_eq!(smaller, batch);
        assert!(smaller.get_array_memory_size() < 1000);
    }
}
