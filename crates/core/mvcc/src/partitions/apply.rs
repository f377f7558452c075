//! Applies the commands of partitions.

mod compaction;
mod markers;

use super::garbage::{self, BatchGarbage};
use super::layout::{
    clean_keys, decode_mark, decode_producer, mark_record, missing_batch, partition_record,
    place_from, producer_record, read_partition, split_partition, split_producer,
};
use super::{AppendOutcome, AppendRefusal, PartitionCommand, PartitionReply};
use crate::keyspace::Draft;
use crate::layout::Kind;
use crate::{Fatal, KeySpaceFault, Messages};
use std::collections::{BTreeMap, BTreeSet};
use synod_partitions::{
    Admission, Batch, OutOfSequence, Partition, PartitionId, Place, Producer, Serial, TopicId,
};

/// What an entry has done to partitions.
#[derive(Default)]
pub(crate) struct PartitionChanges {
    pub(super) partitions: BTreeMap<PartitionId, Partition>,
    producers: BTreeMap<(PartitionId, i64), Producer>,
    /// The partitions that were removed.
    pub(super) dropped: Vec<PartitionId>,
    /// The transactions that it has ended, by their first offsets.
    ended: BTreeSet<(PartitionId, i64)>,
    /// What no state needs from now on.
    pub(crate) garbage: BatchGarbage,
}

impl PartitionChanges {
    pub(crate) fn carry_out(
        &mut self,
        command: &PartitionCommand,
        draft: &mut Draft<'_>,
    ) -> Result<PartitionReply, Fatal> {
        let reply = match command {
            PartitionCommand::Append(append) | PartitionCommand::Resume(append) => {
                let resumes = matches!(command, PartitionCommand::Resume(_));
                let each = append.each().map(|it| self.append(draft, it, append.time_ms, resumes));
                PartitionReply::Appended(each.collect::<Result<_, _>>()?)
            }
            PartitionCommand::EndTransactions { time_ms, markers } => {
                for marker in markers {
                    for id in &marker.partitions {
                        self.end_transaction(draft, *id, marker, *time_ms)?;
                    }
                }
                PartitionReply::Done
            }
            PartitionCommand::Compact(compaction) => {
                PartitionReply::Compacted(self.compact(draft, compaction)?)
            }
            PartitionCommand::Trim(starts) => {
                let each = starts.iter().map(|(id, start)| self.trim(draft, *id, *start));
                PartitionReply::Trimmed(each.collect::<Result<_, _>>()?)
            }
            PartitionCommand::RewindArrivals(times) => {
                times.iter().try_for_each(|(id, time_ms)| self.rewind(draft, *id, *time_ms))?;
                PartitionReply::Done
            }
            PartitionCommand::DropTopic(topic) => self.drop_topic(draft, *topic)?,
            PartitionCommand::ForgetProducers { idle_since_ms, producers } => {
                self.forget(draft, producers, *idle_since_ms)?
            }
            PartitionCommand::AgeMarks { now_ms, oldest_ms, topics } => {
                age_marks(draft, topics, *now_ms, *oldest_ms)?
            }
        };
        let layout = draft.layout();
        for (id, partition) in &self.partitions {
            draft.batch_mut().put(layout.partition(*id), partition_record(partition));
        }
        for ((id, number), producer) in &self.producers {
            draft.batch_mut().put(layout.producer(*id, *number), producer_record(producer));
        }
        Ok(reply)
    }

    /// Appends the batch of a commit, unless its topic was dropped.
    pub(crate) fn append_committed(
        &mut self,
        draft: &mut Draft<'_>,
        messages: &Messages,
    ) -> Result<(), Fatal> {
        let id = messages.partition;
        if self.append(draft, (id, &messages.batch, None), messages.time_ms, false)?.result.is_ok()
        {
            let key = draft.layout().partition(id);
            draft.batch_mut().put(key, partition_record(&self.partitions[&id]));
        }
        Ok(())
    }

    /// The partition as drafted so far; `None` if its topic was dropped.
    pub(crate) fn partition(
        &self,
        draft: &mut Draft<'_>,
        id: PartitionId,
    ) -> Result<Option<Partition>, Fatal> {
        if let Some(drafted) = self.partitions.get(&id) {
            return Ok(Some(*drafted));
        }
        let (layout, view) = (draft.layout(), draft.view());
        Ok(match read_partition(view, layout, id)? {
            None if view.get(&layout.dropped_topic(id.topic))?.is_none() => Some(Partition::NEW),
            stored => stored,
        })
    }

    fn producer(
        &self,
        draft: &mut Draft<'_>,
        id: PartitionId,
        number: i64,
    ) -> Result<Option<Producer>, Fatal> {
        if let Some(drafted) = self.producers.get(&(id, number)) {
            return Ok(Some(drafted.clone()));
        }
        let key = draft.layout().producer(id, number);
        draft.view().get(&key)?.map(decode_producer).transpose()
    }

    fn append(
        &mut self,
        draft: &mut Draft<'_>,
        (id, batch, serial): (PartitionId, &Batch, Option<Serial>),
        time_ms: i64,
        resumes: bool,
    ) -> Result<AppendOutcome, Fatal> {
        let Some(mut partition) = self.partition(draft, id)? else {
            return Ok(AppendOutcome { result: Err(AppendRefusal::TopicDropped), start: 0 });
        };
        let (start, offset) = (partition.start, partition.end);
        let outcome = |result| Ok(AppendOutcome { result, start });
        let place = partition.append(batch, time_ms);
        if let Some(sequence) = batch.sequence() {
            let known = self.producer(draft, id, sequence.producer)?;
            match Producer::admit(known.as_ref(), sequence, batch.offsets()) {
                Ok(Admission::Next) => {}
                Err(OutOfSequence::UnknownProducer) if resumes => {}
                Ok(Admission::Duplicate(original)) => return outcome(Ok(original)),
                Err(reason) => return outcome(Err(AppendRefusal::Sequence(reason))),
            }
            if !Producer::is_current(known.as_ref(), serial)
                && !draft.has_fault(KeySpaceFault::AcceptFencedProducer)
            {
                return outcome(Err(AppendRefusal::OtherTransaction));
            }
            let mut after =
                Producer::after(known, sequence, (batch.offsets(), offset), place.arrival_ms);
            if let Some(serial) = serial.filter(|_| after.open_at().is_none()) {
                after.transaction =
                    Some(markers::open(draft, (id, offset), sequence.producer, serial));
                partition.first_open.get_or_insert(offset);
            }
            self.producers.insert((id, sequence.producer), after);
        }
        self.store(draft, (id, partition), &place, batch);
        outcome(Ok(offset))
    }

    fn store(
        &mut self,
        draft: &mut Draft<'_>,
        (id, partition): (PartitionId, Partition),
        place: &Place,
        batch: &Batch,
    ) {
        let key = draft.layout().batch(id, place);
        draft.batch_mut().put(key, batch.bytes().clone());
        self.partitions.insert(id, partition);
        self.garbage.appended += 1;
    }

    fn trim(&mut self, draft: &mut Draft<'_>, id: PartitionId, start: i64) -> Result<i64, Fatal> {
        let before = self.partition(draft, id)?.unwrap_or(Partition::NEW);
        let start = start.clamp(before.start, before.end);
        if start > before.start {
            let (layout, view) = (draft.layout(), draft.view());
            let first = place_from(view, layout, (id, &before), start)?;
            if first.is_none() && start < before.end {
                return Err(missing_batch());
            }
            let mut clean_bytes = 0;
            if start < before.clean.end {
                let removed = clean_keys(view, layout, id, before.start..start);
                clean_bytes = before.clean.bytes
                    - removed.map(|it| Ok(it?.bytes)).sum::<Result<u64, Fatal>>()?;
            }
            let mut after = before;
            after.trim(start, first, clean_bytes);
            self.partitions.insert(id, after);
            self.garbage.removed_bytes += before.bytes - after.bytes;
            self.garbage.ranges.extend(garbage::released(layout, id, &before, &after));
        }
        Ok(start)
    }

    fn rewind(
        &mut self,
        draft: &mut Draft<'_>,
        id: PartitionId,
        time_ms: i64,
    ) -> Result<(), Fatal> {
        let time_ms = time_ms.max(0);
        let ahead = self.partition(draft, id)?.filter(|it| it.newest_arrival_ms > time_ms);
        let Some(partition) = ahead else { return Ok(()) };
        self.partitions.insert(id, Partition { newest_arrival_ms: time_ms, ..partition });
        let producers = draft.layout().producers(id);
        for found in draft.view().scan(producers) {
            let (key, record) = found?;
            let producer = decode_producer(record)?;
            if producer.arrival_ms > time_ms {
                self.producers
                    .insert(split_producer(&key)?, Producer { arrival_ms: time_ms, ..producer });
            }
        }
        Ok(())
    }

    fn drop_topic(
        &mut self,
        draft: &mut Draft<'_>,
        topic: TopicId,
    ) -> Result<PartitionReply, Fatal> {
        let layout = draft.layout();
        for kind in [Kind::Partition, Kind::Producer, Kind::OpenTransaction] {
            let keys = draft.view().scan_keys(layout.of_topic(kind, topic));
            for key in keys.collect::<Result<Vec<_>, _>>()? {
                if kind == Kind::Partition {
                    let id = split_partition(&key)?;
                    self.garbage.removed_bytes +=
                        read_partition(draft.view(), layout, id)?.map_or(0, |it| it.bytes);
                    self.dropped.push(id);
                }
                draft.batch_mut().remove(key);
            }
        }
        // The mark refuses late batches, and tells a replica that restarts which of its batches are garbage.
        draft.batch_mut().put(layout.dropped_topic(topic), mark_record(None));
        self.garbage.ranges.extend(garbage::of_topic(layout, topic));
        Ok(PartitionReply::Done)
    }

    fn forget(
        &self,
        draft: &mut Draft<'_>,
        producers: &[(PartitionId, i64)],
        idle_since_ms: i64,
    ) -> Result<PartitionReply, Fatal> {
        for &(id, number) in producers {
            if self.producer(draft, id, number)?.is_some_and(|it| it.is_idle_since(idle_since_ms)) {
                let key = draft.layout().producer(id, number);
                draft.batch_mut().remove(key);
            }
        }
        Ok(PartitionReply::Done)
    }
}

fn age_marks(
    draft: &mut Draft<'_>,
    topics: &[TopicId],
    now_ms: i64,
    oldest_ms: i64,
) -> Result<PartitionReply, Fatal> {
    for topic in topics {
        let key = draft.layout().dropped_topic(*topic);
        match draft.view().get(&key)?.map(decode_mark).transpose()? {
            Some(None) => draft.batch_mut().put(key, mark_record(Some(now_ms))),
            Some(Some(time_ms)) if time_ms < oldest_ms => draft.batch_mut().remove(key),
            Some(Some(_)) | None => {}
        }
    }
    Ok(PartitionReply::Done)
}
