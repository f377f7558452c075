//! Removes, in steps, the batches and aborted transactions that were trimmed or compacted, and those of dropped topics.
//!
//! # Invariants
//! - Only what the applied state calls garbage is removed. A batch that it does not know may belong to an arriving snapshot.
//! - Steps are not in the log, and a crash may undo them.

use super::holdings::GENERATIONS_SEARCHED;
use super::layout::{read_partition, read_partitions, split_batch, split_dropped_topic};
use crate::layout::{Kind, Layout, State};
use crate::{Fatal, GarbageCollection};
use std::collections::{BTreeSet, VecDeque};
use std::ops::Bound;
use synod_partitions::{Partition, PartitionId, TopicId};
use synod_storage::{Engine, Generation, KeyBounds, View, WriteBatch};

/// The kinds of records that can be garbage, with the offset from which a partition needs them.
fn starts(partition: &Partition) -> [(Kind, i64); 3] {
    let dirty = partition.dirty_start();
    [(Kind::CleanBatch, partition.start), (Kind::AbortedTransaction, dirty), (Kind::Batch, dirty)]
}

/// The records that a partition needed `before` a change, and does not need `after` it.
pub(super) fn released(
    layout: &Layout,
    id: PartitionId,
    before: &Partition,
    after: &Partition,
) -> Vec<KeyBounds> {
    let moved = starts(before).into_iter().zip(starts(after)).filter(|(from, to)| from.1 < to.1);
    moved.map(|((kind, from), (_, to))| layout.between(kind, id, from..to)).collect()
}

/// The records of a dropped topic.
pub(super) fn of_topic(layout: &Layout, topic: TopicId) -> [KeyBounds; 3] {
    starts(&Partition::NEW).map(|(kind, _)| layout.of_topic(kind, topic))
}

/// The records of these kinds that are no garbage.
pub(crate) fn live_ranges(view: &dyn View, layout: &Layout) -> Result<Vec<KeyBounds>, Fatal> {
    let live = |(id, it): (PartitionId, Partition)| {
        starts(&it).map(|(kind, start)| layout.between(kind, id, start..it.end))
    };
    Ok(read_partitions(view, layout)?.into_iter().flat_map(live).collect())
}

/// The records that are left to remove.
#[derive(Default)]
pub(crate) struct BatchGarbage {
    pub(super) ranges: VecDeque<KeyBounds>,
    /// The batches that were appended since the last step.
    pub(super) appended: usize,
    /// The size of the garbage since the engine last reclaimed space.
    pub(super) removed_bytes: u64,
}

impl BatchGarbage {
    /// What a crash or a snapshot may have left. It grows with the partitions and dropped topics, not with their batches.
    pub(crate) fn of(
        view: &dyn View,
        layout: &Layout,
        generation: Generation,
    ) -> Result<Self, Fatal> {
        let partitions = read_partitions(view, layout)?;
        let mut ranges: VecDeque<_> = partitions
            .iter()
            .flat_map(|(id, it)| released(layout, *id, &Partition::NEW, it))
            .collect();
        // A topic may have been dropped, and its mark removed, in the entries that a snapshot has replaced.
        let mut dropped = topics_before_snapshot(view, layout, generation)?;
        for (id, _) in &partitions {
            dropped.remove(&id.topic);
        }
        dropped.extend(marked_topics(view, layout)?);
        ranges.extend(dropped.into_iter().flat_map(|topic| of_topic(layout, topic)));
        // The engine knows how much of it is left.
        let removed_bytes = if ranges.is_empty() { 0 } else { u64::MAX };
        Ok(Self { ranges, appended: 0, removed_bytes })
    }

    pub(crate) fn add(&mut self, changes: Self) {
        self.ranges.extend(changes.ranges);
        self.appended += changes.appended;
        self.removed_bytes = self.removed_bytes.saturating_add(changes.removed_bytes);
    }

    /// Has the engine free the space of the batches that were removed, if there are enough.
    pub(crate) fn reclaim(&mut self, engine: &dyn Engine, layout: &Layout) -> Result<(), Fatal> {
        if self.removed_bytes == 0 || !self.ranges.is_empty() {
            return Ok(());
        }
        let live_bytes =
            read_partitions(&*engine.view(), layout)?.iter().map(|(_, it)| it.bytes).sum();
        if engine.reclaim(self.removed_bytes, live_bytes) || self.removed_bytes == u64::MAX {
            self.removed_bytes = 0;
        }
        Ok(())
    }

    /// Removes `steps` batches, and two more for each one that was appended since the last call: so it outruns any producer.
    /// The last step reclaims their space.
    pub(crate) fn step(
        &mut self,
        engine: &dyn Engine,
        layout: &Layout,
        steps: usize,
    ) -> Result<GarbageCollection, Fatal> {
        let mut steps = steps.saturating_add(2 * std::mem::take(&mut self.appended));
        if self.ranges.is_empty() {
            return Ok(GarbageCollection::Done);
        }
        let (view, mut removals) = (engine.view(), WriteBatch::default());
        let mut discards = Vec::new();
        while steps > 0
            && let Some(range) = self.ranges.front_mut()
        {
            discards.push(range.clone());
            let mut keys = view.scan_removable_keys(range.clone());
            while steps > 0 {
                steps -= 1;
                let Some(key) = keys.next().transpose()? else {
                    self.ranges.pop_front();
                    break;
                };
                range.0 = Bound::Excluded(key.clone());
                removals.remove(key);
            }
        }
        if !removals.is_empty() {
            engine.write(removals)?;
        }
        // After the removals: a flush may have sealed those keys meanwhile.
        discards.into_iter().for_each(|range| engine.discard(range));
        self.reclaim(engine, layout)?;
        Ok(if self.ranges.is_empty() { GarbageCollection::Done } else { GarbageCollection::More })
    }

    /// Removes the batches that the state does not know. The caller must be the only writer.
    pub(crate) fn remove_unknown(engine: &dyn Engine, layout: &Layout) -> Result<(), Fatal> {
        let (view, mut rest) = (engine.view(), layout.all_of(Kind::Batch));
        while let Some(key) = view.scan_keys(rest.clone()).next().transpose()? {
            let id = split_batch(&key)?.0;
            let end = read_partition(&*view, layout, id)?.map_or(0, |partition| partition.end);
            let unknown = layout.batches(id, end..i64::MAX);
            rest.0 = unknown.1.clone();
            if view.scan_keys(unknown.clone()).next().is_some() {
                let changes = view.scan_removable_keys(unknown.clone()).map(|key| Ok((key?, None)));
                engine.write(WriteBatch {
                    changes: changes.collect::<Result<_, Fatal>>()?,
                    coalesced: Vec::new(),
                })?;
                engine.discard_end(unknown)?;
            }
        }
        Ok(())
    }
}

fn marked_topics(view: &dyn View, layout: &Layout) -> Result<BTreeSet<TopicId>, Fatal> {
    view.scan_keys(layout.all_of(Kind::DroppedTopic))
        .map(|key| split_dropped_topic(&key?))
        .collect()
}

/// The topics with partitions or marks in the state that `generation` replaces. The host removes that state only after it has
/// opened the new one.
fn topics_before_snapshot(
    view: &dyn View,
    layout: &Layout,
    generation: Generation,
) -> Result<BTreeSet<TopicId>, Fatal> {
    let applied = |layout: &Layout| {
        let state = view.get(&layout.state())?.map(State::decode).transpose()?;
        Ok::<_, Fatal>(state.map(|state| state.applied))
    };
    for older in generation.saturating_sub(GENERATIONS_SEARCHED)..generation {
        let older = Layout::new(layout.group(), older);
        let applied_before = applied(&older)?;
        if applied_before.is_some() && applied_before <= applied(layout)? {
            let mut topics = marked_topics(view, &older)?;
            topics.extend(read_partitions(view, &older)?.iter().map(|(id, _)| id.topic));
            return Ok(topics);
        }
    }
    Ok(BTreeSet::new())
}
