//! Reads partitions, their batches and their producers.

use super::layout::{
    decode_mark, decode_producer, first_place, missing_batch, read_partition, read_partitions,
    split_batch, split_dropped_topic, split_producer,
};
use crate::layout::Kind;
use crate::{Fatal, Reader};
use bytes::Bytes;
use synod_consensus::LogIndex;
use synod_partitions::{Batch, Partition, PartitionId, Place, TopicId};

/// A batch in its partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredBatch {
    /// The offset of its first record.
    pub first_offset: i64,
    /// The batch, as its producer has sent it.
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

    /// The batches from the one with `offset` on, as many as fit into `bytes_max`, but at least one. None if the offset
    /// is outside of the partition.
    pub fn batches(
        &self,
        id: PartitionId,
        offset: i64,
        bytes_max: usize,
    ) -> Result<Vec<StoredBatch>, Fatal> {
        let partition = self.partition(id)?;
        if !(partition.start..partition.end).contains(&offset) {
            return Ok(Vec::new());
        }
        let (mut batches, mut bytes, mut next) = (Vec::new(), 0, offset);
        // The keys tell the sizes, so that no batch is read in vain.
        let end = self.end_within(id, &partition, offset, bytes_max as u64)?;
        for found in self.view().scan(self.layout().batches(id, offset..end)) {
            let (key, value) = found?;
            let place = split_batch(&key)?.1;
            if place.first_offset() > next {
                return Err(missing_batch());
            }
            (bytes, next) = (bytes + value.len(), place.last_offset + 1);
            batches.push(StoredBatch { first_offset: place.first_offset(), batch: stored(value)? });
        }
        debug_assert!(bytes <= bytes_max || batches.len() == 1, "the keys tell the sizes");
        if next == end { Ok(batches) } else { Err(missing_batch()) }
    }

    /// The offset behind the last batch that [`Reader::batches`] returns.
    fn end_within(
        &self,
        id: PartitionId,
        partition: &Partition,
        offset: i64,
        bytes_max: u64,
    ) -> Result<i64, Fatal> {
        let mut keys = self.view().scan_keys(self.layout().batches(id, offset..partition.end));
        let first = split_batch(&keys.next().ok_or_else(missing_batch)??)?.1;
        let limit = first.position_bytes.saturating_add(bytes_max);
        if partition.appended_bytes <= limit {
            return Ok(partition.end);
        }
        let mut end = first.last_offset + 1;
        for key in keys {
            let place = split_batch(&key?)?.1;
            if place.position_bytes > limit {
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
        let Partition { start: mut low, end, .. } = self.partition(id)?;
        let (mut high, mut found) = (end, None);
        while low < high {
            let middle = low.midpoint(high);
            let place = first_place(self.view(), self.layout(), id, middle..end)?
                .ok_or_else(missing_batch)?;
            if is_reached(&place) {
                (high, found) = (place.first_offset(), Some(place));
            } else {
                low = place.last_offset + 1;
            }
        }
        Ok(found)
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
            if decode_producer(record)?.arrival_ms < idle_since_ms {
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

fn stored(bytes: Bytes) -> Result<Batch, Fatal> {
    Batch::stored(bytes).map_err(|_| Fatal::corrupt("the header of a stored batch is invalid"))
}
