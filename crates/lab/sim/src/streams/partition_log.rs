//! What the partitions of a group must hold at each log position, by the reference log alone. It shares no code with the
//! partitions under test.

use super::{Batch, Change, Contents};
use crate::reference_log::ReferenceLog;
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::LogIndex;
use synod_mvcc::StoredBatch;
use synod_partitions::{PartitionId, TopicId};

#[derive(Debug, Default)]
struct History {
    /// Each batch with its log position and its first offset.
    batches: Vec<(LogIndex, i64, Batch)>,
    starts: Vec<(LogIndex, i64)>,
    end: i64,
    next_sequences: BTreeMap<i64, i32>,
}

#[derive(Debug, Default)]
pub(crate) struct PartitionLog {
    /// What each payload that was proposed stands for.
    proposed: BTreeMap<Bytes, Change>,
    followed: LogIndex,
    partitions: BTreeMap<PartitionId, History>,
    dropped: BTreeMap<TopicId, LogIndex>,
}

impl PartitionLog {
    pub(crate) fn note_proposed(&mut self, payload: Bytes, change: Change) {
        self.proposed.insert(payload, change);
    }

    /// Takes the entries that were committed since the last call.
    pub(crate) fn follow(&mut self, log: &ReferenceLog) {
        for chosen in &log.chosen()[self.followed.0 as usize..] {
            self.followed = self.followed.next();
            match self.proposed.get(&chosen.payload).copied() {
                Some(Change::Append(batch)) => self.append(batch, false),
                Some(Change::Resume(batch)) => self.append(batch, true),
                Some(Change::Trim(partition, start)) => {
                    self.partitions
                        .entry(partition)
                        .or_default()
                        .starts
                        .push((self.followed, start));
                }
                Some(Change::Drop(topic)) => _ = self.dropped.entry(topic).or_insert(self.followed),
                None => {}
            }
        }
    }

    /// Only a producer's next batch is appended. That of an unknown one has sequence 0, unless it `resumes`.
    fn append(&mut self, batch: Batch, resumes: bool) {
        let history = self.partitions.entry(batch.partition).or_default();
        let next = history.next_sequences.get(&batch.producer_id);
        let is_next =
            next.map_or(resumes || batch.first_sequence == 0, |it| *it == batch.first_sequence);
        if is_next && !self.dropped.contains_key(&batch.partition.topic) {
            history.batches.push((self.followed, history.end, batch));
            history.next_sequences.insert(batch.producer_id, batch.first_sequence + batch.count);
            history.end += i64::from(batch.count);
        }
    }

    pub(crate) fn partitions(&self) -> Vec<PartitionId> {
        self.partitions.keys().copied().collect()
    }

    pub(crate) fn is_dropped(&self, topic: TopicId) -> bool {
        self.dropped.contains_key(&topic)
    }

    pub(crate) fn end(&self, partition: PartitionId) -> i64 {
        self.partitions.get(&partition).map_or(0, |it| it.end)
    }

    /// The sequence at which a producer has begun in a partition.
    pub(crate) fn first_sequence(&self, partition: PartitionId, producer: i64) -> Option<i32> {
        let batches = &self.partitions.get(&partition)?.batches;
        batches.iter().find(|it| it.2.producer_id == producer).map(|it| it.2.first_sequence)
    }

    /// Where a batch was appended: its log position and its first offset.
    pub(crate) fn place_of(&self, batch: Batch) -> Option<(LogIndex, i64)> {
        let batches = &self.partitions.get(&batch.partition)?.batches;
        batches.iter().rfind(|it| it.2 == batch).map(|it| (it.0, it.1))
    }

    /// What a replica that has applied `index` must have.
    pub(crate) fn contents(&self, partition: PartitionId, index: LogIndex) -> Contents {
        if self.dropped.get(&partition.topic).is_some_and(|at| *at <= index) {
            return Contents::default();
        }
        let Some(history) = self.partitions.get(&partition) else { return Contents::default() };
        let starts = history.starts.iter().filter(|it| it.0 <= index);
        let mut contents =
            Contents { start: starts.map(|it| it.1).max().unwrap_or(0), ..Contents::default() };
        for (_, offset, batch) in history.batches.iter().take_while(|it| it.0 <= index) {
            contents.end = offset + i64::from(batch.count);
            if contents.end > contents.start {
                contents.batches.push(StoredBatch { first_offset: *offset, batch: batch.encode() });
            }
        }
        contents
    }
}
