//! Consumers take one step after the other. During the fault phase they also leave, restart and stall.

use super::coordinators::Asked;
use super::{StreamEvent, Waiter};
use crate::history::Response;
use crate::network::StoreIndex;
use crate::schedule::Event;
use crate::sim::{Checked, Sim};
use crate::streams::{CONSUMER_GROUP, Consumer, Phase, SHARED_TOPIC, shared};
use crate::time::{MILLISECOND, SECOND};
use synod_consensus::GroupId;
use synod_group::Outcome;
use synod_kafka_rules::groups::{self, Request};

/// The longest time between two steps, in microseconds.
const STEP_EVERY: u64 = 80 * MILLISECOND;
/// The longest stall, in microseconds: longer than a session.
const STALL_MAX: u64 = 3 * SECOND;
/// How long consumers wait for a response, and for that to a join or a sync, in microseconds.
const TIMEOUT: u64 = 700 * MILLISECOND;
const REBALANCE_TIMEOUT: u64 = 2 * SECOND;

impl Sim {
    pub(super) fn consumer_acts(&mut self, number: usize, turn: u64) -> Checked {
        if self.streams.consumers[number].turn != turn {
            return Ok(());
        }
        let (leader, restarts) = (self.any_leader(GroupId::DEFAULT), self.stream_fault(150));
        let consumer = &mut self.streams.consumers[number];
        if restarts {
            consumer.forget();
        }
        if consumer.is_waiting || consumer.coordinator.is_none() {
            consumer.coordinator = leader;
        }
        let (mut coordinator, phase) = (consumer.coordinator, consumer.phase.clone());
        let terms: Vec<StoreIndex> = self.streams.terms.keys().copied().collect();
        if terms.len() > 1 && self.stream_fault(8) {
            // As after a response from a node with an old route.
            coordinator = Some(*self.streams.random.pick(&terms));
        }
        let Some(place) = coordinator.filter(|place| self.is_up(*place)) else {
            self.consumer_receives(number, turn, |it| it.coordinator = None);
            return Ok(());
        };
        let is_rebalancing = matches!(phase, Phase::Join | Phase::Sync(_));
        let timeout = self.now.plus(if is_rebalancing { REBALANCE_TIMEOUT } else { TIMEOUT });
        let (turn, random) = (turn + 1, self.streams.number().into());
        self.schedule.add(timeout, Event::Streams(StreamEvent::Consumer(number, turn)));
        let (leaves, commits) = (self.stream_fault(150), self.streams.random.one_in(3));
        if commits && phase == Phase::Consume {
            self.consume(number, place)?;
        }
        let consumer = &mut self.streams.consumers[number];
        (consumer.turn, consumer.is_waiting) = (turn, true);
        let (from, generation) = (consumer.identity.clone(), consumer.generation);
        let claims = (from.clone(), generation);
        let request = match phase {
            Phase::Join => consumer.join(random),
            Phase::Sync(assignments) => consumer.sync(assignments),
            Phase::FetchOffsets => {
                return self.linearize_for(Waiter::OffsetFetch { consumer: number, turn }, place);
            }
            Phase::Consume if leaves => Request::Leave(vec![from]),
            Phase::Consume if commits => {
                Request::Commit { from, generation, partitions: Vec::new(), is_retry: false }
            }
            Phase::Consume => Request::Heartbeat(from, generation),
        };
        let asked = Asked { consumer: number, turn, claims, request, offsets: consumer.offsets() };
        let delay = if self.stream_fault(60) { STALL_MAX } else { MILLISECOND };
        self.stream_event_within(delay, StreamEvent::Request(place, Box::new(asked)));
        Ok(())
    }

    /// Reads a consumer's partitions up to their ends on a store.
    fn consume(&mut self, number: usize, place: StoreIndex) -> Checked {
        let partitions: Vec<u32> =
            self.streams.consumers[number].positions.keys().copied().collect();
        for partition in partitions {
            let end = self.fetch((place, GroupId::DEFAULT), shared(partition))?;
            self.streams.consumers[number]
                .positions
                .entry(partition)
                .and_modify(|it| *it = end.max(*it));
        }
        Ok(())
    }

    /// Ends a consumer's step, unless it has given up on it.
    pub(super) fn consumer_receives(
        &mut self,
        number: usize,
        turn: u64,
        receive: impl FnOnce(&mut Consumer),
    ) {
        let consumer = &mut self.streams.consumers[number];
        if consumer.turn == turn {
            receive(consumer);
            (consumer.turn, consumer.is_waiting) = (turn + 1, false);
            let delay = if self.stream_fault(100) { STALL_MAX } else { STEP_EVERY };
            self.stream_event_within(delay, StreamEvent::Consumer(number, turn + 1));
        }
    }

    pub(super) fn fetch_offsets(
        &mut self,
        place: StoreIndex,
        (number, turn): (usize, u64),
        response: &Response,
    ) -> Checked {
        let is_ready = *response == Response::Ended(Outcome::ReadReady);
        let Some(member) = self.member(place, GroupId::DEFAULT).filter(|_| is_ready) else {
            self.consumer_receives(number, turn, |it| it.coordinator = None);
            return Ok(());
        };
        let offsets = groups::offsets(&member.published, CONSUMER_GROUP);
        let offsets = offsets.map_err(|it| self.broken(it.to_string()))?;
        self.consumer_receives(number, turn, |consumer| {
            for it in offsets.iter().filter(|it| it.topic == SHARED_TOPIC) {
                consumer.positions.entry(it.partition).and_modify(|at| *at = it.committed.offset);
            }
            consumer.phase = Phase::Consume;
        });
        Ok(())
    }
}
