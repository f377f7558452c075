//! What the log knows of a member of a group of the consumer protocol: its subscription, its epoch and its partitions.

use super::Assignor;
use super::keys::int32;
use std::collections::{BTreeMap, BTreeSet};
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_partitions::{PartitionId, TopicId};

/// A set of partitions, ordered by topic.
pub type Partitions = BTreeSet<PartitionId>;

/// The epoch of a heartbeat that joins.
pub(super) const JOINING: i32 = 0;
/// The epoch of a heartbeat that leaves for good.
pub(super) const LEAVING: i32 = -1;
/// The epoch of a static member that has left, and whose instance may return.
pub(super) const RESTARTING: i32 = -2;

/// The topics that a member wants, and how it wants them divided.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Subscription {
    /// The topics that it has named.
    pub names: BTreeSet<String>,
    /// Its regular expression; empty for none.
    pub pattern: String,
    /// The topics that match the pattern, and that the member's user may see.
    pub matched: BTreeSet<String>,
    /// The assignor that it prefers.
    pub assignor: Option<Assignor>,
}

impl Subscription {
    /// The names of all its topics. They need not exist.
    pub fn topics(&self) -> impl Iterator<Item = &String> {
        self.names.union(&self.matched)
    }
}

/// A member's place in a group of the consumer protocol. In a classic group it has the default value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Membership {
    /// The epoch of the last target for which it has nothing left to revoke; -2 while a static member restarts.
    pub epoch: i32,
    /// The epoch that it still uses if it has missed a response.
    pub(super) previous_epoch: i32,
    /// Its `client.rack`.
    pub rack: Option<String>,
    /// What it wants.
    pub subscription: Subscription,
    /// The partitions that no other member can get, each with the member's epoch in which it got it.
    pub(super) held: BTreeMap<PartitionId, i32>,
    /// The held partitions that the member must revoke.
    pub(super) revoking: Partitions,
    /// The partitions that the assignor wants it to have.
    pub target: Partitions,
}

impl Membership {
    /// The partitions that it may use.
    pub fn assigned(&self) -> impl Iterator<Item = PartitionId> {
        self.held.keys().copied().filter(|partition| !self.revoking.contains(partition))
    }

    /// Whether it has exactly its target of this epoch.
    pub(super) fn is_reconciled(&self, epoch: i32) -> bool {
        // A member that has reached an epoch holds nothing outside of that epoch's target.
        self.epoch == epoch && self.held.len() == self.target.len()
    }

    /// Whether a commit that was sent in `epoch` counts. An earlier epoch does for partitions that it has held ever since (KIP-1251).
    pub(super) fn may_commit(&self, epoch: i32, partitions: &[PartitionId]) -> bool {
        let was_held = |partition| self.held.get(partition).is_some_and(|since| *since <= epoch);
        epoch > JOINING
            && (epoch == self.epoch || (epoch < self.epoch && partitions.iter().all(was_held)))
    }

    /// At least the size of its record without partitions.
    pub(super) fn base_bytes(&self) -> usize {
        let Subscription { names, pattern, matched, .. } = &self.subscription;
        let texts = names.iter().chain(matched).chain([pattern]).chain(&self.rack);
        texts.map(|text| text.len() + 2).sum::<usize>() + 48
    }

    pub(super) fn write(&self, out: &mut Writer) {
        out.signed(self.epoch.into()).signed(self.previous_epoch.into());
        out.string(self.rack.as_deref().unwrap_or_default());
        out.string(self.subscription.assignor.map_or("", Assignor::name));
        out.string(&self.subscription.pattern);
        write_names(out, &self.subscription.names);
        write_names(out, &self.subscription.matched);
        write_partitions(out, self.target.iter().copied());
        write_partitions(out, self.held.keys().copied());
        for (partition, since) in &self.held {
            out.signed((*since).into()).bool(self.revoking.contains(partition));
        }
    }

    pub(super) fn read(fields: &mut Fields) -> Result<Self, DecodeError> {
        let mut membership = Self {
            epoch: int32(fields)?,
            previous_epoch: int32(fields)?,
            rack: Some(fields.string()?).filter(|rack| !rack.is_empty()),
            subscription: Subscription {
                assignor: Assignor::named(&fields.string()?),
                pattern: fields.string()?,
                names: read_names(fields)?,
                matched: read_names(fields)?,
            },
            target: read_partitions(fields)?,
            ..Self::default()
        };
        for partition in read_partitions(fields)? {
            membership.held.insert(partition, int32(fields)?);
            if fields.bool()? {
                membership.revoking.insert(partition);
            }
        }
        Ok(membership)
    }
}

/// The numbers of these partitions in each of their topics, as the protocol has them.
pub fn by_topic(partitions: impl Iterator<Item = PartitionId>) -> BTreeMap<TopicId, Vec<i32>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for partition in partitions {
        topics.entry(partition.topic).or_default().push(partition.index.cast_signed());
    }
    topics
}

/// The partitions with these numbers.
pub(super) fn of_topic(topic: TopicId, indexes: &[i32]) -> impl Iterator<Item = PartitionId> {
    indexes.iter().map(move |index| PartitionId { topic, index: index.cast_unsigned() })
}

fn write_names(out: &mut Writer, names: &BTreeSet<String>) {
    out.varint(names.len() as u64);
    for name in names {
        out.string(name);
    }
}

fn read_names(fields: &mut Fields) -> Result<BTreeSet<String>, DecodeError> {
    (0..fields.count("topics")?).map(|_| fields.string()).collect()
}

fn write_partitions(out: &mut Writer, partitions: impl Iterator<Item = PartitionId>) {
    let topics = by_topic(partitions);
    out.varint(topics.len() as u64);
    for (topic, indexes) in topics {
        out.raw(&topic.0).varint(indexes.len() as u64);
        for index in indexes {
            out.signed(index.into());
        }
    }
}

fn read_partitions(fields: &mut Fields) -> Result<Partitions, DecodeError> {
    let mut partitions = Partitions::new();
    for _ in 0..fields.count("topics")? {
        let topic = TopicId(fields.take(16)?.as_ref().try_into().expect("16 bytes were taken"));
        for _ in 0..fields.count("partitions")? {
            partitions.insert(PartitionId { topic, index: int32(fields)?.cast_unsigned() });
        }
    }
    Ok(partitions)
}
