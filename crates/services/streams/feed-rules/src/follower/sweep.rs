//! Deletes from a compacted topic the keys that its source has lost during a gap. A snapshot alone would leave them there for ever.
//!
//! Before the snapshot of a new start, each lane reads the keys in its partitions, and looks them up at the snapshot's revision. A key with
//! several messages may get several tombstones.

use super::{Follower, Interruption, Step};
use crate::items::ItemChange;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_items::Item;
use synod_kafka_wire::records::{self, BatchBuilder};
use synod_mvcc::{KeyRange, Range, Reader};
use synod_partitions::PartitionId;
use synod_table_rules::Table;

/// The batches that are read for one step, apart from a single larger one.
const READ_BYTES: usize = 256 << 10;

/// What the deletions of one step take at most, apart from a single larger one.
const WRITTEN_BYTES: usize = super::STEP_BYTES;

/// The two messages about a deleted object take about this, and five times its key.
const DELETION_BYTES: usize = 1000;

/// The keys of consecutive messages of a partition, without those whose last message among them is a tombstone.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TopicKeys {
    /// The keys.
    pub keys: BTreeSet<Bytes>,
    /// The offset of the next message; `None` at the end of the partition.
    pub next: Option<i64>,
}

impl TopicKeys {
    /// Reads them from the state of a data group.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn read(
        data: &Reader,
        id: PartitionId,
        from: i64,
    ) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        let partition = data.partition(id)?;
        let mut found = Self::default();
        let mut bytes = 0;
        for stored in
            data.dated_batches(id, from.max(partition.start)..partition.end, READ_BYTES)?
        {
            found.next = Some(stored.end()).filter(|next| *next < partition.end);
            if stored.batch.is_marker() {
                continue;
            }
            for record in records::read(stored.batch.bytes(), usize::MAX)? {
                let record = record?;
                let offset = stored.first_offset + i64::from(record.offset_delta);
                let Some(key) = record.key.filter(|_| offset >= from) else { continue };
                if bytes >= WRITTEN_BYTES {
                    return Ok(Self { next: Some(offset), ..found });
                }
                if record.value.is_none() {
                    found.keys.remove(&key);
                } else if found.keys.insert(key.clone()) {
                    bytes += DELETION_BYTES + 5 * key.len();
                }
            }
        }
        Ok(found)
    }
}

impl Follower {
    /// The partition and the offset of the keys that [`Follower::sweep`] needs next; `None` if no sweep is due.
    #[must_use]
    pub fn unswept(&self) -> Option<(PartitionId, i64)> {
        let (first, offset) = self.position.sweep.filter(|_| self.topic.settings.compacts())?;
        let mut partitions = (0..).zip(&self.topic.partitions);
        let (index, _) =
            partitions.find(|(index, group)| *index >= first && **group == self.lane.target)?;
        Some((PartitionId { topic: self.topic.id, index }, offset))
    }

    /// Returns the entry that deletes those of these keys that the source lacks.
    ///
    /// # Errors
    /// See [`Interruption`]. The follower must be dropped.
    pub fn sweep(
        &mut self,
        source: &Reader,
        found: TopicKeys,
        now_ms: i64,
    ) -> Result<Step, Interruption> {
        let (partition, _) = self.unswept().expect("the caller has asked for the partition");
        let revision = self.position.revision();
        let table = self.history(source).map(|history| history.table_at(revision)).transpose()?;
        let reporter = self.reporter(source, now_ms);
        let mut builders = BTreeMap::<_, BatchBuilder>::new();
        for key in found.keys {
            let item = match &table {
                None if self.lacks(source, reporter.stored_key(&key))? => None,
                Some(Some(table)) => {
                    let item = serde_json::from_slice(&key).map_err(Interruption::retry)?;
                    if !self.lacks_item(source, table, &item)? {
                        continue;
                    }
                    Some(ItemChange::of_absent(table, item))
                }
                _ => continue,
            };
            let builder = builders.entry(partition).or_default();
            reporter.report_absent(key, revision, item, |record| builder.push(record))?;
        }
        self.position.sweep = Some(match found.next {
            Some(offset) => (partition.index, offset),
            None => (partition.index + 1, 0),
        });
        self.saving(Step::of(builders, now_ms)?, source)
    }

    fn lacks(&self, source: &Reader, key: Bytes) -> Result<bool, Interruption> {
        let range =
            Range { revision: Some(self.position.revision()), ..Range::of(KeyRange::single(key)) };
        Ok(source.range_stale(&range)?.keys.is_empty())
    }

    /// Whether the item would be in this lane's group, and is not.
    fn lacks_item(
        &self,
        source: &Reader,
        table: &Table,
        item: &Item,
    ) -> Result<bool, Interruption> {
        // An earlier table of this name may have had other keys.
        let Ok(key) = table.find(item) else { return Ok(true) };
        let is_owned = self.history(source).is_some_and(|history| history.owns(table, &key));
        Ok(is_owned && self.lacks(source, key)?)
    }
}
