//! Messages and consumer offsets as parts of a commit over several groups.
//!
//! Everything that can be wrong with a message is refused here, because a partition cannot refuse it after the decision.

use crate::groups::{self, Committed, NAME_BYTES_MAX, Offset, is_valid_name};
use crate::topics::{Topic, Topics};
use crate::{Error, batches};
use std::collections::BTreeMap;
use synod_consensus::GroupId;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::records::{BatchBuilder, Codec, Record, Sequence};
use synod_mvcc::{Messages, Part, Reader};
use synod_partitions::TopicId;

/// A message of a commit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Produce {
    /// The topic.
    pub topic: String,
    /// The partition, unless the key chooses it.
    pub partition: Option<u32>,
    /// Key, value and headers.
    pub record: Record,
}

/// The change of a consumer group's offset in a commit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Advance {
    /// The consumer group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The id that the topic had before its messages were read, if the client names it.
    pub topic_id: Option<TopicId>,
    /// The partition.
    pub partition: u32,
    /// The offset that the group must have. One without an offset is at 0.
    pub from: i64,
    /// Its new offset.
    pub to: i64,
    /// The number by which the client knows the condition on `from`.
    pub condition: u32,
}

/// The parts of the data groups, with one batch for each partition. `random` stands for the key of messages without one.
///
/// # Errors
/// A topic or partition does not exist, or does not take these messages.
pub fn appending(
    topics: &Topics,
    messages: &[Produce],
    random: &[u8],
    now_ms: i64,
) -> Result<BTreeMap<GroupId, Part>, Error> {
    let mut builders = BTreeMap::<_, (&Topic, BatchBuilder)>::new();
    for Produce { topic, partition, record } in messages {
        let topic = topics.existing(topic)?;
        topic.check_producible()?;
        let place = match partition {
            Some(index) => topic.existing_partition((*index).into())?,
            None => topic.partition_of(record.key.as_deref().unwrap_or(random)),
        };
        let (_, builder) = builders.entry(place).or_insert((topic, BatchBuilder::default()));
        builder.push(&Record { timestamp: now_ms, ..record.clone() });
    }
    let mut parts = BTreeMap::<_, Part>::new();
    for ((partition, group), (topic, builder)) in builders {
        let named = |Error { code, text }| {
            Error::new(
                code,
                format!(
                    "partition {} of '{}' refuses the messages: {text}",
                    partition.index, topic.name
                ),
            )
        };
        let batch =
            batches::accept(builder.finish(Codec::None, Sequence::NONE), &topic.settings, now_ms)
                .map_err(named)?;
        parts
            .entry(group)
            .or_default()
            .writes
            .push(Messages { partition, time_ms: now_ms, batch }.into_write());
    }
    Ok(parts)
}

/// The part of the service group, and the number of each of its conditions. If a precondition fails, decide again on a newer state.
///
/// # Errors
/// A topic or partition does not exist, a topic has another id, or an advance is invalid.
pub fn advancing(
    state: &Reader,
    topics: &Topics,
    advances: &[Advance],
    now_ms: i64,
) -> Result<(Part, Vec<u32>), Error> {
    let (mut part, mut numbers) = (Part::default(), Vec::new());
    for (at, it) in advances.iter().enumerate() {
        let topic = topics.existing(&it.topic)?;
        it.check_topic_id(topic)?;
        part.preconditions.extend(topic.exists());
        let (id, _) = topic.existing_partition(it.partition.into())?;
        it.check(&advances[..at])?;
        let committed =
            Committed { offset: it.to, leader_epoch: -1, metadata: String::new(), time_ms: now_ms };
        groups::advance(
            &mut part,
            state,
            &it.group,
            it.from,
            &Offset { topic: id.topic, partition: id.index, committed },
        )?;
        numbers.resize(part.conditions.len(), it.condition);
    }
    Ok((part, numbers))
}

impl Advance {
    /// An offset in a deleted topic says nothing about the messages of a later one with its name.
    fn check_topic_id(&self, topic: &Topic) -> Result<(), Error> {
        if self.topic_id.is_none_or(|id| id == topic.id) {
            return Ok(());
        }
        let text = format!(
            "the topic '{}' has another id, because it was deleted and created again: read the new one from the group's offsets",
            topic.name
        );
        Err(Error::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, text))
    }

    fn check(&self, earlier: &[Self]) -> Result<(), Error> {
        let Self { group, topic, partition, from, to, .. } = self;
        let why = if group.is_empty() || !is_valid_name(group) {
            format!("the name of a consumer group has 1 to {NAME_BYTES_MAX} bytes")
        } else if !(0..*to).contains(from) {
            format!("it must go up, not from {from} to {to}; a group without an offset is at 0")
        } else if earlier
            .iter()
            .any(|it| (&it.group, &it.topic, &it.partition) == (group, topic, partition))
        {
            "the commit does that twice: advance it once".to_owned()
        } else {
            return Ok(());
        };
        Err(Error::new(
            ErrorCode::INVALID_REQUEST,
            format!("cannot advance the offset in partition {partition} of '{topic}': {why}"),
        ))
    }
}
