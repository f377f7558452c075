//! Follows the compacted topic through the reference log, and judges what a `read_committed` consumer gets from a replica.

use super::commands::{faultless_replica, offset_in, replay};
use crate::reference_log::ReferenceLog;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::error::Error;
use synod_consensus::LogIndex;
use synod_kafka_rules::groups::{self, took_effect};
use synod_kafka_wire::records;
use synod_mvcc::{KeySpace, Reader};
use synod_partitions::{Partition, PartitionId, TopicId};

/// The consumer group whose offset each transaction sets to its label.
pub(crate) const KEYED_GROUP: &str = "transactional";

/// The topic's `delete.retention.ms`.
pub(crate) const TOMBSTONE_MS: i64 = 1_500;

/// One of the two partitions of the compacted topic.
pub(crate) const fn keyed(index: u32) -> PartitionId {
    PartitionId { topic: TopicId([0xee; 16]), index }
}

/// A key and its value; `None` for a tombstone.
pub(crate) type Message = (Bytes, Option<Bytes>);

/// What a proposed command stands for. Clients label their transactions.
#[derive(Clone, Debug)]
pub(crate) enum Meaning {
    Write { partition: u32, messages: Vec<Message>, label: Option<u64>, time_ms: i64 },
    Commit { label: u64, has_offset: bool },
}

struct Written {
    message: Message,
    label: Option<u64>,
    time_ms: i64,
}

pub(crate) struct KeyedLog {
    replica: KeySpace,
    proposed: BTreeMap<Bytes, Meaning>,
    /// By partition and offset.
    written: [BTreeMap<i64, Written>; 2],
    /// The log position of each label's commit.
    committed: BTreeMap<u64, LogIndex>,
    /// The label of the last commit with an offset.
    offset: Option<i64>,
    /// The partitions from each log position on.
    states: BTreeMap<LogIndex, [Partition; 2]>,
}

impl Default for KeyedLog {
    fn default() -> Self {
        let (proposed, written, committed, offset) = Default::default();
        let states = [(LogIndex(0), [Partition::NEW; 2])].into();
        Self { replica: faultless_replica(), proposed, written, committed, offset, states }
    }
}

type Judged<T = ()> = Result<T, Box<dyn Error>>;

impl KeyedLog {
    pub(crate) fn note_proposed(&mut self, payload: Bytes, meaning: Meaning) {
        self.proposed.entry(payload).or_insert(meaning);
    }

    /// The state as of the last committed entry that it has followed.
    pub(crate) fn newest(&self) -> Reader {
        self.replica.reader()
    }

    /// Checks the entries that were committed since the last call.
    pub(crate) fn follow(&mut self, log: &ReferenceLog) -> Judged {
        for chosen in &log.chosen()[self.replica.applied().0 as usize..] {
            let Some(applied) = replay(&mut self.replica, chosen)? else { continue };
            let state = self.replica.reader();
            match self.proposed.get(&chosen.payload).cloned() {
                Some(Meaning::Write { partition, messages, label, time_ms }) => {
                    for (offset, message) in
                        offset_in(&applied).into_iter().flat_map(|it| it..).zip(messages)
                    {
                        self.written[partition as usize]
                            .insert(offset, Written { message, label, time_ms });
                    }
                }
                Some(Meaning::Commit { label, has_offset }) if took_effect(&applied) => {
                    self.committed.insert(label, state.applied());
                    self.offset = has_offset.then_some(label as i64).or(self.offset);
                }
                _ => {}
            }
            self.states
                .insert(state.applied(), [state.partition(keyed(0))?, state.partition(keyed(1))?]);
            let offset =
                groups::offset(&state, KEYED_GROUP, keyed(0).topic, 0)?.map(|it| it.offset);
            if offset != self.offset {
                return Err(format!(
                    "the offset is {offset:?}, and the last commit has set it to {:?}",
                    self.offset
                )
                .into());
            }
        }
        Ok(())
    }

    /// Checks a partition of a replica at `now_ms`.
    pub(crate) fn check(&self, state: &Reader, index: u32, now_ms: i64) -> Judged {
        let partition = state.partition(keyed(index))?;
        let expected =
            self.states.range(..=state.applied()).next_back().map(|it| it.1[index as usize]);
        if Some(partition) != expected {
            return Err(
                format!("the partition is {partition:?}, and in the log {expected:?}").into()
            );
        }
        let is_committed = |it: &Written| {
            it.label.is_none_or(|label| {
                self.committed.get(&label).is_some_and(|at| *at <= state.applied())
            })
        };
        let all = self.written[index as usize]
            .range(..partition.stable_end())
            .filter(|it| is_committed(it.1));
        let all: BTreeMap<i64, &Written> = all.map(|(offset, it)| (*offset, it)).collect();
        let mut newest = BTreeMap::new();
        for (offset, message) in read_committed(state, keyed(index), &partition)? {
            if all.get(&offset).is_none_or(|it| it.message != message) {
                return Err(format!("{message:?} at {offset} was not committed there").into());
            }
            newest.insert(message.0, offset);
        }
        for (key, (offset, last)) in
            BTreeMap::from_iter(all.iter().map(|(offset, it)| (&it.message.0, (offset, it))))
        {
            let may_be_gone = last.message.1.is_none() && last.time_ms + TOMBSTONE_MS <= now_ms;
            if newest.get(key).map_or(!may_be_gone, |found| found != offset) {
                return Err(format!(
                    "{:?} is at {offset}, and the key's newest offset is {:?}",
                    last.message,
                    newest.get(key)
                )
                .into());
            }
        }
        Ok(())
    }
}

/// Reads as a client does: a few batches at a time, without those that the fetch calls aborted.
fn read_committed(
    state: &Reader,
    id: PartitionId,
    partition: &Partition,
) -> Judged<Vec<(i64, Message)>> {
    let (mut messages, mut offset) = (Vec::new(), partition.start);
    while offset < partition.stable_end() {
        let batches = state.dated_batches(id, offset..partition.stable_end(), 400)?;
        let end = batches
            .last()
            .ok_or_else(|| format!("a consumer waits at {offset} of {partition:?}"))?
            .end();
        let aborted = state.aborted_transactions(id, offset.max(partition.clean.end)..end)?;
        for it in batches.iter().filter(|it| !it.batch.is_marker()) {
            let producer = it.batch.sequence().map(|it| it.producer);
            if aborted.iter().any(|other| {
                Some(other.producer) == producer
                    && (other.first_offset..other.marker_offset).contains(&it.first_offset)
            }) {
                continue;
            }
            for record in records::read(it.batch.bytes(), usize::MAX)? {
                let record = record?;
                messages.push((
                    it.first_offset + i64::from(record.offset_delta),
                    (record.key.unwrap_or_default(), record.value),
                ));
            }
        }
        offset = end;
    }
    Ok(messages)
}
