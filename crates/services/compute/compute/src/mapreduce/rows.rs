//! The rows that tasks exchange. Each batch has one row, so the engine never joins or divides them.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use datafusion::arrow::array::{ArrayRef, AsArray, LargeBinaryArray, UInt8Array, UInt64Array};
use datafusion::arrow::buffer::{Buffer, OffsetBuffer};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt8Type, UInt64Type};
use datafusion::arrow::record_batch::RecordBatch;
use datafusion::common::internal_datafusion_err;
use datafusion::error::Result;
use prost::Message;

use super::split::Split;
use crate::wire::Counter;

/// The columns of all rows: the salt of the part that a row is for, its kind, and its content.
pub(super) static ROWS: LazyLock<SchemaRef> = LazyLock::new(|| {
    Arc::new(Schema::new(vec![
        Field::new("salt", DataType::UInt64, false),
        Field::new("kind", DataType::UInt8, false),
        Field::new("content", DataType::LargeBinary, false),
    ]))
});

const SPLIT: u8 = 0;
const BLOCK: u8 = 1;
const REPORT: u8 = 2;

/// The content of a row.
#[derive(Debug)]
pub(super) enum Row {
    /// The input of a map task.
    Split(Split),
    /// Whole, sorted lines. The first map task also sends an empty block to each part, so that
    /// every reduce task learns its part.
    Block(Bytes),
    /// The last row of a task. Those of map tasks go to part 0, which adds them to its own.
    Report(Report),
}

/// What a successful attempt has done.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Report {
    /// The number of its split or part.
    #[prost(uint32, tag = "1")]
    pub(super) task: u32,
    #[prost(message, repeated, tag = "2")]
    pub(super) counters: Vec<Counter>,
    #[prost(message, optional, tag = "3")]
    pub(super) written: Option<Written>,
    #[prost(message, repeated, tag = "4")]
    pub(super) samples: Vec<Sample>,
}

/// A part that an attempt has written completely.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Written {
    /// Where it is staged.
    #[prost(string, tag = "1")]
    pub(super) url: String,
    #[prost(uint64, tag = "2")]
    pub(super) records: u64,
    #[prost(uint64, tag = "3")]
    pub(super) bytes: u64,
}

/// The beginning of a sort key, and the number of records that it stands for.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Sample {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(double, tag = "2")]
    pub(super) records: f64,
}

impl Row {
    pub(super) fn encode(self, salt: u64) -> Result<RecordBatch> {
        let (kind, content) = match self {
            Self::Split(split) => {
                (SPLIT, serde_json::to_vec(&split).expect("it has only text and numbers").into())
            }
            Self::Block(lines) => (BLOCK, lines),
            Self::Report(report) => (REPORT, report.encode_to_vec().into()),
        };
        let offsets = OffsetBuffer::from_lengths([content.len()]);
        let columns: Vec<ArrayRef> = vec![
            Arc::new(UInt64Array::from(vec![salt])),
            Arc::new(UInt8Array::from(vec![kind])),
            Arc::new(LargeBinaryArray::try_new(offsets, Buffer::from(content), None)?),
        ];
        Ok(RecordBatch::try_new(ROWS.clone(), columns)?)
    }

    /// Returns the rows of a batch, each with its salt.
    pub(super) fn decode(batch: &RecordBatch) -> Result<Vec<(u64, Self)>> {
        if batch.schema().fields() != ROWS.fields() {
            return Err(internal_datafusion_err!("MapReduce has no rows of {}", batch.schema()));
        }
        let salts = batch.column(0).as_primitive::<UInt64Type>();
        let kinds = batch.column(1).as_primitive::<UInt8Type>();
        let contents = batch.column(2).as_binary::<i64>();
        let decode = |row| {
            let content = Bytes::from_owner(Content(contents.clone(), row));
            let decoded = Self::of(kinds.value(row), content);
            let decoded = decoded.ok_or_else(|| internal_datafusion_err!("a row is damaged"))?;
            Ok((salts.value(row), decoded))
        };
        (0..batch.num_rows()).map(decode).collect()
    }

    fn of(kind: u8, content: Bytes) -> Option<Self> {
        match kind {
            SPLIT => serde_json::from_slice(&content).ok().map(Self::Split),
            BLOCK => matches!(content.last(), None | Some(b'\n')).then_some(Self::Block(content)),
            REPORT => Report::decode(content).ok().map(Self::Report),
            _ => None,
        }
    }
}

/// A value of an array, without a copy.
struct Content(LargeBinaryArray, usize);

impl AsRef<[u8]> for Content {
    fn as_ref(&self) -> &[u8] {
        self.0.value(self.1)
    }
}
