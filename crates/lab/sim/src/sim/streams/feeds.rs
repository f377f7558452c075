//! Change feeds of the default key space. Any store takes their steps, from states however old. Clients compact without waiting for
//! them, so they often stop, and another one begins.

use super::{StreamEvent, Waiter};
use crate::scenario::SetupFault;
use crate::sim::{Checked, Sim};
use crate::streams::Contents;
use crate::time::MILLISECOND;
use crate::violation::{Property, Violation};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_feed_rules::{Follower, Interruption, Lane, Position};
use synod_kafka_rules::feed::{Feed, Start, State};
use synod_kafka_rules::replicas::Replicas;
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::Topic;
use synod_kafka_wire::records;
use synod_mvcc::{Commit, Event, Reader, Revision, TransactionCommand};
use synod_partitions::{PartitionId, TopicId};

/// The longest time between two steps, in microseconds.
const STEP_EVERY: u64 = 60 * MILLISECOND;

/// The keys of clients, without the ids of commits.
const PREFIX: &str = "k";

/// Key, value and revision.
type Change = (Bytes, Option<Bytes>, Bytes);

pub(super) struct SimulatedFeed {
    topic: Topic,
    /// What its consumers were promised.
    start: Start,
}

impl SimulatedFeed {
    fn follower(&self, group: GroupId, data: &Reader) -> Result<Follower, Interruption> {
        let stored =
            data.get_and_cache(Position::key(&self.topic, GroupId::DEFAULT))?.map(|it| it.value);
        Follower::new(
            Arc::new(self.topic.clone()),
            Lane { source: GroupId::DEFAULT, target: group },
            stored,
        )
    }

    /// What a partition must have up to a revision, by the whole history.
    fn expected(
        &self,
        history: &[Event],
        partition: PartitionId,
        through: Revision,
    ) -> Vec<Change> {
        let own = history.iter().filter(|it| {
            it.key().starts_with(PREFIX.as_bytes())
                && self.topic.partition_of(it.key()).0 == partition
        });
        let (before, after): (Vec<_>, Vec<_>) =
            own.partition(|it| it.revision() < self.start.revision);
        let newest: BTreeMap<_, _> = before.into_iter().map(|it| (it.key(), it)).collect();
        let snapshot = newest
            .into_values()
            .filter(|it| self.start.has_snapshot && matches!(it, Event::Put(_)));
        let change = |event: &Event| {
            let value = if let Event::Put(put) = event { Some(put.value.clone()) } else { None };
            (event.key().clone(), value, event.revision().0.to_string().into())
        };
        snapshot.chain(after).filter(|it| it.revision() <= through).map(change).collect()
    }

    /// Returns the number of messages.
    fn check(
        &self,
        history: &[Event],
        (index, group): (u32, GroupId),
        data: &Reader,
    ) -> Result<u64, String> {
        let partition = PartitionId { topic: self.topic.id, index };
        let position =
            self.follower(group, data).map_err(|it| format!("{it:?}"))?.position().clone();
        // A snapshot of so few keys takes one step.
        let through = if position.is_in_snapshot() { Revision(0) } else { position.revision() };
        let (found, expected) =
            (changes_in(data, partition), self.expected(history, partition, through));
        if found.as_ref() != Some(&expected) {
            return Err(format!(
                "the feed from {:?} to {position:?} has {found:?} instead of {expected:?}",
                self.start
            ));
        }
        Ok(expected.len() as u64)
    }
}

fn changes_in(data: &Reader, partition: PartitionId) -> Option<Vec<Change>> {
    let mut changes = Vec::new();
    for stored in Contents::read(data, partition).ok()?.batches {
        for record in records::read(stored.batch.bytes(), usize::MAX).ok()? {
            let mut record = record.ok()?;
            changes.push((record.key?, record.value, record.headers.pop()?.value?));
        }
    }
    Some(changes)
}

impl Sim {
    pub(super) fn follow_feed(&mut self) -> Checked {
        if !self.clients_active {
            return Ok(());
        }
        self.stream_event_within(STEP_EVERY, StreamEvent::Follow);
        let Some((place, source)) = self.any_replica() else { return Ok(()) };
        if self.streams.feeds.is_empty() {
            self.begin_feed(&source);
        }
        let last = self.streams.feeds.len() - 1;
        let group = *self.streams.random.pick(&self.streams.feeds[last].topic.partitions);
        let (data, now_ms) =
            (self.member(place, group).map(|it| it.published.clone()), self.now_ms());
        let (feed, fault) = (&mut self.streams.feeds[last], self.scenario.setup_fault);
        // A node follows only from a state that has the feed's start.
        let Some(data) = data.filter(|_| source.revision().next() >= feed.start.revision) else {
            return Ok(());
        };
        match feed.follower(group, &data).and_then(|mut it| it.step(&source, now_ms, true)) {
            Ok(None) => {}
            Ok(Some(mut step)) => {
                step.part.conditions.retain(|_| fault != SetupFault::FollowUnchecked);
                let commit =
                    TransactionCommand::Commit(Commit { part: step.part, ..Commit::default() });
                self.propose_for(Waiter::Nobody, (place, group), commit.into())?;
            }
            Err(Interruption::Stop(_)) if fault == SetupFault::SkipCompacted => {
                let start = &mut feed.topic.feed.as_mut().expect("it is a feed").start;
                *start = Start {
                    epoch: start.epoch + 1,
                    revision: source.compact_revision().next(),
                    has_snapshot: false,
                    ..*start
                };
            }
            Err(Interruption::Stop(_)) => self.begin_feed(&source),
            Err(Interruption::Retry(why)) => return Err(self.broken(why)),
        }
        Ok(())
    }

    fn begin_feed(&mut self, source: &Reader) {
        let (revision, has_snapshot) = (source.revision().next(), self.streams.random.one_in(2));
        let start = Start { epoch: 0, cluster: 1, group: GroupId::DEFAULT, revision, has_snapshot };
        let [name, key_space, user, source_user] = Default::default();
        let feed = Some(Feed {
            table: None,
            channel: None,
            key_space,
            source: PREFIX.into(),
            start,
            user,
            source_user,
            keep_history_ms: 0,
            state: State::Running,
        });
        let partitions = self
            .key_spaces()
            .into_iter()
            .filter(|it| *it != GroupId::DEFAULT)
            .cycle()
            .take(3)
            .collect();
        let id = TopicId(u128::from(self.streams.number()).to_be_bytes());
        let topic = Topic {
            name,
            id,
            partitions,
            settings: Settings::default(),
            created_ms: Some(0),
            quota_bytes: None,
            replicas: Replicas::default(),
            feed,
        };
        self.streams.feeds.push(SimulatedFeed { topic, start });
    }

    /// Compares every replica of every feed with the history of the source. Returns the number of messages.
    pub(crate) fn check_feeds(&self, history: &[Event]) -> Result<u64, Violation> {
        let mut messages = 0;
        for feed in &self.streams.feeds {
            for place in (0..).zip(feed.topic.partitions.iter().copied()) {
                let checked =
                    self.replicas(place.1).try_fold(0, |_, data| feed.check(history, place, &data));
                messages += checked.map_err(|detail| Violation {
                    property: Property::Feeds,
                    at: self.now,
                    detail,
                })?;
            }
        }
        Ok(messages)
    }
}
