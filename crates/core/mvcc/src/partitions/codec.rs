//! Encodes the commands of partitions. `docs/format/streams.md` has the byte tables.

use super::{Append, Compaction, DatedBatch, Marker, PartitionCommand};
use crate::Messages;
use crate::codec::{read_all, write_all};
use synod_codec::{DecodeError, Reader, Writer};
use synod_partitions::{Batch, PartitionId, Serial, TopicId};

/// Which command: the byte after the service's tag.
mod tag {
    pub(super) const APPEND: u8 = 1;
    pub(super) const TRIM: u8 = 2;
    pub(super) const DROP_TOPIC: u8 = 3;
    pub(super) const FORGET_PRODUCERS: u8 = 4;
    pub(super) const AGE_MARKS: u8 = 5;
    pub(super) const RESUME: u8 = 6;
    pub(super) const REWIND_ARRIVALS: u8 = 7;
    pub(super) const END_TRANSACTIONS: u8 = 8;
    pub(super) const COMPACT: u8 = 9;
}

pub(crate) fn write_command(out: &mut Writer, command: &PartitionCommand) {
    match command {
        PartitionCommand::Append(append) => write_append(out.u8(tag::APPEND), append),
        PartitionCommand::Resume(append) => write_append(out.u8(tag::RESUME), append),
        PartitionCommand::Trim(starts) => write_all(out.u8(tag::TRIM), starts, write_number),
        PartitionCommand::RewindArrivals(times) => {
            write_all(out.u8(tag::REWIND_ARRIVALS), times, write_number)
        }
        PartitionCommand::DropTopic(topic) => _ = out.u8(tag::DROP_TOPIC).raw(&topic.0),
        PartitionCommand::ForgetProducers { idle_since_ms, producers } => {
            write_all(
                out.u8(tag::FORGET_PRODUCERS).signed(*idle_since_ms),
                producers,
                write_number,
            );
        }
        PartitionCommand::AgeMarks { now_ms, oldest_ms, topics } => {
            out.u8(tag::AGE_MARKS).signed(*now_ms).signed(*oldest_ms);
            write_all(out, topics, |out, topic| _ = out.raw(&topic.0));
        }
        PartitionCommand::EndTransactions { time_ms, markers } => {
            write_all(out.u8(tag::END_TRANSACTIONS).signed(*time_ms), markers, |out, it| {
                it.write(out)
            });
        }
        PartitionCommand::Compact(compaction) => write_compaction(out.u8(tag::COMPACT), compaction),
    }
}

pub(crate) fn read_command(input: &mut Reader) -> Result<PartitionCommand, DecodeError> {
    Ok(match input.u8()? {
        tag::APPEND => PartitionCommand::Append(read_append(input)?),
        tag::RESUME => PartitionCommand::Resume(read_append(input)?),
        tag::TRIM => PartitionCommand::Trim(read_all(input, "starts", read_number)?),
        tag::REWIND_ARRIVALS => {
            PartitionCommand::RewindArrivals(read_all(input, "times", read_number)?)
        }
        tag::DROP_TOPIC => PartitionCommand::DropTopic(read_topic(input)?),
        tag::FORGET_PRODUCERS => PartitionCommand::ForgetProducers {
            idle_since_ms: input.signed()?,
            producers: read_all(input, "producers", read_number)?,
        },
        tag::AGE_MARKS => PartitionCommand::AgeMarks {
            now_ms: input.signed()?,
            oldest_ms: input.signed()?,
            topics: read_all(input, "topics", read_topic)?,
        },
        tag::END_TRANSACTIONS => PartitionCommand::EndTransactions {
            time_ms: input.signed()?,
            markers: read_all(input, "markers", Marker::read)?,
        },
        tag::COMPACT => PartitionCommand::Compact(Box::new(read_compaction(input)?)),
        other => return Err(DecodeError::UnknownTag("command of partitions", other.into())),
    })
}

/// Without a transactional batch, it has the form of cluster version 3.
fn write_append(out: &mut Writer, Append { time_ms, batches, transactions }: &Append) {
    write_all(out.signed(*time_ms), batches, |out, (partition, batch)| {
        write_partition(out, *partition).bytes(batch.bytes());
    });
    if batches.iter().any(|(_, batch)| batch.is_transactional()) {
        write_all(out, transactions, |out, number| _ = out.varint(*number));
    }
}

fn read_append(input: &mut Reader) -> Result<Append, DecodeError> {
    let time_ms = input.signed()?;
    let batches =
        read_all(input, "batches", |input| Ok((read_partition(input)?, read_batch(input)?)))?;
    let mut append = Append::new(time_ms, batches);
    if append.batches.iter().any(|(_, batch)| batch.is_transactional()) {
        append.transactions = read_all(input, "transactions", Reader::varint)?;
    }
    Ok(append)
}

impl Messages {
    pub(crate) fn write<'a>(&self, out: &'a mut Writer) -> &'a mut Writer {
        write_partition(out, self.partition).signed(self.time_ms).bytes(self.batch.bytes())
    }

    pub(crate) fn read(input: &mut Reader) -> Result<Self, DecodeError> {
        let (partition, time_ms, batch) =
            (read_partition(input)?, input.signed()?, read_batch(input)?);
        if batch.sequence().is_some() || batch.is_marker() {
            return Err(DecodeError::Invalid("the batch of a commit has a producer"));
        }
        Ok(Self { partition, time_ms, batch })
    }
}

impl Marker {
    /// Writes it as in a command.
    pub fn write(&self, out: &mut Writer) {
        write_serial(out.signed(self.producer), self.serial).bool(self.commits);
        write_all(out, &self.partitions, |out, partition| _ = write_partition(out, *partition));
    }

    /// Reads what [`Marker::write`] has written.
    ///
    /// # Errors
    /// The bytes are no marker.
    pub fn read(input: &mut Reader) -> Result<Self, DecodeError> {
        let (producer, serial) = (input.signed()?, read_serial(input)?);
        if producer < 0 || serial.epoch < 0 {
            return Err(DecodeError::Invalid("a marker has no producer"));
        }
        let commits = input.bool()?;
        Ok(Self {
            producer,
            serial,
            commits,
            partitions: read_all(input, "partitions", read_partition)?,
        })
    }
}

pub(super) fn write_serial(out: &mut Writer, serial: Serial) -> &mut Writer {
    out.u16(serial.epoch.cast_unsigned()).varint(serial.number)
}

pub(super) fn read_serial(input: &mut Reader) -> Result<Serial, DecodeError> {
    Ok(Serial { epoch: input.u16()?.cast_signed(), number: input.varint()? })
}

/// Writes an offset or a time, which is not negative.
pub(super) fn write_optional(out: &mut Writer, number: Option<i64>) -> &mut Writer {
    out.signed(number.unwrap_or(-1))
}

pub(super) fn read_optional(input: &mut Reader) -> Result<Option<i64>, DecodeError> {
    match input.signed()? {
        -1 => Ok(None),
        number @ 0.. => Ok(Some(number)),
        _ => Err(DecodeError::Invalid("a negative offset or time")),
    }
}

fn write_compaction(out: &mut Writer, it: &Compaction) {
    write_partition(out, it.partition).varint(it.version);
    write_optional(out.signed(it.offsets.start).signed(it.offsets.end), it.tombstones_since_ms);
    write_all(out, &it.batches, |out, it| {
        out.signed(it.first_offset).signed(it.arrival_ms).signed(it.max_timestamp_ms);
        write_optional(out, it.tombstones_since_ms).bytes(it.batch.bytes());
    });
}

fn read_compaction(input: &mut Reader) -> Result<Compaction, DecodeError> {
    let read_dated = |input: &mut Reader| {
        Ok(DatedBatch {
            first_offset: input.signed()?,
            arrival_ms: input.signed()?,
            max_timestamp_ms: input.signed()?,
            tombstones_since_ms: read_optional(input)?,
            batch: read_batch(input)?,
        })
    };
    Ok(Compaction {
        partition: read_partition(input)?,
        version: input.varint()?,
        offsets: input.signed()?..input.signed()?,
        tombstones_since_ms: read_optional(input)?,
        batches: read_all(input, "batches", read_dated)?,
    })
}

pub(super) fn write_partition(out: &mut Writer, partition: PartitionId) -> &mut Writer {
    out.raw(&partition.topic.0).u32(partition.index)
}

pub(super) fn write_number(out: &mut Writer, (partition, number): &(PartitionId, i64)) {
    write_partition(out, *partition).signed(*number);
}

fn read_topic(input: &mut Reader) -> Result<TopicId, DecodeError> {
    Ok(TopicId(input.take(16)?.as_ref().try_into().expect("16 bytes were taken")))
}

fn read_partition(input: &mut Reader) -> Result<PartitionId, DecodeError> {
    Ok(PartitionId { topic: read_topic(input)?, index: input.u32()? })
}

pub(super) fn read_number(input: &mut Reader) -> Result<(PartitionId, i64), DecodeError> {
    Ok((read_partition(input)?, input.signed()?))
}

fn read_batch(input: &mut Reader) -> Result<Batch, DecodeError> {
    Batch::stored(input.bytes()?)
        .map_err(|_| DecodeError::Invalid("the header of a batch is invalid"))
}
