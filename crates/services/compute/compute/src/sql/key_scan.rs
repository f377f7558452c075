//! Reads the keys with a prefix as rows, in a task.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{
    ArrayRef, BinaryArray, Int64Array, RecordBatch, RecordBatchOptions, StringArray,
};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::error::DataFusionError;
use futures::{Stream, stream};
use serde::{Deserialize, Serialize};
use synod_access::{Access, Failure};
use synod_consensus::GroupId;
use synod_mvcc::{KeyRange, KeyValue, Refusal, Revision};
use synod_transaction::{Page, Reason, Rejection, Scan};

use crate::error::Error;
use crate::storage::Storage;

/// What a task reads.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct KeyScan {
    pub(super) group: u64,
    pub(super) revision: i64,
    pub(super) prefix: String,
    pub(super) is_binary: bool,
    pub(super) columns: Vec<Column>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Column {
    Key,
    Value,
    CreateRevision,
    ModRevision,
    Version,
    Lease,
}

impl Column {
    pub(super) const ALL: [Self; 6] = [
        Self::Key,
        Self::Value,
        Self::CreateRevision,
        Self::ModRevision,
        Self::Version,
        Self::Lease,
    ];
}

impl KeyScan {
    pub(super) fn schema(&self) -> SchemaRef {
        let bytes = if self.is_binary { DataType::Binary } else { DataType::Utf8 };
        let field = |column: &Column| match column {
            Column::Key => Field::new("key", bytes.clone(), false),
            Column::Value => Field::new("value", bytes.clone(), false),
            Column::CreateRevision => Field::new("create_revision", DataType::Int64, false),
            Column::ModRevision => Field::new("mod_revision", DataType::Int64, false),
            Column::Version => Field::new("version", DataType::Int64, false),
            Column::Lease => Field::new("lease", DataType::Int64, false),
        };
        Arc::new(Schema::new(self.columns.iter().map(field).collect::<Vec<_>>()))
    }

    /// One batch for each page.
    pub(super) fn read(
        self,
        storage: Storage,
    ) -> impl Stream<Item = Result<RecordBatch, Error>> + Send {
        let first = Scan { range: range_of(&self.prefix), revision: Some(Revision(self.revision)) };
        stream::try_unfold((self, storage, Some(first)), async |(this, storage, scan)| {
            let Some(scan) = scan else { return Ok(None) };
            let within = storage.access().in_group(GroupId(this.group));
            let page = read_page(&storage, within, scan.clone(), Error::from).await?;
            Ok(Some((this.batch(&page.keys)?, (this, storage, scan.after(&page)))))
        })
    }

    fn batch(&self, keys: &[KeyValue]) -> Result<RecordBatch, Error> {
        let numbers = |of: fn(&KeyValue) -> i64| {
            Ok(Arc::new(Int64Array::from_iter_values(keys.iter().map(of))) as ArrayRef)
        };
        let columns = self.columns.iter().map(|column| match column {
            Column::Key => self.bytes(keys, |it| &it.key),
            Column::Value => self.bytes(keys, |it| &it.value),
            Column::CreateRevision => numbers(|it| it.create_revision.0),
            Column::ModRevision => numbers(|it| it.mod_revision.0),
            Column::Version => numbers(|it| it.version),
            Column::Lease => numbers(|it| it.lease.0),
        });
        let (columns, options) = (
            columns.collect::<Result<_, _>>()?,
            RecordBatchOptions::new().with_row_count(Some(keys.len())),
        );
        Ok(RecordBatch::try_new_with_options(self.schema(), columns, &options)
            .map_err(DataFusionError::from)?)
    }

    fn bytes(&self, keys: &[KeyValue], of: fn(&KeyValue) -> &Bytes) -> Result<ArrayRef, Error> {
        if self.is_binary {
            return Ok(Arc::new(BinaryArray::from_iter_values(keys.iter().map(of))));
        }
        let texts = keys
            .iter()
            .map(|found| str::from_utf8(of(found)).map(Some).map_err(|_| not_text(&found.key)));
        Ok(Arc::new(texts.collect::<Result<StringArray, _>>()?))
    }
}

pub(super) fn range_of(prefix: &str) -> KeyRange {
    KeyRange {
        start: Bytes::copy_from_slice(prefix.as_bytes()),
        ..KeyRange::below(prefix.as_bytes())
    }
}

/// Reads a page as the caller of `within`.
pub(super) async fn read_page(
    storage: &Storage,
    within: Access,
    scan: Scan,
    explain: impl FnOnce(Failure) -> Error,
) -> Result<Page, Error> {
    let access = storage.access().clone();
    // A scan may open a connection that the node's transactions share, which must not depend on the engine's threads.
    let read =
        storage.files()?.runtime().spawn(async move { access.scan(&within, scan).await }).await;
    let read = read.map_err(|_| Error::unavailable("this node is stopping"))?;
    read.map_err(explain)?.map_err(|reason| match reason {
        Reason::Refused(Refusal::Compacted { .. }) => {
            Error::unavailable("the key space was compacted while the query read it")
        }
        Reason::Rejected(Rejection::NoSuchGroup) => {
            Error::invalid("the key space was deleted while the query read it")
        }
        _ => Error::unavailable("the key space does not respond: see `synod status`"),
    })
}

fn not_text(key: &[u8]) -> Error {
    let shown: String = key.escape_ascii().map(char::from).take(200).collect();
    Error::invalid(format!(
        "the key \"{shown}\" or its value is not UTF-8: read it with keys(..., binary => true)"
    ))
}
