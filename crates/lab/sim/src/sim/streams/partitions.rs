//! Producers, retention and fetches, and the comparison of replicas with the reference log.

use super::{StreamEvent, Waiter};
use crate::history::Response;
use crate::network::StoreIndex;
use crate::scenario::SetupFault;
use crate::sim::{Checked, Sim};
use crate::streams::{
    Batch, Change, Contents, PARTITIONS, PartitionLog, Producer, SHARED_TOPIC,
    is_of_unknown_producer, offset_in, shared,
};
use crate::time::MILLISECOND;
use crate::violation::{Property, Violation};
use synod_consensus::GroupId;
use synod_kafka_rules::groups::State;
use synod_kafka_rules::producers::Resumptions;
use synod_partitions::{PartitionId, TopicId};

/// The longest time between two steps of a producer, and between two of retention, in microseconds.
const PRODUCE_EVERY: u64 = 120 * MILLISECOND;
const MAINTAIN_EVERY: u64 = 400 * MILLISECOND;
/// How long a producer waits for an offset before it sends its batches again, in microseconds.
const RESEND_AFTER: u64 = 500 * MILLISECOND;
/// The same at the end of a run, also after a failure. Quicker retries can keep a group with the smallest windows overloaded for ever.
const LAST_RESEND_AFTER: u64 = 2_000 * MILLISECOND;

impl Sim {
    fn partition_log(&mut self, group: GroupId) -> &mut PartitionLog {
        let log = self.streams.partition_logs.entry(group).or_default();
        log.follow(&self.reference_logs[&group]);
        log
    }

    fn propose_change(
        &mut self,
        waiter: Waiter,
        to: (StoreIndex, GroupId),
        change: Change,
    ) -> Checked {
        let command = change.command();
        self.partition_log(to.1).note_proposed(command.encode(), change);
        self.propose_for(waiter, to, command)
    }

    /// Returns a group that runs, as far as some store knows.
    fn any_data_group(&mut self) -> Result<GroupId, Violation> {
        let created = self.draw_created_group()?.map(|(group, _)| group);
        Ok(created.filter(|it| self.reference_logs.contains_key(it)).unwrap_or(GroupId::DEFAULT))
    }

    /// Returns the one topic of a group, beside the shared one, that is not dropped.
    fn own_topic(&mut self, group: GroupId) -> TopicId {
        let log = self.partition_log(group);
        let mut topics = (2..=u128::MAX).map(|number| TopicId(number.to_be_bytes()));
        topics.find(|topic| !log.is_dropped(*topic)).expect("few topics are dropped")
    }

    /// Replaces a producer by one with a new id, for any partition.
    fn begin_producer(&mut self, number: usize) -> Checked {
        let group = self.any_data_group()?;
        let shares = group == GroupId::DEFAULT && !self.streams.random.one_in(3);
        let topic = if shares { SHARED_TOPIC } else { self.own_topic(group) };
        let partition =
            PartitionId { topic, index: self.streams.random.below(PARTITIONS.into()) as u32 };
        let first_sequence = if self.streams.random.one_in(2) { 100 } else { 0 };
        let producer = Producer::new(
            self.streams.number() as i64,
            (group, partition),
            first_sequence,
            self.now,
        );
        self.streams.producers.insert(number, producer);
        Ok(())
    }

    fn resumptions(&mut self, place: StoreIndex) -> &mut Resumptions {
        self.streams.resumptions.entry((place, self.stores[place].incarnation)).or_default()
    }

    pub(super) fn producer_acts(&mut self, number: usize) -> Checked {
        self.stream_event_within(PRODUCE_EVERY, StreamEvent::Producer(number));
        let changes = self.streams.random.one_in(25);
        let current = self.streams.producers.get(&number);
        if current.is_none_or(|it| self.is_disbanding(it.group) || (changes && it.is_idle())) {
            self.begin_producer(number)?;
        }
        let group = self.streams.producers[&number].group;
        let leader = self.any_leader(group);
        let batches = if self.clients_active { self.streams.random.between(0, 3) } else { 0 };
        let producer = self.streams.producers.get_mut(&number).expect("it has begun");
        let resends = if self.clients_active {
            producer.leader.is_none() || self.now > producer.progressed.plus(RESEND_AFTER)
        } else {
            self.now > producer.progressed.plus(LAST_RESEND_AFTER)
        };
        if resends {
            producer.begin_again(leader, self.now);
        } else if producer.has_sent_all() {
            // Its next batches go to a new leader, while earlier ones are still open at the old one.
            producer.leader = leader.or(producer.leader);
        }
        (0..batches).for_each(|_| producer.add(self.streams.random.between(1, 3) as i32));
        let Some(place) = producer.leader else { return Ok(()) };
        let first_sequence = producer.first_sequence;
        producer.take_unsent().into_iter().try_for_each(|batch| {
            let waiter = Waiter::Append { producer: number, group, batch };
            let resumes = self.resumptions(place).arrived(batch.partition, batch.sequence(), 0)
                || self.scenario.setup_fault == SetupFault::ResumeAtOnce;
            // The first batch is lost, and later ones arrive.
            if batch.first_sequence == first_sequence && self.stream_fault(3) {
                return Ok(());
            }
            let change = if resumes { Change::Resume(batch) } else { Change::Append(batch) };
            self.propose_change(waiter, (place, group), change)
        })
    }

    pub(super) fn appended(
        &mut self,
        place: StoreIndex,
        number: usize,
        (group, batch): (GroupId, Batch),
        response: &Response,
    ) -> Checked {
        let log = self.partition_log(group);
        let (expected, is_dropped) = (log.place_of(batch), log.is_dropped(batch.partition.topic));
        let began_at = log.first_sequence(batch.partition, batch.producer_id);
        let mut offset = None;
        if let Response::Applied { index, applied } = response {
            offset = offset_in(applied);
            let is_new = expected.is_some_and(|it| it.0 == *index);
            if (is_new || offset.is_some()) && offset != expected.map(|it| it.1) {
                let detail =
                    format!("{batch:?} has {applied:?} at {index}, and is at {expected:?}");
                self.judge_streams(Property::Partitions, Err(detail))?;
            }
            self.counters.streams.duplicates += u64::from(offset.is_some() && !is_new);
            self.counters.streams.resumed += u64::from(
                is_new && began_at == Some(batch.first_sequence) && batch.first_sequence > 0,
            );
            // As if no id told that its producer is new.
            if is_of_unknown_producer(applied) {
                self.resumptions(place).refused(batch.partition, batch.sequence(), 0);
            }
        }
        let producer = self.streams.producers.get(&number).filter(|it| it.id == batch.producer_id);
        if producer.zip(began_at).is_some_and(|(it, began_at)| it.first_sequence != began_at) {
            let detail =
                format!("{producer:?}: the batch at {began_at:?} has overtaken its first one");
            self.judge_streams(Property::Partitions, Err(detail))?;
        }
        let is_lost = self.stream_fault(40);
        let producer = self.streams.producers.get_mut(&number);
        let Some(producer) = producer.filter(|it| it.id == batch.producer_id && !is_lost) else {
            return Ok(());
        };
        match (offset, response) {
            (Some(_), _) => {
                self.counters.streams.acknowledged +=
                    u64::from(producer.acknowledge(batch, self.now));
            }
            (None, _) if is_dropped => return self.begin_producer(number),
            // An earlier batch is missing, and its own failure or the timeout sends both again.
            (None, Response::Applied { .. }) => {}
            (None, _) => producer.leader = None,
        }
        Ok(())
    }

    pub(super) fn maintain_partitions(&mut self) -> Checked {
        self.stream_event_within(MAINTAIN_EVERY, StreamEvent::Maintain);
        let group = self.any_data_group()?;
        let place = self.streams.random.below(self.stores.len() as u64) as StoreIndex;
        self.check_partitions(place, group)?;
        let partitions = self.partition_log(group).partitions();
        if !self.clients_active || partitions.is_empty() {
            return Ok(());
        }
        let partition = *self.streams.random.pick(&partitions);
        let change = if self.streams.random.one_in(8) {
            self.counters.streams.dropped_topics += 1;
            Change::Drop(self.own_topic(group))
        } else {
            let end = self.partition_log(group).end(partition);
            Change::Trim(partition, self.streams.random.between(0, end as u64) as i64)
        };
        self.propose_change(Waiter::Nobody, (place, group), change)
    }

    /// Reads a partition on a store, compares it with the reference log, and returns its end there.
    pub(super) fn fetch(
        &mut self,
        (place, group): (StoreIndex, GroupId),
        partition: PartitionId,
    ) -> Result<i64, Violation> {
        let Some(state) = self.member(place, group).map(|it| it.published.clone()) else {
            return Ok(0);
        };
        let index = state.applied();
        let expected = self.partition_log(group).contents(partition, index);
        let error = i64::from(self.scenario.setup_fault == SetupFault::Canary);
        let found =
            Contents::read(&state, partition).map(|it| Contents { end: it.end + error, ..it });
        let has = match found {
            Ok(found) if found == expected => return Ok(found.end),
            Ok(found) => found.summary(),
            Err(fatal) => fatal.to_string(),
        };
        let detail = format!(
            "{partition:?} of {group:?} at {index}: the log has {}; store {} has {has}",
            expected.summary(),
            place + 1
        );
        self.judge_streams(Property::Partitions, Err(detail)).map(|()| expected.end)
    }

    /// Compares all partitions of a replica with the reference log.
    pub(crate) fn check_partitions(&mut self, place: StoreIndex, group: GroupId) -> Checked {
        if group == GroupId::DEFAULT {
            self.check_compacted(place)?;
        }
        if !self.streams.partition_logs.contains_key(&group) {
            return Ok(());
        }
        let partitions = self.partition_log(group).partitions();
        partitions.into_iter().try_for_each(|it| self.fetch((place, group), it).map(|_| ()))
    }

    /// Checks every replica, and the whole log of the consumer group.
    pub(crate) fn check_streams(&mut self) -> Checked {
        if !self.scenario.has_streams() {
            return Ok(());
        }
        for place in 0..self.stores.len() {
            self.hosted(place).into_iter().try_for_each(|it| self.check_partitions(place, it))?;
        }
        self.group_log().map(|_| ())
    }

    /// Returns what producers and consumers have yet to do.
    pub(crate) fn unfinished_streams(&mut self) -> Result<Option<String>, Violation> {
        if let Some(producer) = self.streams.producers.values().find(|it| !it.is_idle()) {
            return Ok(Some(format!("{producer:?} receives no offsets")));
        }
        if let Some(left) = self.unfinished_transactions() {
            return Ok(Some(left));
        }
        let log = self.partition_log(GroupId::DEFAULT);
        let ends: Vec<i64> = (0..PARTITIONS).map(|it| log.end(shared(it))).collect();
        let consumers = self.scenario.consumers;
        let log = self.group_log()?;
        let is_done = log.record.header.state == State::Stable
            && log.record.members.len() == consumers
            && log.offsets.iter().map(|it| it.committed.offset).eq(ends.iter().copied());
        Ok((!is_done).then(|| format!("{:?} has {:?} of {ends:?}", log.record, log.offsets)))
    }
}
