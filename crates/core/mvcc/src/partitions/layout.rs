//! The records of partitions in the engine. `docs/format/streams.md` has the byte tables.

use super::codec::{read_optional, read_serial, write_optional, write_serial};
use crate::Fatal;
use crate::layout::{Kind, Layout, behind_prefix};
use bytes::{Buf, BufMut, Bytes};
use std::ops::{Bound, Range};
use synod_codec::{DecodeError, Reader, Writer};
use synod_partitions::{
    CleanSection, Partition, PartitionId, Place, Producer, TopicId, Transaction,
};
use synod_storage::{KeyBounds, View};

/// The kinds of records that never are garbage.
pub(crate) const KINDS: &[Kind] =
    &[Kind::Partition, Kind::Producer, Kind::DroppedTopic, Kind::OpenTransaction];

/// A transaction whose messages `read_committed` consumers skip.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AbortedTransaction {
    /// The producer's id.
    pub producer: i64,
    /// The offset of its first batch.
    pub first_offset: i64,
    /// The offset of its marker.
    pub marker_offset: i64,
}

/// What the key of a batch in the clean section says.
#[derive(Clone, Copy)]
pub(super) struct CleanKey {
    pub(super) place: Place,
    pub(super) bytes: u64,
    pub(super) tombstones_since_ms: Option<i64>,
}

/// The first byte of each record but a batch.
const RECORD_VERSION: u8 = 1;

const TOPIC_BYTES: usize = 16;
const PARTITION_BYTES: usize = TOPIC_BYTES + 4;
const PLACE_BYTES: usize = 36;

/// Whether a key without its prefix is that of a batch.
pub(crate) fn is_batch(key: &[u8]) -> bool {
    key.first() == Some(&(Kind::Batch as u8))
}

impl Layout {
    fn stem_of_partition(&self, kind: Kind, partition: PartitionId, more: usize) -> Vec<u8> {
        let mut key = self.start(kind, PARTITION_BYTES + more);
        key.put_slice(&partition.topic.0);
        key.put_u32(partition.index);
        key
    }

    pub(super) fn partition(&self, partition: PartitionId) -> Bytes {
        self.stem_of_partition(Kind::Partition, partition, 0).into()
    }

    pub(super) fn producer(&self, partition: PartitionId, producer: i64) -> Bytes {
        self.numbered(Kind::Producer, partition, producer)
    }

    /// All producers of a partition. The id -1 has the highest bytes.
    pub(super) fn producers(&self, partition: PartitionId) -> KeyBounds {
        (
            Bound::Included(self.producer(partition, 0)),
            Bound::Included(self.producer(partition, -1)),
        )
    }

    pub(super) fn dropped_topic(&self, topic: TopicId) -> Bytes {
        [&self.start(Kind::DroppedTopic, 0)[..], &topic.0].concat().into()
    }

    /// All records of a kind that belong to a topic.
    pub(super) fn of_topic(&self, kind: Kind, topic: TopicId) -> KeyBounds {
        let first = self.stem_of_partition(kind, PartitionId { topic, index: 0 }, 0);
        let mut last =
            self.stem_of_partition(kind, PartitionId { topic, index: u32::MAX }, PLACE_BYTES);
        last.put_bytes(0xff, PLACE_BYTES);
        (Bound::Included(first.into()), Bound::Included(last.into()))
    }

    /// The place is in the key, so that a search need not read batches.
    pub(super) fn batch(&self, partition: PartitionId, place: &Place) -> Bytes {
        let mut key = self.stem_of_partition(Kind::Batch, partition, PLACE_BYTES);
        put_place(&mut key, place);
        key.into()
    }

    /// The size takes the position's field.
    pub(super) fn clean_batch(&self, partition: PartitionId, clean: &CleanKey) -> Bytes {
        let mut key = self.stem_of_partition(Kind::CleanBatch, partition, PLACE_BYTES + 8);
        put_place(&mut key, &Place { position_bytes: clean.bytes, ..clean.place });
        key.put_i64(clean.tombstones_since_ms.unwrap_or(-1));
        key.into()
    }

    /// The key of a record by its offset or producer, or the start of the key of a batch.
    pub(super) fn numbered(&self, kind: Kind, partition: PartitionId, offset: i64) -> Bytes {
        let mut key = self.stem_of_partition(kind, partition, 8);
        key.put_i64(offset);
        key.into()
    }

    /// The records of a kind whose keys have an offset within `offsets`, which are not negative.
    pub(super) fn between(
        &self,
        kind: Kind,
        partition: PartitionId,
        offsets: Range<i64>,
    ) -> KeyBounds {
        let [start, end] =
            [offsets.start, offsets.end].map(|it| self.numbered(kind, partition, it));
        (Bound::Included(start), Bound::Excluded(end))
    }

    /// The appended batches whose last offsets are within `offsets`.
    pub(super) fn batches(&self, partition: PartitionId, offsets: Range<i64>) -> KeyBounds {
        self.between(Kind::Batch, partition, offsets)
    }
}

fn rest_of(key: &Bytes, length: usize) -> Result<Bytes, Fatal> {
    let rest = Some(behind_prefix(key)?).filter(|rest| rest.len() == length);
    rest.ok_or_else(|| Fatal::corrupt("a key of a partition has the wrong length"))
}

fn take_topic(rest: &mut Bytes) -> TopicId {
    TopicId(rest.get_u128().to_be_bytes())
}

fn take_partition(rest: &mut Bytes) -> PartitionId {
    PartitionId { topic: take_topic(rest), index: rest.get_u32() }
}

pub(super) fn split_dropped_topic(key: &Bytes) -> Result<TopicId, Fatal> {
    Ok(take_topic(&mut rest_of(key, TOPIC_BYTES)?))
}

pub(super) fn split_partition(key: &Bytes) -> Result<PartitionId, Fatal> {
    Ok(take_partition(&mut rest_of(key, PARTITION_BYTES)?))
}

pub(super) fn split_producer(key: &Bytes) -> Result<(PartitionId, i64), Fatal> {
    let mut rest = rest_of(key, PARTITION_BYTES + 8)?;
    Ok((take_partition(&mut rest), rest.get_i64()))
}

pub(super) fn split_batch(key: &Bytes) -> Result<(PartitionId, Place), Fatal> {
    let mut rest = rest_of(key, PARTITION_BYTES + PLACE_BYTES)?;
    let partition = take_partition(&mut rest);
    Ok((partition, take_place(&mut rest)))
}

pub(super) fn split_clean(key: &Bytes) -> Result<CleanKey, Fatal> {
    let mut rest = rest_of(key, PARTITION_BYTES + PLACE_BYTES + 8)?.slice(PARTITION_BYTES..);
    let place = take_place(&mut rest);
    Ok(CleanKey {
        place: Place { position_bytes: 0, ..place },
        bytes: place.position_bytes,
        tombstones_since_ms: Some(rest.get_i64()).filter(|it| *it >= 0),
    })
}

/// The offset in the key of an open or aborted transaction.
pub(super) fn split_offset(key: &Bytes) -> Result<i64, Fatal> {
    Ok(split_producer(key)?.1)
}

fn put_place(key: &mut Vec<u8>, place: &Place) {
    key.put_i64(place.last_offset);
    key.put_u32(place.offsets);
    key.put_u64(place.position_bytes);
    key.put_i64(place.arrival_ms);
    key.put_i64(place.max_timestamp_ms);
}

fn take_place(rest: &mut Bytes) -> Place {
    Place {
        last_offset: rest.get_i64(),
        offsets: rest.get_u32(),
        position_bytes: rest.get_u64(),
        arrival_ms: rest.get_i64(),
        max_timestamp_ms: rest.get_i64(),
    }
}

pub(super) fn open_record(producer: i64) -> Bytes {
    let mut out = Writer::new();
    out.u8(RECORD_VERSION).signed(producer);
    out.into_bytes()
}

pub(super) fn decode_open(record: Bytes) -> Result<i64, Fatal> {
    decode(record, "the record of an open transaction cannot be read", Reader::signed)
}

/// `stable_end` is that after the marker: no later record is of a transaction that began below it.
pub(super) fn aborted_record(producer: i64, first_offset: i64, stable_end: i64) -> Bytes {
    let mut out = Writer::new();
    out.u8(RECORD_VERSION).signed(producer).signed(first_offset).signed(stable_end);
    out.into_bytes()
}

pub(super) fn decode_aborted(
    key: &Bytes,
    record: Bytes,
) -> Result<(AbortedTransaction, i64), Fatal> {
    let marker_offset = split_offset(key)?;
    decode(record, "the record of an aborted transaction cannot be read", |input| {
        let (producer, first_offset) = (input.signed()?, input.signed()?);
        Ok((AbortedTransaction { producer, first_offset, marker_offset }, input.signed()?))
    })
}

/// The mark of a dropped topic. It gets its time later, since the command that drops a topic has none.
pub(super) fn mark_record(time_ms: Option<i64>) -> Bytes {
    let mut out = Writer::new();
    out.u8(RECORD_VERSION);
    if let Some(time_ms) = time_ms {
        out.signed(time_ms);
    }
    out.into_bytes()
}

pub(super) fn decode_mark(record: Bytes) -> Result<Option<i64>, Fatal> {
    let has_time = record.len() > 1;
    decode(record, "the mark of a dropped topic cannot be read", |input| {
        has_time.then(|| input.signed()).transpose()
    })
}

pub(super) fn partition_record(partition: &Partition) -> Bytes {
    let mut out = Writer::with_capacity(64);
    out.u8(RECORD_VERSION).signed(partition.start).signed(partition.end);
    out.varint(partition.bytes).varint(partition.appended_bytes);
    out.signed(partition.oldest_arrival_ms).signed(partition.newest_arrival_ms);
    out.signed(partition.max_timestamp_ms);
    // Otherwise it keeps the form of cluster version 3.
    if partition.first_open.is_some() || partition.clean != Partition::NEW.clean {
        let CleanSection { end, bytes, version, tombstones_since_ms } = partition.clean;
        write_optional(&mut out, partition.first_open).signed(end).varint(bytes).varint(version);
        write_optional(&mut out, tombstones_since_ms);
    }
    out.into_bytes()
}

pub(super) fn decode_partition(record: Bytes) -> Result<Partition, Fatal> {
    decode(record, "the record of a partition cannot be read", |input| {
        let mut partition = Partition {
            start: input.signed()?,
            end: input.signed()?,
            bytes: input.varint()?,
            appended_bytes: input.varint()?,
            oldest_arrival_ms: input.signed()?,
            newest_arrival_ms: input.signed()?,
            max_timestamp_ms: input.signed()?,
            ..Partition::NEW
        };
        if input.remaining() > 0 {
            partition.first_open = read_optional(input)?;
            partition.clean = CleanSection {
                end: input.signed()?,
                bytes: input.varint()?,
                version: input.varint()?,
                tombstones_since_ms: read_optional(input)?,
            };
        }
        Ok(partition)
    })
}

pub(super) fn producer_record(producer: &Producer) -> Bytes {
    let mut out = Writer::with_capacity(96);
    out.u8(RECORD_VERSION).u16(producer.epoch.cast_unsigned()).signed(producer.arrival_ms);
    out.varint(producer.recent.len() as u64);
    for (first, records, offset) in &producer.recent {
        out.u32(first.cast_unsigned()).u32(*records).signed(*offset);
    }
    if let Some(Transaction { serial, open_at }) = producer.transaction {
        write_optional(write_serial(&mut out, serial), open_at);
    }
    out.into_bytes()
}

pub(super) fn decode_producer(record: Bytes) -> Result<Producer, Fatal> {
    decode(record, "the record of a producer cannot be read", |input| {
        let (epoch, arrival_ms) = (input.u16()?.cast_signed(), input.signed()?);
        let recent = crate::codec::read_all(input, "batches", |input| {
            Ok((input.u32()?.cast_signed(), input.u32()?, input.signed()?))
        })?;
        let mut transaction = None;
        if input.remaining() > 0 {
            transaction =
                Some(Transaction { serial: read_serial(input)?, open_at: read_optional(input)? });
        }
        Ok(Producer { epoch, arrival_ms, recent, transaction })
    })
}

fn decode<T>(
    record: Bytes,
    problem: &'static str,
    fields: impl FnOnce(&mut Reader) -> Result<T, DecodeError>,
) -> Result<T, Fatal> {
    let mut input = Reader::new(record);
    let value = (input.u8() == Ok(RECORD_VERSION)).then(|| fields(&mut input).ok()).flatten();
    value.filter(|_| input.finish().is_ok()).ok_or_else(|| Fatal::corrupt(problem))
}

/// The record of a partition; `None` if it never had a batch, or was dropped.
pub(super) fn read_partition(
    view: &dyn View,
    layout: &Layout,
    partition: PartitionId,
) -> Result<Option<Partition>, Fatal> {
    view.get(&layout.partition(partition))?.map(decode_partition).transpose()
}

/// All partitions of a generation, in order.
pub(super) fn read_partitions(
    view: &dyn View,
    layout: &Layout,
) -> Result<Vec<(PartitionId, Partition)>, Fatal> {
    let read = |found: Result<(Bytes, Bytes), _>| {
        let (key, record) = found?;
        Ok((split_partition(&key)?, decode_partition(record)?))
    };
    view.scan(layout.all_of(Kind::Partition)).map(read).collect()
}

/// The keys of the clean batches whose last offsets are within `offsets`.
pub(super) fn clean_keys<'a>(
    view: &'a dyn View,
    layout: &Layout,
    partition: PartitionId,
    offsets: Range<i64>,
) -> impl Iterator<Item = Result<CleanKey, Fatal>> + use<'a> {
    view.scan_keys(layout.between(Kind::CleanBatch, partition, offsets))
        .map(|key| split_clean(&key?))
}

/// The first batch of a partition that ends at or after `offset`, which is not below the start. Does not read the batch.
pub(super) fn place_from(
    view: &dyn View,
    layout: &Layout,
    (id, partition): (PartitionId, &Partition),
    offset: i64,
) -> Result<Option<Place>, Fatal> {
    if offset < partition.clean.end
        && let Some(key) = clean_keys(view, layout, id, offset..partition.clean.end).next()
    {
        return Ok(Some(key?.place));
    }
    first_place(view, layout, id, offset.max(partition.clean.end)..partition.end)
}

/// The first appended batch whose last offset is within `offsets`. Does not read the batch.
pub(super) fn first_place(
    view: &dyn View,
    layout: &Layout,
    partition: PartitionId,
    offsets: Range<i64>,
) -> Result<Option<Place>, Fatal> {
    let key = view.scan_keys(layout.batches(partition, offsets)).next().transpose()?;
    key.map(|key| Ok(split_batch(&key)?.1)).transpose()
}

pub(super) fn missing_batch() -> Fatal {
    Fatal::corrupt("a batch of a partition is missing")
}
