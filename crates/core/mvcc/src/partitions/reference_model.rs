//! The reference model of partitions: every batch in a list, from which everything else is computed.

use super::{
    AbortedTransaction, AppendOutcome, AppendRefusal, Compaction, Marker, PartitionCommand,
    PartitionReply, StoredBatch,
};
use crate::reference_model::ReferenceModel;
use std::collections::BTreeMap;
use synod_partitions::{Batch, OutOfSequence, PartitionId, Serial, TopicId};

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
    /// What replaces the entries below `clean_end`.
    clean: Vec<(i64, Batch)>,
    clean_end: i64,
    compactions: u64,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Entry {
    offset: i64,
    time_ms: i64,
    batch: Batch,
    serial: Option<Serial>,
    /// For a marker.
    aborts: bool,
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

    /// Whether a batch or a marker of this transaction may follow those of its producer.
    fn is_current(&self, producer: i64, serial: Option<Serial>) -> bool {
        let own = self.of_producer(producer).into_iter().map(|at| &self.entries[at]);
        own.rev().find(|it| it.serial.is_some()).is_none_or(|last| match last.batch.is_marker() {
            true => serial.is_none() || serial > last.serial,
            false => serial == last.serial,
        })
    }

    /// The next marker of the producer of the entry at `at`.
    fn marker_after(&self, at: usize) -> Option<&Entry> {
        let producer = |entry: &Entry| entry.batch.sequence().map(|it| it.producer);
        let own = producer(&self.entries[at]);
        self.entries[at..].iter().find(|it| it.batch.is_marker() && producer(it) == own)
    }

    fn is_open(&self, at: usize) -> bool {
        self.entries[at].serial.is_some() && self.marker_after(at).is_none()
    }

    fn push(&mut self, batch: Batch, serial: Option<Serial>, aborts: bool, time_ms: i64) -> i64 {
        let offset = self.end;
        self.end += i64::from(batch.offsets());
        self.entries.push(Entry { offset, time_ms, batch, serial, aborts, is_forgotten: false });
        offset
    }

    fn compact(&mut self, it: &Compaction) -> bool {
        let (dirty_start, end) = (self.start.max(self.clean_end), it.offsets.end);
        let is_between =
            end <= dirty_start || end == self.end || self.entries.iter().any(|it| it.offset == end);
        if it.version != self.compactions || !it.fits(dirty_start, self.end) || !is_between {
            return false;
        }
        self.clean.retain(|(offset, batch)| {
            !it.offsets.contains(&(offset + i64::from(batch.offsets()) - 1))
        });
        self.clean.extend(it.batches.iter().map(|it| (it.first_offset, it.batch.clone())));
        self.clean.sort_by_key(|(offset, batch)| offset + i64::from(batch.offsets()));
        (self.clean_end, self.compactions) = (self.clean_end.max(end), self.compactions + 1);
        true
    }

    /// The offset of the original, if the batch is a duplicate.
    fn check(&self, batch: &Batch, resumes: bool) -> Result<Option<i64>, OutOfSequence> {
        let Some(sequence) = batch.sequence() else { return Ok(None) };
        let own = self.of_producer(sequence.producer).into_iter().map(|at| &self.entries[at]);
        let own: Vec<&Entry> = own.filter(|it| !it.batch.is_marker()).collect();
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

    fn append(
        &mut self,
        (batch, serial): (&Batch, Option<Serial>),
        time_ms: i64,
        resumes: bool,
    ) -> Result<i64, AppendRefusal> {
        if let Some(original) = self.check(batch, resumes).map_err(AppendRefusal::Sequence)? {
            return Ok(original);
        }
        if batch.sequence().is_some_and(|it| !self.is_current(it.producer, serial)) {
            return Err(AppendRefusal::OtherTransaction);
        }
        Ok(self.push(batch.clone(), serial, false, time_ms))
    }

    fn forget(&mut self, producer: i64, idle_since_ms: i64) {
        let own = self.of_producer(producer);
        let Some(&last) = own.last() else { return };
        if self.entries[..=last].iter().all(|entry| entry.time_ms.max(0) < idle_since_ms)
            && !self.is_open(last)
        {
            own.into_iter().for_each(|at| self.entries[at].is_forgotten = true);
        }
    }
}

impl PartitionModel {
    pub(crate) fn is_dropped(&self, topic: TopicId) -> bool {
        self.dropped.contains_key(&topic)
    }

    pub(crate) fn carry_out(&mut self, command: &PartitionCommand) -> PartitionReply {
        match command {
            PartitionCommand::Append(append) | PartitionCommand::Resume(append) => {
                let resumes = matches!(command, PartitionCommand::Resume(_));
                let each = append.each().map(|it| self.append(it, append.time_ms, resumes));
                return PartitionReply::Appended(each.collect());
            }
            PartitionCommand::EndTransactions { time_ms, markers } => {
                for &Marker { producer, serial, commits, ref partitions } in markers {
                    for id in partitions.iter().filter(|id| !self.dropped.contains_key(&id.topic)) {
                        let log = self.logs.entry(*id).or_default();
                        if log.is_current(producer, Some(serial)) {
                            let batch = Batch::marker(producer, serial.epoch, commits, *time_ms);
                            log.push(batch, Some(serial), !commits, *time_ms);
                        }
                    }
                }
            }
            PartitionCommand::Compact(it) => {
                let log = self.logs.get_mut(&it.partition);
                return PartitionReply::Compacted(log.is_some_and(|log| log.compact(it)));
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
        (id, batch, serial): (PartitionId, &Batch, Option<Serial>),
        time_ms: i64,
        resumes: bool,
    ) -> AppendOutcome {
        if self.dropped.contains_key(&id.topic) {
            return AppendOutcome { result: Err(AppendRefusal::TopicDropped), start: 0 };
        }
        let mut log = self.logs.remove(&id).unwrap_or_default();
        let outcome = AppendOutcome {
            result: log.append((batch, serial), time_ms, resumes),
            start: log.start,
        };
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
        let dirty = log
            .entries
            .iter()
            .filter(|it| it.offset + i64::from(it.batch.offsets()) > log.clean_end);
        let all = log.clean.iter().cloned().chain(dirty.map(|it| (it.offset, it.batch.clone())));
        let kept = all.filter(|(offset, batch)| offset + i64::from(batch.offsets()) > log.start);
        (
            log.start,
            log.end,
            kept.map(|(first_offset, batch)| StoredBatch { first_offset, batch }).collect(),
        )
    }

    /// The last stable offset of a partition, and all transactions with batches that it has ever aborted.
    #[must_use]
    pub fn transactions_in(&self, id: PartitionId) -> (i64, Vec<AbortedTransaction>) {
        let Some(log) = self.partitions.logs.get(&id) else { return (0, Vec::new()) };
        let open = (0..log.entries.len()).find(|at| log.is_open(*at));
        let mut aborted = BTreeMap::new();
        for (at, entry) in log
            .entries
            .iter()
            .enumerate()
            .filter(|(_, it)| it.serial.is_some() && !it.batch.is_marker())
        {
            if let Some((marker, sequence)) =
                log.marker_after(at).filter(|it| it.aborts).zip(entry.batch.sequence())
            {
                let (producer, first_offset, marker_offset) =
                    (sequence.producer, entry.offset, marker.offset);
                aborted.entry(marker_offset).or_insert(AbortedTransaction {
                    producer,
                    first_offset,
                    marker_offset,
                });
            }
        }
        (
            open.map_or(log.end, |at| log.entries[at].offset.max(log.start)),
            aborted.into_values().collect(),
        )
    }
}
