//! What a successful task tells the leader. It is the only row of the task's result.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::{ArrayRef, AsArray, BinaryArray};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::arrow::record_batch::RecordBatch;
use datafusion::error::Result;
use prost::Message;

use crate::wire::{Counter, MapOutput};

/// The columns of a task's result: an encoded [`Report`].
pub(super) static SCHEMA: LazyLock<SchemaRef> =
    LazyLock::new(|| Arc::new(Schema::new(vec![Field::new("report", DataType::Binary, false)])));

/// What a successful attempt of a task has done. Each kind of task fills in one field.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Report {
    #[prost(message, repeated, tag = "1")]
    pub(super) samples: Vec<Sample>,
    #[prost(message, optional, tag = "2")]
    pub(super) mapped: Option<Mapped>,
    #[prost(message, optional, tag = "3")]
    pub(super) part: Option<Part>,
}

/// The beginning of a sort key, and the number of records that it stands for.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Sample {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(double, tag = "2")]
    pub(super) records: f64,
}

/// The output of a map task, and the node that has it.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Mapped {
    #[prost(uint64, tag = "1")]
    pub(super) store: u64,
    #[prost(message, required, tag = "2")]
    pub(super) output: MapOutput,
}

/// A part that an attempt has written completely. `docs/format/jobs.md` describes its encoding.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Part {
    #[prost(uint32, tag = "1")]
    pub(super) number: u32,
    /// The fingerprint of its task.
    #[prost(fixed64, tag = "2")]
    pub(super) fingerprint: u64,
    /// The digest of the map outputs that it was reduced from; 0 in a job without reducers.
    #[prost(fixed64, tag = "3")]
    pub(super) input_digest: u64,
    /// Where it is staged.
    #[prost(string, tag = "4")]
    pub(super) url: String,
    #[prost(uint64, tag = "5")]
    pub(super) records: u64,
    #[prost(uint64, tag = "6")]
    pub(super) bytes: u64,
    /// Those of part 0 include the counters of all map outputs.
    #[prost(message, repeated, tag = "7")]
    pub(super) counters: Vec<Counter>,
}

impl Report {
    pub(super) fn to_batch(&self) -> Result<RecordBatch> {
        let column: ArrayRef = Arc::new(BinaryArray::from_iter_values([self.encode_to_vec()]));
        Ok(RecordBatch::try_new(SCHEMA.clone(), vec![column])?)
    }

    /// Returns `None` unless the batch begins with a report.
    pub(super) fn of_batch(batch: &RecordBatch) -> Option<Self> {
        let column = batch.columns().first()?.as_binary_opt::<i32>()?;
        Self::decode(column.iter().next()??).ok()
    }
}
