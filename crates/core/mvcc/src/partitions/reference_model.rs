//! The reference model of partitions: every batch in a list, from which everything else is computed.

use super::{AppendOutcome, AppendRefusal, PartitionCommand, PartitionReply, StoredBatch};
use crate::reference_model::ReferenceModel;
use std::collections::BTreeMap;
use synod_partitions::{Batch, OutOfSequence, PartitionId, TopicId};

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct PartitionModel {
    logs: BTreeMap<PartitionId, Log>,
    /// With the time of the mark.
    dropped: BTreeMap<TopicId, Option<i64>>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Log {
    start: i64,
    end: i64,
    entries: Vec<Entry>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Entry {
    offset: i64,
    time_ms: i64,
    batch: Batch,
    /// Whether its producer was forgotten since.
    is_forgotten: bool,
}

impl Log {
    /// The positions of a producer's batches.
    fn of_producer(&self, producer: i64) -> Vec<usize> {
        let is_own = |entry: &Entry| {
            !entry.is_forgotten && entry.batch.sequence().is_some_and(|it| it.producer == producer)
        };
        (0..self.entries.len()).filter(|at| is_own(&self.entries[*at])).collect()
    }

    /// The offset of the original, if the batch is a duplicate.
    fn check(&self, batch: &Batch, resumes: bool) -> Result<Option<i64>, OutOfSequence> {
        let Some(sequence) = batch.sequence() else { return Ok(None) };
        let own: Vec<&Entry> =
            self.of_producer(sequence.producer).iter().map(|at| &self.entries[*at]).collect();
        let Some((last, previous)) = own.last().and_then(|it| Some((it, it.batch.sequence()?)))
        else {
            return if sequence.first == 0 || resumes {
                Ok(None)
            } else {
                Err(OutOfSequence::UnknownProducer)
            };
        };
        if sequence.epoch < previous.epoch {
            return Err(OutOfSequence::OldEpoch);
        }
        let is_same = |it: &&&Entry| {
            it.batch.sequence() == Some(sequence) && it.batch.records() == batch.records()
        };
        if let Some(original) = own.iter().rev().take(5).find(is_same) {
            return Ok(Some(original.offset));
        }
        let following = (i64::from(previous.first) + i64::from(last.batch.records())) % (1 << 31);
        let expected = if sequence.epoch == previous.epoch { following } else { 0 };
        if i64::from(sequence.first) == expected { Ok(None) } else { Err(OutOfSequence::Gap) }
    }

    fn append(&mut self, batch: &Batch, time_ms: i64, resumes: bool) -> Result<i64, AppendRefusal> {
        if let Some(original) = self.check(batch, resumes).map_err(AppendRefusal::Sequence)? {
            return Ok(original);
        }
        let offset = self.end;
        self.end += i64::from(batch.records());
        self.entries.push(Entry { offset, time_ms, batch: batch.clone(), is_forgotten: false });
        Ok(offset)
    }

    fn forget(&mut self, producer: i64, idle_since_ms: i64) {
        let own = self.of_producer(producer);
        let Some(&last) = own.last() else { return };
        if self.entries[..=last].iter().all(|entry| entry.time_ms.max(0) < idle_since_ms) {
            own.into_iter().for_each(|at| self.entries[at].is_forgotten = true);
        }
    }
}

impl PartitionModel {
    pub(crate) fn carry_out(&mut self, command: &PartitionCommand) -> PartitionReply {
        match command {
            PartitionCommand::Append(append) | PartitionCommand::Resume(append) => {
                let resumes = matches!(command, PartitionCommand::Resume(_));
                let each = append
                    .batches
                    .iter()
                    .map(|(id, batch)| self.append(*id, batch, append.time_ms, resumes));
                return PartitionReply::Appended(each.collect());
            }
            PartitionCommand::Trim(starts) => {
                let trim = |(id, start): &(PartitionId, i64)| {
                    let Some(log) = self.logs.get_mut(id) else { return 0 };
                    log.start = log.start.max(*start).min(log.end);
                    log.start
                };
                return PartitionReply::Trimmed(starts.iter().map(trim).collect());
            }
            PartitionCommand::RewindArrivals(times) => {
                for (id, time_ms) in times {
                    let entries =
                        self.logs.get_mut(id).into_iter().flat_map(|log| &mut log.entries);
                    entries.for_each(|entry| entry.time_ms = entry.time_ms.min(*time_ms));
                }
            }
            PartitionCommand::DropTopic(topic) => {
                self.logs.retain(|id, _| id.topic != *topic);
                self.dropped.insert(*topic, None);
            }
            PartitionCommand::ForgetProducers { idle_since_ms, producers } => {
                for (id, producer) in producers {
                    self.logs.entry(*id).and_modify(|log| log.forget(*producer, *idle_since_ms));
                }
            }
            PartitionCommand::AgeMarks { now_ms, oldest_ms, topics } => {
                self.dropped.retain(|topic, time_ms| {
                    let is_old = time_ms.is_some_and(|it| it < *oldest_ms);
                    if topics.contains(topic) {
                        time_ms.get_or_insert(*now_ms);
                    }
                    !(is_old && topics.contains(topic))
                });
            }
        }
        PartitionReply::Done
    }

    fn append(
        &mut self,
        id: PartitionId,
        batch: &Batch,
        time_ms: i64,
        resumes: bool,
    ) -> AppendOutcome {
        if self.dropped.contains_key(&id.topic) {
            return AppendOutcome { result: Err(AppendRefusal::TopicDropped), start: 0 };
        }
        let mut log = self.logs.remove(&id).unwrap_or_default();
        let outcome =
            AppendOutcome { result: log.append(batch, time_ms, resumes), start: log.start };
        if !log.entries.is_empty() {
            self.logs.insert(id, log);
        }
        outcome
    }
}

impl ReferenceModel {
    /// The start and the end of a partition, and the batches with offsets between them.
    #[must_use]
    pub fn partition(&self, id: PartitionId) -> (i64, i64, Vec<StoredBatch>) {
        let Some(log) = self.partitions.logs.get(&id) else { return (0, 0, Vec::new()) };
        let kept =
            log.entries.iter().filter(|it| it.offset + i64::from(it.batch.records()) > log.start);
        let kept = kept.map(|it| StoredBatch { first_offset: it.offset, batch: it.batch.clone() });
        (log.start, log.end, kept.collect())
    }
}
