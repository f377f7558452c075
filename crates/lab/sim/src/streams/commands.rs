//! What clients do to partitions, as commands of the key space, and what they read there.

use super::Batch;
use crate::reference_log::Chosen;
use std::sync::Arc;
use synod_consensus::{Ballot, Entry, GroupId};
use synod_mvcc::{
    Append, AppendRefusal, Applied, Command, Fatal, KeySpace, PartitionCommand, PartitionReply,
    Reader, Reply, StoredBatch,
};
use synod_partitions::{BatchRecipe, OutOfSequence, PartitionId, Sequence, TopicId};
use synod_storage::MemoryEngine;

/// How many bytes a fetch asks for: a few batches, so that most partitions take several.
const FETCH_BYTES: usize = 500;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Change {
    Append(Batch),
    Resume(Batch),
    Trim(PartitionId, i64),
    Drop(TopicId),
}

impl Change {
    pub(crate) fn command(self) -> Command {
        let append = |it: Batch| Append::new(1, vec![(it.partition, it.encode())]);
        Command::from(match self {
            Self::Append(batch) => PartitionCommand::Append(append(batch)),
            Self::Resume(batch) => PartitionCommand::Resume(append(batch)),
            Self::Trim(partition, start) => PartitionCommand::Trim(vec![(partition, start)]),
            Self::Drop(topic) => PartitionCommand::DropTopic(topic),
        })
    }
}

impl Batch {
    pub(crate) fn sequence(self) -> Sequence {
        Sequence { producer: self.producer_id, epoch: 0, first: self.first_sequence }
    }

    pub(crate) fn encode(self) -> synod_partitions::Batch {
        let (records, sequence) = (self.count as u32, Some(self.sequence()));
        BatchRecipe { records, timestamp_ms: 1, sequence, body: b"records" }.batch()
    }
}

/// An empty replica of the default group, for the reference log.
pub(super) fn faultless_replica() -> KeySpace {
    KeySpace::open(Arc::new(MemoryEngine::new()), GroupId::DEFAULT, 0).expect("the engine is empty")
}

/// Applies the next entry of the reference log.
pub(super) fn replay(replica: &mut KeySpace, chosen: &Chosen) -> Result<Option<Applied>, String> {
    let (index, payload) = (replica.applied().next(), chosen.payload.clone());
    let entry =
        Entry { index, ballot: Ballot::ZERO, origin: chosen.origin, kind: chosen.kind, payload };
    replica.apply(&entry).map_err(|it| it.to_string())
}

/// The offset that an append has returned.
pub(crate) fn offset_in(applied: &Applied) -> Option<i64> {
    match &applied.result {
        Ok(Reply::Partitions(PartitionReply::Appended(outcomes))) => outcomes.first()?.result.ok(),
        _ => None,
    }
}

/// Whether an append was refused because the partition does not know the producer.
pub(crate) fn is_of_unknown_producer(applied: &Applied) -> bool {
    let unknown = Err(AppendRefusal::Sequence(OutOfSequence::UnknownProducer));
    matches!(&applied.result, Ok(Reply::Partitions(PartitionReply::Appended(outcomes))) if outcomes[0].result == unknown)
}

/// Everything that a consumer can read of a partition.
#[derive(PartialEq, Debug, Default)]
pub(crate) struct Contents {
    pub start: i64,
    pub end: i64,
    pub batches: Vec<StoredBatch>,
}

impl Contents {
    pub(crate) fn read(state: &Reader, id: PartitionId) -> Result<Self, Fatal> {
        let partition = state.partition(id)?;
        let (mut batches, mut offset) = (Vec::new(), partition.start);
        loop {
            let fetched = state.batches(id, offset, FETCH_BYTES)?;
            let Some(last) = fetched.last() else { break };
            offset = last.first_offset + i64::from(last.batch.records());
            batches.extend(fetched);
        }
        Ok(Self { start: partition.start, end: partition.end, batches })
    }

    /// The offsets only, for a report.
    pub(crate) fn summary(&self) -> String {
        let offsets: Vec<i64> = self.batches.iter().map(|it| it.first_offset).collect();
        format!("{}..{} with batches at {offsets:?}", self.start, self.end)
    }
}
