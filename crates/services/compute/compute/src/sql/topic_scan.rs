//! Reads the messages of a topic as rows, in a task.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{
    ArrayRef, BinaryArray, Int32Array, Int64Array, MapArray, RecordBatch, RecordBatchOptions,
    StringArray, StructArray, TimestampMillisecondArray,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{DataType, Field, Fields, Schema, SchemaRef, TimeUnit};
use futures::{Stream, StreamExt, stream};
use serde::{Deserialize, Serialize};
use synod_kafka_rules::limits::DECOMPRESSED_BYTES_MAX;
use synod_kafka_wire::records::{self, Record, Records};

use crate::error::Error;
use crate::limits::READ_BYTES_MAX;
use crate::time::instant_type;
use crate::topics::{TopicReader, unreadable};
use crate::wire::BatchesRequest;

/// What the tasks of a query read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct TopicScan {
    pub(super) name: String,
    pub(super) id: [u8; 16],
    pub(super) is_binary: bool,
    /// Indexes into [`schema`].
    pub(super) columns: Vec<usize>,
    /// They share the parts in turn.
    pub(super) tasks: usize,
    pub(super) parts: Vec<Part>,
}

/// What is read of one partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Part {
    pub(super) group: u64,
    pub(super) partition: u32,
    pub(super) offsets: Range<i64>,
    pub(super) stable_end: i64,
}

fn header_fields(bytes: DataType) -> Fields {
    vec![Field::new("key", DataType::Utf8, false), Field::new("value", bytes, true)].into()
}

fn entries(fields: Fields) -> Arc<Field> {
    Field::new_struct("entries", fields, false).into()
}

pub(super) fn schema(is_binary: bool) -> Schema {
    let bytes = if is_binary { DataType::Binary } else { DataType::Utf8 };
    Schema::new(vec![
        Field::new("partition", DataType::Int32, false),
        Field::new("offset", DataType::Int64, false),
        Field::new("time", instant_type(TimeUnit::Millisecond), true),
        Field::new("key", bytes.clone(), true),
        Field::new("value", bytes.clone(), true),
        Field::new("headers", DataType::Map(entries(header_fields(bytes)), false), false),
    ])
}

impl TopicScan {
    pub(super) fn schema(&self) -> SchemaRef {
        Arc::new(
            schema(self.is_binary).project(&self.columns).expect("the columns are the schema's"),
        )
    }

    pub(super) fn read(
        self: Arc<Self>,
        reader: Arc<TopicReader>,
        task: usize,
    ) -> impl Stream<Item = Result<RecordBatch, Error>> + Send {
        let parts: Vec<_> = self.parts.iter().skip(task).step_by(self.tasks).cloned().collect();
        stream::iter(parts).flat_map(move |part| {
            let cursor = Cursor {
                scan: self.clone(),
                reader: reader.clone(),
                next: part.offsets.start,
                part,
                batches: Vec::new().into_iter(),
                open: None,
            };
            stream::try_unfold(cursor, async |mut cursor| {
                let messages = cursor.messages().await?;
                Ok(if messages.is_empty() { None } else { Some((cursor.rows(&messages)?, cursor)) })
            })
        })
    }
}

/// A position in one part.
struct Cursor {
    scan: Arc<TopicScan>,
    reader: Arc<TopicReader>,
    part: Part,
    /// The offset behind `batches`.
    next: i64,
    batches: std::vec::IntoIter<Bytes>,
    /// Only one batch is decompressed at a time.
    open: Option<Records>,
}

impl Cursor {
    /// The next messages with their offsets; none at the end.
    async fn messages(&mut self) -> Result<Vec<(i64, Record)>, Error> {
        let (mut messages, mut bytes) = (Vec::new(), 0);
        while bytes < READ_BYTES_MAX {
            if let Some((base, record)) =
                self.open.as_mut().and_then(|it| Some((it.base_offset, it.next()?)))
            {
                let record = record.map_err(unreadable)?;
                let offset = base + i64::from(record.offset_delta);
                if self.part.offsets.contains(&offset) {
                    let headers =
                        record.headers.iter().flat_map(|it| it.value.iter().chain([&it.key]));
                    bytes += size_of_val(&record)
                        + headers
                            .chain(&record.key)
                            .chain(&record.value)
                            .map(|it| size_of_val(it) + it.len())
                            .sum::<usize>();
                    messages.push((offset, record));
                }
            } else if let Some(batch) = self.batches.next() {
                self.open =
                    Some(records::read(&batch, DECOMPRESSED_BYTES_MAX).map_err(unreadable)?);
            } else if self.next < self.part.offsets.end {
                self.fetch().await?;
            } else {
                break;
            }
        }
        Ok(messages)
    }

    async fn fetch(&mut self) -> Result<(), Error> {
        let Part { group, partition, stable_end: end, .. } = self.part;
        let request = &BatchesRequest {
            group,
            topic_id: Bytes::copy_from_slice(&self.scan.id),
            partition,
            offset: self.next,
            end,
        };
        let found = self
            .reader
            .ask(group, |mut host| async move { host.batches(request.clone()).await })
            .await?;
        if found.has_gap && self.next > self.part.offsets.start {
            return Err(Error::unavailable(
                "retention has deleted messages of the topic while the query read it",
            ));
        }
        (self.next, self.batches) = (found.next_offset, found.batches.into_iter());
        Ok(())
    }

    fn rows(&self, messages: &[(i64, Record)]) -> Result<RecordBatch, Error> {
        let (schema, all) = (self.scan.schema(), || messages.iter());
        let column = |field: &Arc<Field>| match field.name().as_str() {
            "partition" => Ok(Arc::new(Int32Array::from_value(
                self.part.partition.cast_signed(),
                messages.len(),
            )) as ArrayRef),
            "offset" => Ok(Arc::new(Int64Array::from_iter_values(all().map(|it| it.0))) as _),
            // Kafka's -1 stands for no time.
            "time" => Ok(Arc::new(
                TimestampMillisecondArray::from_iter(
                    all().map(|it| Some(it.1.timestamp).filter(|it| *it != -1)),
                )
                .with_timezone("UTC"),
            ) as _),
            "key" => self.bytes(all().map(|(offset, it)| (offset, &it.key))),
            "value" => self.bytes(all().map(|(offset, it)| (offset, &it.value))),
            _ => self.headers(messages),
        };
        let columns = schema.fields().iter().map(column).collect::<Result<_, _>>()?;
        RecordBatch::try_new_with_options(
            schema,
            columns,
            &RecordBatchOptions::new().with_row_count(Some(messages.len())),
        )
        .map_err(unreadable)
    }

    fn headers(&self, messages: &[(i64, Record)]) -> Result<ArrayRef, Error> {
        let all: Vec<_> = messages
            .iter()
            .flat_map(|(offset, it)| it.headers.iter().map(move |it| (offset, it)))
            .collect();
        let keys = StringArray::from_iter_values(
            all.iter().map(|(_, it)| String::from_utf8_lossy(&it.key)),
        );
        let values = self.bytes(all.iter().map(|(offset, it)| (*offset, &it.value)))?;
        let (fields, counts) = (
            header_fields(values.data_type().clone()),
            messages.iter().map(|it| it.1.headers.len()),
        );
        let pairs = StructArray::new(fields.clone(), vec![Arc::new(keys), values], None);
        Ok(Arc::new(MapArray::new(
            entries(fields),
            OffsetBuffer::from_lengths(counts),
            pairs,
            None,
            false,
        )))
    }

    fn bytes<'a>(
        &self,
        values: impl Iterator<Item = (&'a i64, &'a Option<Bytes>)>,
    ) -> Result<ArrayRef, Error> {
        if self.scan.is_binary {
            return Ok(Arc::new(BinaryArray::from_iter(values.map(|it| it.1.as_ref()))));
        }
        let (name, partition) = (&self.scan.name, self.part.partition);
        let texts = values.map(|(offset, value)| {
            value.as_deref().map(str::from_utf8).transpose().map_err(|_| {
                Error::invalid(format!("the message at offset {offset} of partition {partition} is not UTF-8: read it with topic('{name}', binary => true)"))
            })
        });
        Ok(Arc::new(texts.collect::<Result<StringArray, _>>()?))
    }
}
