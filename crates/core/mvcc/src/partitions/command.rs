//! The commands of partitions, and their replies.

use crate::Command;
use synod_partitions::{Batch, OutOfSequence, PartitionId, TopicId};

/// A change of partitions. Needs cluster version 3.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum PartitionCommand {
    /// Append batches.
    Append(Append),
    /// Append batches whose producers may be unknown, and then continue at any sequence. Needs cluster version 4.
    Resume(Append),
    /// Move the start of each partition to an offset, at most to its end. A start never goes back.
    Trim(Vec<(PartitionId, i64)>),
    /// Remove the partitions of a topic, and refuse later batches for it.
    DropTopic(TopicId),
    /// Remove what partitions know of these producers, unless a batch of theirs has arrived since.
    ForgetProducers {
        /// The time, in milliseconds since 1970.
        idle_since_ms: i64,
        /// Each with its id.
        producers: Vec<(PartitionId, i64)>,
    },
    /// Give the marks of dropped topics a time, and remove the old ones. No batch for a topic may follow the removal of its
    /// mark. Needs cluster version 4.
    AgeMarks {
        /// The time for marks that have none, in milliseconds since 1970.
        now_ms: i64,
        /// Marks with an earlier time are removed.
        oldest_ms: i64,
        /// The topics.
        topics: Vec<TopicId>,
    },
    /// Lower the newest time of arrival of each partition, and those of its producers, to this time: a wrong clock has put them
    /// into the future. Stored batches keep theirs. Needs cluster version 4.
    RewindArrivals(Vec<(PartitionId, i64)>),
}

/// Batches to append in this order. Each is appended or refused on its own.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Append {
    /// When the node received them, in milliseconds since 1970.
    pub time_ms: i64,
    /// The batches. A partition begins to exist with its first one.
    pub batches: Vec<(PartitionId, Batch)>,
}

impl From<PartitionCommand> for Command {
    fn from(command: PartitionCommand) -> Self {
        Self::Partitions(command)
    }
}

impl PartitionCommand {
    /// Estimates the encoded length, in bytes. Accurate for appends, which are large.
    pub(crate) fn capacity_bytes(&self) -> usize {
        const OVERHEAD_BYTES: usize = 40;
        let (Self::Append(append) | Self::Resume(append)) = self else { return OVERHEAD_BYTES };
        let batches = append.batches.iter().map(|(_, batch)| batch.bytes().len() + OVERHEAD_BYTES);
        batches.sum::<usize>() + OVERHEAD_BYTES
    }
}

/// The reply to a [`PartitionCommand`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum PartitionReply {
    /// To an append: one outcome for each batch.
    Appended(Vec<AppendOutcome>),
    /// To a trim: the start of each partition now.
    Trimmed(Vec<i64>),
    /// To the other commands.
    Done,
}

/// What became of one batch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct AppendOutcome {
    /// The offset of its first record; for a duplicate, that of the original.
    pub result: Result<i64, AppendRefusal>,
    /// The start of its partition.
    pub start: i64,
}

/// Why a batch was not appended.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum AppendRefusal {
    /// Its topic was dropped.
    TopicDropped,
    /// It is not the next one of its producer.
    Sequence(OutOfSequence),
}
