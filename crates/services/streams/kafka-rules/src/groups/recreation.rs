//! Keeps a group from using the offsets of a deleted topic in a new topic of the same name.
//!
//! Clients commit by a topic's name. Without these rules:
//!
//! 1. A member has read `orders` up to offset 100.
//! 2. An operator deletes `orders`, and creates it again.
//! 3. The member revokes its partitions, and commits 100 for `orders`.
//! 4. The next owner starts at 100, and skips the first messages of the new topic.
//!
//! So the coordinator ignores that offset, as if the deletion had removed it. No error code would do: clients either repeat the
//! commit until it succeeds, or pass the error on to the application. The member must also give up its position. With the consumer
//! protocol it does, because it revokes the old topic before it gets the new one. A classic group rebalances for it.

use super::subscription::{self, CONSUMER, TopicPartitions};
use super::{Join, Member, Record, State};
use crate::topics::Topics;
use std::collections::BTreeSet;
use synod_mvcc::Revision;
use synod_partitions::{PartitionId, TopicId};

/// The logged assignments of a group, beside the current topics.
pub(super) struct Assignments<'a> {
    pub(super) record: &'a Record,
    /// When those of a classic group were logged. They have only the names of topics.
    pub(super) revision: Revision,
    pub(super) topics: &'a Topics,
}

impl Assignments<'_> {
    /// The topics of a commit whose offsets may stem from a deleted topic.
    pub(super) fn recreated_among(
        &self,
        member_id: &str,
        partitions: &[PartitionId],
    ) -> BTreeSet<TopicId> {
        let Some(member) = self.record.member(member_id) else { return BTreeSet::new() };
        let mut topics: BTreeSet<_> = partitions.iter().map(|partition| partition.topic).collect();
        topics.retain(|topic| self.is_recreated(member, *topic));
        topics
    }

    /// Whether a stable classic group reads, or subscribes to, a topic that is newer than its assignments.
    ///
    /// Subscriptions count because a rebalance assigns nothing of a topic that is missing just then, and librdkafka does not
    /// notice if that topic soon returns.
    pub(super) fn need_rebalance(&self) -> bool {
        let Record { header, members, .. } = self.record;
        if header.state != State::Stable || header.uses_consumer_protocol() {
            return false;
        }
        let names = self.record.subscribed_topics().unwrap_or_default();
        let subscribed = names.iter().filter_map(|name| Some(self.topics.by_name(name)?.id));
        let assigned = members.iter().flat_map(|member| self.classic_topics(member));
        subscribed.chain(assigned).any(|topic| self.is_newer(topic))
    }

    /// Whether a cooperative classic member wants to keep the partitions of a deleted topic through a rebalance. It would keep its
    /// positions, too.
    pub(super) fn claims_recreated_topic(&self, join: &Join) -> bool {
        let Some(member) = self.record.member(&join.request.member_id) else { return false };
        let offers = join.request.protocols.iter();
        let owned = offers.filter_map(|offer| subscription::owned(&offer.metadata)).flatten();
        let claimed: BTreeSet<_> = owned.filter_map(|owned| self.resolve(&owned)).collect();
        claimed.into_iter().any(|topic| self.is_recreated(member, topic))
    }

    /// Whether `member` may mean a deleted topic when it uses the name of `topic`.
    fn is_recreated(&self, member: &Member, topic: TopicId) -> bool {
        if !self.record.header.uses_consumer_protocol() {
            return self.is_newer(topic) && self.classic_topics(member).any(|own| own == topic);
        }
        // Nothing has the name of a deleted topic any more, so this goes for every topic of which the member holds nothing.
        let held = &member.membership.held;
        let first = held.range(PartitionId { topic, index: 0 }..).next();
        let holds_topic = first.is_some_and(|(partition, _)| partition.topic == topic);
        !holds_topic && held.keys().any(|partition| self.topics.by_id(partition.topic).is_none())
    }

    fn is_newer(&self, topic: TopicId) -> bool {
        self.topics.created_at(topic).is_some_and(|created| created > self.revision)
    }

    /// The topics that now have the names of those that a classic consumer was assigned, or may still be revoking.
    fn classic_topics(&self, member: &Member) -> impl Iterator<Item = TopicId> {
        let mut named = Vec::new();
        if self.record.header.protocol_type == CONSUMER {
            named.extend(member.partitions());
            named.extend(subscription::owned(&member.metadata).unwrap_or_default());
        }
        named.into_iter().filter_map(|partitions| self.resolve(&partitions))
    }

    fn resolve(&self, (name, indexes): &TopicPartitions) -> Option<TopicId> {
        self.topics.by_name(name).filter(|_| !indexes.is_empty()).map(|topic| topic.id)
    }
}
