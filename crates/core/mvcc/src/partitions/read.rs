//! Reads partitions, their batches, producers and transactions.

use super::layout::{
    AbortedTransaction, clean_keys, decode_aborted, decode_mark, decode_open, decode_producer,
    missing_batch, place_from, read_partition, read_partitions, split_batch, split_clean,
    split_dropped_topic, split_producer,
};
use crate::layout::Kind;
use crate::{DatedBatch, Fatal, Reader};
use bytes::Bytes;
use std::ops::Range;
use synod_consensus::LogIndex;
use synod_partitions::{Batch, Partition, PartitionId, Place, Producer, Serial, TopicId};

/// A batch in its partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredBatch {
    /// The offset of its first record.
    pub first_offset: i64,
    /// The batch.
    pub batch: Batch,
}

/// Partitions are no keys, so [`Reader::showing`] does not hide them: the caller checks the rights to their topics.
impl Reader {
    /// A partition; an empty one if it never had a batch here, or was dropped.
    pub fn partition(&self, id: PartitionId) -> Result<Partition, Fatal> {
        Ok(read_partition(self.view(), self.layout(), id)?.unwrap_or(Partition::NEW))
    }

    /// All partitions that ever had a batch and were not dropped, in order.
    pub fn partitions(&self) -> Result<Vec<(PartitionId, Partition)>, Fatal> {
        read_partitions(self.view(), self.layout())
    }

    /// The partitions that the entries behind `after` have changed, some more than once; `None` if that is no longer known.
    #[must_use]
    pub fn partitions_changed_after(&self, after: LogIndex) -> Option<Vec<PartitionId>> {
        self.recent_partitions().between(after, self.applied())
    }

    /// The batches of [`Reader::dated_batches`] from `offset` on.
    pub fn batches(
        &self,
        id: PartitionId,
        offset: i64,
        bytes_max: usize,
    ) -> Result<Vec<StoredBatch>, Fatal> {
        let dated = self.dated_batches(id, offset..i64::MAX, bytes_max)?.into_iter();
        Ok(dated.map(|it| StoredBatch { first_offset: it.first_offset, batch: it.batch }).collect())
    }

    /// The first batches whose last offsets are within `offsets`: as many as fit into `bytes_max`, but at least one. They are all
    /// from the clean section, or none is. There are none if `offsets` begin outside of the partition. They must not end within
    /// an appended batch.
    pub fn dated_batches(
        &self,
        id: PartitionId,
        offsets: Range<i64>,
        bytes_max: usize,
    ) -> Result<Vec<DatedBatch>, Fatal> {
        let partition = self.partition(id)?;
        if !(partition.start..partition.end).contains(&offsets.start) {
            return Ok(Vec::new());
        }
        let clean = offsets.start..offsets.end.min(partition.clean.end);
        if !clean.is_empty() {
            let batches = self.clean_batches(id, clean, bytes_max as u64)?;
            if !batches.is_empty() {
                return Ok(batches);
            }
        }
        let dirty = offsets.start.max(partition.clean.end)..offsets.end.min(partition.end);
        if dirty.is_empty() {
            return Ok(Vec::new());
        }
        // The keys tell the sizes, so that no batch is read in vain.
        let end = self.end_within((id, &partition), dirty.clone(), bytes_max as u64)?;
        let (mut batches, mut next) = (Vec::new(), dirty.start);
        for found in self.view().scan(self.layout().batches(id, next..end.min(dirty.end))) {
            let (key, value) = found?;
            let place = split_batch(&key)?.1;
            if place.first_offset() > next {
                return Err(missing_batch());
            }
            next = place.last_offset + 1;
            batches.push(dated(&place, None, value)?);
        }
        if next == end.min(dirty.end) { Ok(batches) } else { Err(missing_batch()) }
    }

    fn clean_batches(
        &self,
        id: PartitionId,
        offsets: Range<i64>,
        bytes_max: u64,
    ) -> Result<Vec<DatedBatch>, Fatal> {
        let (mut end, mut bytes) = (offsets.start, 0);
        for key in clean_keys(self.view(), self.layout(), id, offsets.clone()) {
            let key = key?;
            bytes += key.bytes;
            if bytes > bytes_max && end > offsets.start {
                break;
            }
            end = key.place.last_offset + 1;
        }
        let read = |found: Result<(Bytes, Bytes), _>| {
            let (key, value) = found?;
            let key = split_clean(&key)?;
            dated(&key.place, key.tombstones_since_ms, value)
        };
        self.view()
            .scan(self.layout().between(Kind::CleanBatch, id, offsets.start..end))
            .map(read)
            .collect()
    }

    /// The offset behind the last appended batch that fits, or one behind `offsets`.
    fn end_within(
        &self,
        (id, partition): (PartitionId, &Partition),
        offsets: Range<i64>,
        bytes_max: u64,
    ) -> Result<i64, Fatal> {
        let mut keys =
            self.view().scan_keys(self.layout().batches(id, offsets.start..partition.end));
        let first = split_batch(&keys.next().ok_or_else(missing_batch)??)?.1;
        let limit = first.position_bytes.saturating_add(bytes_max);
        if partition.appended_bytes <= limit {
            return Ok(partition.end);
        }
        let mut end = first.last_offset + 1;
        for key in keys {
            let place = split_batch(&key?)?.1;
            if place.position_bytes > limit || end >= offsets.end {
                break;
            }
            end = place.first_offset();
        }
        Ok(end)
    }

    /// The first batch of a partition for which `is_reached` holds. It must hold for all later ones, too.
    pub fn search_batches(
        &self,
        id: PartitionId,
        is_reached: &dyn Fn(&Place) -> bool,
    ) -> Result<Option<Place>, Fatal> {
        Ok(self.split_batches(id, is_reached)?.1)
    }

    /// The first batch that ends at or after `offset`, which is not below the start. Does not read the batch.
    pub fn place_from(&self, id: PartitionId, offset: i64) -> Result<Option<Place>, Fatal> {
        place_from(self.view(), self.layout(), (id, &self.partition(id)?), offset)
    }

    /// The batch before that of [`Reader::search_batches`], and that one.
    pub fn split_batches(
        &self,
        id: PartitionId,
        is_reached: &dyn Fn(&Place) -> bool,
    ) -> Result<(Option<Place>, Option<Place>), Fatal> {
        let partition = self.partition(id)?;
        let (mut low, mut high) = (partition.start, partition.end);
        let (mut before, mut found) = (None, None);
        while low < high {
            let middle = low.midpoint(high);
            let place = place_from(self.view(), self.layout(), (id, &partition), middle)?;
            let place = place.ok_or_else(missing_batch)?;
            if is_reached(&place) {
                (high, found) = (place.first_offset().min(middle), Some(place));
            } else {
                (low, before) = (place.last_offset + 1, Some(place));
            }
        }
        Ok((before, found))
    }

    /// The highest start that removes at most `bytes` of a partition's clean section. Reads the keys below it.
    pub fn start_without_clean(&self, id: PartitionId, mut bytes: u64) -> Result<i64, Fatal> {
        let Partition { mut start, clean, .. } = self.partition(id)?;
        for key in clean_keys(self.view(), self.layout(), id, start..clean.end) {
            let key = key?;
            let Some(left) = bytes.checked_sub(key.bytes) else { break };
            (start, bytes) = (key.place.last_offset + 1, left);
        }
        Ok(start)
    }

    /// The aborted transactions that overlap `offsets`, which lie outside of the clean section and below the last stable offset.
    pub fn aborted_transactions(
        &self,
        id: PartitionId,
        offsets: Range<i64>,
    ) -> Result<Vec<AbortedTransaction>, Fatal> {
        let mut all = Vec::new();
        let later = self.layout().between(Kind::AbortedTransaction, id, offsets.start..i64::MAX);
        for found in self.view().scan(later) {
            let (key, record) = found?;
            let (aborted, stable_end) = decode_aborted(&key, record)?;
            all.extend((aborted.first_offset < offsets.end).then_some(aborted));
            if stable_end >= offsets.end {
                break;
            }
        }
        Ok(all)
    }

    /// The open transactions of a partition with their producers, oldest first.
    pub fn open_transactions(&self, id: PartitionId) -> Result<Vec<(i64, Serial)>, Fatal> {
        let Some(first) = self.partition(id)?.first_open else { return Ok(Vec::new()) };
        let read = |found: Result<(Bytes, Bytes), _>| {
            let producer = decode_open(found?.1)?;
            let record = self.view().get(&self.layout().producer(id, producer))?;
            let transaction =
                record.map(decode_producer).transpose()?.and_then(|it| it.transaction);
            let unknown = || Fatal::corrupt("an open transaction has no producer");
            Ok((producer, transaction.ok_or_else(unknown)?.serial))
        };
        self.view()
            .scan(self.layout().between(Kind::OpenTransaction, id, first..i64::MAX))
            .map(read)
            .collect()
    }

    /// What a partition knows of one producer.
    pub fn producer(&self, id: PartitionId, producer_id: i64) -> Result<Option<Producer>, Fatal> {
        let record = self.view().get(&self.layout().producer(id, producer_id))?;
        record.map(decode_producer).transpose()
    }

    /// The producers of a partition with their ids: all that have an open transaction, and up to `others_max` others.
    pub fn producers(
        &self,
        id: PartitionId,
        others_max: usize,
    ) -> Result<Vec<(i64, Producer)>, Fatal> {
        let (mut producers, mut others) = (Vec::new(), 0);
        for found in self.view().scan(self.layout().producers(id)) {
            let (key, record) = found?;
            let producer = decode_producer(record)?;
            if producer.open_at().is_none() {
                if others == others_max {
                    continue;
                }
                others += 1;
            }
            let (_, producer_id) = split_producer(&key)?;
            producers.push((producer_id, producer));
        }
        Ok(producers)
    }

    /// Up to `count_max` producers whose last batch arrived before `idle_since_ms`. Reads all producers.
    pub fn idle_producers(
        &self,
        idle_since_ms: i64,
        count_max: usize,
    ) -> Result<Vec<(PartitionId, i64)>, Fatal> {
        let mut idle = Vec::new();
        for found in self.view().scan(self.layout().all_of(Kind::Producer)) {
            let (key, record) = found?;
            if idle.len() == count_max {
                break;
            }
            if decode_producer(record)?.is_idle_since(idle_since_ms) {
                idle.push(split_producer(&key)?);
            }
        }
        Ok(idle)
    }

    /// Up to `count_max` dropped topics whose marks have no time, or one before `oldest_ms`. Reads all marks.
    pub fn marks_to_age(&self, oldest_ms: i64, count_max: usize) -> Result<Vec<TopicId>, Fatal> {
        let mut due = Vec::new();
        for found in self.view().scan(self.layout().all_of(Kind::DroppedTopic)) {
            let (key, record) = found?;
            if due.len() == count_max {
                break;
            }
            if decode_mark(record)?.is_none_or(|time_ms| time_ms < oldest_ms) {
                due.push(split_dropped_topic(&key)?);
            }
        }
        Ok(due)
    }
}

fn dated(
    place: &Place,
    tombstones_since_ms: Option<i64>,
    bytes: Bytes,
) -> Result<DatedBatch, Fatal> {
    let batch = Batch::stored(bytes)
        .map_err(|_| Fatal::corrupt("the header of a stored batch is invalid"))?;
    let Place { arrival_ms, max_timestamp_ms, .. } = *place;
    Ok(DatedBatch {
        first_offset: place.first_offset(),
        arrival_ms,
        max_timestamp_ms,
        tombstones_since_ms,
        batch,
    })
}
