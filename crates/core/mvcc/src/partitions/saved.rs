//! The batches that a backup has, and what it must know of their records. Keys here have no prefix.

use super::codec::{read_number, write_number};
use super::layout::{
    decode_partition, is_batch, partition_record, read_partitions, split_batch, split_partition,
};
use crate::layout::{Kind, Layout, PREFIX_BYTES};
use crate::{Fatal, RecordChange};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use synod_codec::{DecodeError, Reader, Writer};
use synod_partitions::{Partition, PartitionId, TopicId};
use synod_storage::{KeyBounds, View};

/// Ranges of offsets whose appended batches a backup has: the end of each, by its partition and start.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SavedBatches(BTreeMap<(PartitionId, i64), i64>);

impl SavedBatches {
    /// What the keys of the records of partitions begin with.
    pub const PARTITIONS: &[u8] = &[Kind::Partition as u8];

    /// Adds offsets that it does not have.
    pub fn add(&mut self, id: PartitionId, offsets: Range<i64>) {
        let end = self.0.remove(&(id, offsets.end)).unwrap_or(offsets.end);
        match self.0.range_mut((id, i64::MIN)..(id, offsets.start)).next_back() {
            Some((_, before)) if *before == offsets.start => *before = end,
            _ => _ = self.0.insert((id, offsets.start), end),
        }
    }

    /// The parts of `wanted` that it does not have.
    #[must_use]
    pub fn gaps(&self, id: PartitionId, wanted: Range<i64>) -> Vec<Range<i64>> {
        let (mut gaps, mut next) = (Vec::new(), wanted.start);
        for (&(_, start), &end) in self.0.range((id, i64::MIN)..(id, wanted.end)) {
            gaps.push(next..start);
            next = next.max(end);
        }
        gaps.push(next..wanted.end);
        gaps.retain(|gap| !gap.is_empty());
        gaps
    }

    /// The partition and the offsets of the batch with this key; `None` for another record.
    #[must_use]
    pub fn offsets_in(key: &[u8]) -> Option<(PartitionId, Range<i64>)> {
        let (id, place) = split_batch(&prefixed(key)).ok().filter(|_| is_batch(key))?;
        Some((id, place.first_offset()..place.last_offset + 1))
    }

    /// The offsets whose appended batches the partition with this record needs; `None` for another record.
    #[must_use]
    pub fn needed_by(key: &[u8], value: Bytes) -> Option<(PartitionId, Range<i64>)> {
        let id =
            split_partition(&prefixed(key)).ok().filter(|_| key.starts_with(Self::PARTITIONS))?;
        decode_partition(value).ok().map(|it| (id, it.dirty_start()..it.end))
    }

    /// Whether the record with this key belongs to a topic.
    #[must_use]
    pub fn is_of_topic(key: &[u8], topic: TopicId) -> bool {
        let kinds = Kind::CleanBatch as u8..=Kind::Batch as u8;
        key.split_first()
            .is_some_and(|(kind, rest)| kinds.contains(kind) && rest.starts_with(&topic.0))
    }

    /// What a backup without the messages of some topics has of a change; `None` if nothing. Each of their partitions keeps only its
    /// end, so that no offset is used twice.
    pub(crate) fn without_messages(
        (key, value): RecordChange,
        skipped: &BTreeSet<TopicId>,
    ) -> Result<Option<RecordChange>, Fatal> {
        let is_skipped = skipped.iter().any(|topic| Self::is_of_topic(&key, *topic));
        if !is_skipped || key[0] == Kind::DroppedTopic as u8 {
            return Ok(Some((key, value)));
        }
        if !key.starts_with(Self::PARTITIONS) {
            return Ok(None);
        }
        let emptied = |record| {
            let Partition { end, appended_bytes, newest_arrival_ms, .. } =
                decode_partition(record)?;
            let empty =
                Partition { start: end, end, appended_bytes, newest_arrival_ms, ..Partition::NEW };
            Ok::<_, Fatal>(partition_record(&empty))
        };
        Ok(Some((key, value.map(emptied).transpose()?)))
    }

    /// The batches of a state that it lacks, ascending, without those of `skipped` topics.
    pub(crate) fn lacking(
        &self,
        view: &dyn View,
        layout: &Layout,
        skipped: &BTreeSet<TopicId>,
    ) -> Result<Vec<KeyBounds>, Fatal> {
        let mut partitions = read_partitions(view, layout)?;
        partitions.retain(|(id, _)| !skipped.contains(&id.topic));
        let gaps = partitions.into_iter().flat_map(|(id, partition)| {
            let gaps = self.gaps(id, partition.dirty_start()..partition.end);
            gaps.into_iter().map(move |gap| layout.batches(id, gap))
        });
        Ok(gaps.collect())
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        out.varint(self.0.len() as u64);
        for (start, end) in &self.0 {
            write_number(out, start);
            out.signed(*end);
        }
    }

    pub(crate) fn read(input: &mut Reader) -> Result<Self, DecodeError> {
        let ranges = (0..input.count("ranges of offsets")?)
            .map(|_| Ok((read_number(input)?, input.signed()?)));
        ranges.collect::<Result<_, _>>().map(Self)
    }
}

fn prefixed(key: &[u8]) -> Bytes {
    [&[0; PREFIX_BYTES], key].concat().into()
}
