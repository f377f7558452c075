//! Encodes the commands of partitions. `docs/format/streams.md` has the byte tables.

use super::{Append, PartitionCommand};
use crate::codec::{read_all, write_all};
use synod_codec::{DecodeError, Reader, Writer};
use synod_partitions::{Batch, PartitionId, TopicId};

/// Which command: the byte after the service's tag.
mod tag {
    pub(super) const APPEND: u8 = 1;
    pub(super) const TRIM: u8 = 2;
    pub(super) const DROP_TOPIC: u8 = 3;
    pub(super) const FORGET_PRODUCERS: u8 = 4;
    pub(super) const AGE_MARKS: u8 = 5;
    pub(super) const RESUME: u8 = 6;
    pub(super) const REWIND_ARRIVALS: u8 = 7;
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
        other => return Err(DecodeError::UnknownTag("command of partitions", other.into())),
    })
}

fn write_append(out: &mut Writer, Append { time_ms, batches }: &Append) {
    write_all(out.signed(*time_ms), batches, |out, (partition, batch)| {
        write_partition(out, *partition).bytes(batch.bytes());
    });
}

fn read_append(input: &mut Reader) -> Result<Append, DecodeError> {
    Ok(Append { time_ms: input.signed()?, batches: read_all(input, "batches", read_batch)? })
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

fn read_batch(input: &mut Reader) -> Result<(PartitionId, Batch), DecodeError> {
    let partition = read_partition(input)?;
    let batch = Batch::stored(input.bytes()?);
    Ok((partition, batch.map_err(|_| DecodeError::Invalid("the header of a batch is invalid"))?))
}
