//! Replaces batches of a partition by those that its leader has compacted. It reads no records, so all replicas agree.

use super::PartitionChanges;
use crate::keyspace::Draft;
use crate::partitions::garbage;
use crate::partitions::layout::{CleanKey, clean_keys, first_place, missing_batch};
use crate::{Compaction, DatedBatch, Fatal, KeySpaceFault};
use synod_partitions::{CleanSection, Partition, Place};

impl Compaction {
    /// Whether its batches ascend within its range, and that leaves no hole before it and no gap at the partition's end.
    pub(in crate::partitions) fn fits(&self, dirty_start: i64, end: i64) -> bool {
        let ascend = |next, it: &DatedBatch| (it.first_offset >= next).then(|| it.end());
        let last = self.batches.iter().try_fold(self.offsets.start, ascend);
        let ends_well =
            |last| if self.offsets.end == end { last == end } else { last <= self.offsets.end };
        (0..=dirty_start).contains(&self.offsets.start)
            && (self.offsets.start..=end).contains(&self.offsets.end)
            && end > 0
            && last.is_some_and(ends_well)
    }
}

impl PartitionChanges {
    /// Returns whether it takes effect. What was trimmed since the decision is left out.
    pub(super) fn compact(
        &mut self,
        draft: &mut Draft<'_>,
        it: &Compaction,
    ) -> Result<bool, Fatal> {
        let (id, layout) = (it.partition, draft.layout());
        let Some(before) = self.partition(draft, id)? else { return Ok(false) };
        let is_current = it.version == before.clean.version
            || draft.has_fault(KeySpaceFault::ApplyStaleCompaction);
        if !is_current || !it.fits(before.dirty_start(), before.end) {
            return Ok(false);
        }
        let mut dirty_bytes = before.bytes - before.clean.bytes;
        if it.offsets.end == before.end {
            dirty_bytes = 0;
        } else if it.offsets.end > before.dirty_start() {
            let next = first_place(draft.view(), layout, id, it.offsets.end..before.end)?;
            let next = next.ok_or_else(missing_batch)?;
            if next.first_offset() != it.offsets.end {
                return Ok(false);
            }
            dirty_bytes = before.appended_bytes - next.position_bytes;
        }
        let replaced = it.offsets.start.max(before.start)..it.offsets.end;
        let replaced =
            clean_keys(draft.view(), layout, id, replaced).collect::<Result<Vec<_>, _>>()?;
        let mut bytes = before.clean.bytes;
        for key in replaced {
            bytes -= key.bytes;
            draft.batch_mut().remove(layout.clean_batch(id, &key));
        }
        let kept_bytes = bytes + dirty_bytes;
        for new in it.batches.iter().filter(|new| new.end() > before.start) {
            let key = key_of(new);
            bytes += key.bytes;
            draft.batch_mut().put(layout.clean_batch(id, &key), new.batch.bytes().clone());
        }
        let clean = CleanSection {
            end: before.clean.end.max(it.offsets.end),
            bytes,
            version: before.clean.version + 1,
            tombstones_since_ms: it.tombstones_since_ms.filter(|_| bytes > 0),
        };
        let after = Partition { bytes: bytes + dirty_bytes, clean, ..before };
        self.partitions.insert(id, after);
        self.garbage.removed_bytes += before.bytes - kept_bytes;
        self.garbage.ranges.extend(garbage::released(layout, id, &before, &after));
        Ok(true)
    }
}

fn key_of(it: &DatedBatch) -> CleanKey {
    let place = Place {
        last_offset: it.end() - 1,
        offsets: it.batch.offsets(),
        position_bytes: 0,
        arrival_ms: it.arrival_ms,
        max_timestamp_ms: it.max_timestamp_ms,
    };
    CleanKey {
        place,
        bytes: it.batch.bytes().len() as u64,
        tombstones_since_ms: it.tombstones_since_ms,
    }
}
