//! Gives the new partitions of a topic to a classic group whose leader is a static member.
//!
//! In a classic group, the leader notices new partitions, and joins again. Without these rules:
//!
//! 1. A static leader restarts, and continues in its generation without assigning.
//! 2. An operator adds a partition.
//! 3. A client before `JoinGroup` 9 takes another member for the leader, so it does not watch the topic. No member reads the partition.
//!
//! A newer client does watch, but only for changes after its restart.

use super::recreation::Assignments;
use super::subscription::CONSUMER;
use super::{Join, Member, State};
use crate::topics::Topic;
use std::collections::BTreeMap;

impl Assignments<'_> {
    /// Whether a topic has grown since the static leader assigned it.
    ///
    /// A leader with old metadata leaves the new partitions out again. That causes no further rebalance: it has just assigned,
    /// so it watches the topic.
    pub(super) fn have_been_outgrown(&self) -> bool {
        let is_changed = |topic: &Topic| self.topics.changed_at(topic.id) > Some(self.revision);
        self.static_leader().is_some() && self.lack_last_partition(is_changed)
    }

    /// Whether the leader restarts before it has noticed new partitions. Its next process would never notice them.
    pub(super) fn are_outdated_at_restart(&self, join: &Join) -> bool {
        let is_its_instance = |leader: &Member| leader.instance == join.request.group_instance_id;
        join.request.member_id.is_empty()
            && self.static_leader().is_some_and(is_its_instance)
            && self.lack_last_partition(|_| true)
    }

    /// The leader of a stable classic group of consumers, if it is a static member.
    fn static_leader(&self) -> Option<&Member> {
        let header = &self.record.header;
        let is_classic = header.protocol_type == CONSUMER && !header.uses_consumer_protocol();
        if !is_classic || header.state != State::Stable {
            return None;
        }
        self.record.member(&header.leader).filter(|leader| leader.instance.is_some())
    }

    /// Whether no member has the last partition of an assigned topic that `counts`.
    fn lack_last_partition(&self, counts: impl Fn(&Topic) -> bool) -> bool {
        let mut highest = BTreeMap::new();
        for (name, indexes) in self.record.members.iter().flat_map(Member::partitions) {
            let known = highest.entry(name).or_insert(None);
            *known = indexes.into_iter().max().max(*known);
        }
        highest.into_iter().any(|(name, index)| {
            let (Some(topic), Some(index)) = (self.topics.by_name(&name), index) else {
                return false;
            };
            counts(topic) && topic.partition(index.saturating_add(1)).is_some()
        })
    }
}
