//! Streams in a run: their events, and the requests that stores make for them.

mod compacted;
mod consumers;
mod coordinators;
mod feeds;
mod late_requests;
mod orders;
mod partitions;
mod transactional;

use super::{Checked, REQUEST_TIMEOUT, Sim, Waiting};
use crate::history::{ClientRequest, Response};
use crate::network::StoreIndex;
use crate::random::Random;
use crate::scenario::Scenario;
use crate::schedule::Event;
use crate::streams::{Batch, Consumer, GroupLog, KeyedLog, PartitionLog, Producer};
use crate::violation::{Property, Violation};
use coordinators::{Asked, Term};
use late_requests::LateRequest;
use std::collections::BTreeMap;
use synod_consensus::GroupId;
use synod_group::{Input, Proposal};
use synod_kafka_rules::compaction::Round;
use synod_kafka_rules::groups;
use synod_kafka_rules::producers::Resumptions;
use synod_kafka_rules::transactions::{Ending, Holder};
use synod_mvcc::{Command, Reader, Revision};
use transactional::Transactional;

/// The client that the history names for all requests of streams.
const CLIENT: usize = 2_000;

pub(crate) struct Streams {
    random: Random,
    /// False once consumers have read everything: then all clients and coordinators stop.
    pub is_active: bool,
    producers: BTreeMap<usize, Producer>,
    /// What each store remembers of unknown producers, in each incarnation.
    resumptions: BTreeMap<(StoreIndex, u64), Resumptions>,
    consumers: Vec<Consumer>,
    /// The coordinator on each store.
    terms: BTreeMap<StoreIndex, Term>,
    /// The last number that a term, a ticket, a member or a producer has taken.
    numbered: u64,
    partition_logs: BTreeMap<GroupId, PartitionLog>,
    group_log: Option<GroupLog>,
    transactional: Vec<Transactional>,
    /// The round of compaction on each store.
    rounds: BTreeMap<StoreIndex, Round>,
    keyed_log: Option<KeyedLog>,
    /// The last one runs.
    feeds: Vec<feeds::SimulatedFeed>,
}

impl Streams {
    pub(super) fn new(scenario: &Scenario, random: &Random) -> Self {
        Self {
            random: random.split("streams"),
            is_active: scenario.has_streams(),
            producers: BTreeMap::new(),
            resumptions: BTreeMap::new(),
            consumers: (0..scenario.consumers).map(Consumer::new).collect(),
            terms: BTreeMap::new(),
            numbered: 1,
            partition_logs: BTreeMap::new(),
            group_log: None,
            transactional: (0..scenario.transactional_producers).map(Transactional::new).collect(),
            rounds: BTreeMap::new(),
            keyed_log: None,
            feeds: Vec::new(),
        }
    }

    fn number(&mut self) -> u64 {
        self.numbered += 1;
        self.numbered
    }
}

/// An event of streams.
#[derive(Clone, Debug)]
pub enum StreamEvent {
    /// A producer sends a batch, or begins again with the first that has no offset.
    Producer(usize),
    /// A store trims a partition, drops a topic, or serves a fetch.
    Maintain,
    /// A consumer takes the step with this number, or gives up waiting for its response.
    Consumer(usize, u64),
    /// A consumer's request reaches a store.
    Request(StoreIndex, Box<Asked>),
    /// A store proposes the command that its coordinator has permitted.
    Commit(StoreIndex, Box<Asked>, Command),
    /// The response to a step reaches a consumer.
    Response(usize, u64, groups::Response),
    /// A store looks whether it coordinates, and ends sessions.
    Coordinate(StoreIndex),
    /// A transactional producer takes the step with this number, or gives up waiting for its response.
    Transactional(usize, u64),
    /// A store may find an earlier request of a transactional producer in its socket.
    LateRequest(Box<LateRequest>),
    /// A store writes markers, aborts transactions, or compacts.
    Finish,
    /// A store takes a step of the change feed.
    Follow,
    /// A store proposes a command that it has decided on a while ago.
    Propose(StoreIndex, Waiter, Box<Command>),
    /// A store goes on after a proposal or a linearization. The number is its incarnation.
    Ended(StoreIndex, u64, Waiter, Box<Response>),
}

impl StreamEvent {
    pub(crate) fn processed_by(&self) -> Option<StoreIndex> {
        match self {
            Self::Request(place, _)
            | Self::Commit(place, ..)
            | Self::Coordinate(place)
            | Self::Propose(place, ..)
            | Self::Ended(place, ..) => Some(*place),
            Self::Producer(_)
            | Self::Transactional(..)
            | Self::LateRequest(_)
            | Self::Finish
            | Self::Follow
            | Self::Maintain
            | Self::Consumer(..)
            | Self::Response(..) => None,
        }
    }
}

/// Who waits for a proposal or a linearization.
#[derive(Clone, Debug)]
pub enum Waiter {
    Append {
        producer: usize,
        group: GroupId,
        batch: Batch,
    },
    Claim {
        term: u64,
    },
    Round {
        term: u64,
    },
    Commit(Box<Asked>),
    OffsetFetch {
        consumer: usize,
        turn: u64,
    },
    /// A step of a transactional producer: for its command with the holder after it, or else for a confirmed state.
    Transactional {
        producer: usize,
        turn: u64,
        holder: Option<Holder>,
        claim: Revision,
    },
    LateRequest(Box<LateRequest>),
    Markers(Vec<Ending>),
    Compaction(Box<Round>),
    Nobody,
}

impl Sim {
    pub(super) fn begin_streams(&mut self) {
        if self.scenario.transaction_kinds.messages {
            self.stream_event_within(300_000, StreamEvent::Follow);
        }
        if !self.scenario.has_streams() {
            return;
        }
        let producers = (0..self.scenario.producers).map(StreamEvent::Producer);
        let consumers = (0..self.scenario.consumers).map(|it| StreamEvent::Consumer(it, 0));
        let stores = (0..self.stores.len()).map(StreamEvent::Coordinate);
        for event in producers.chain(consumers).chain(stores).chain([StreamEvent::Maintain]) {
            self.stream_event_within(300_000, event);
        }
        for producer in 0..self.scenario.transactional_producers {
            self.stream_event_within(300_000, StreamEvent::Transactional(producer, 0));
            self.stream_event_within(300_000, StreamEvent::Finish);
        }
    }

    fn stream_event_within(&mut self, micros: u64, event: StreamEvent) {
        let delay = self.streams.random.between(1, micros);
        self.schedule.add(self.now.plus(delay), Event::Streams(event));
    }

    pub(super) fn stream_event(&mut self, event: StreamEvent) -> Checked {
        match event {
            StreamEvent::Follow => self.follow_feed(),
            _ if !self.streams.is_active => Ok(()),
            StreamEvent::Producer(producer) => self.producer_acts(producer),
            StreamEvent::Maintain => self.maintain_partitions(),
            StreamEvent::Consumer(consumer, turn) => self.consumer_acts(consumer, turn),
            StreamEvent::Request(place, asked) => self.ask_coordinator(place, *asked),
            StreamEvent::Commit(place, asked, command) => {
                self.propose_for(Waiter::Commit(asked), (place, GroupId::DEFAULT), command)
            }
            StreamEvent::Response(consumer, turn, response) => {
                self.consumer_receives(consumer, turn, |it| it.receive(response));
                Ok(())
            }
            StreamEvent::Coordinate(place) => self.coordinate(place),
            StreamEvent::Transactional(producer, turn) => self.transactional_acts(producer, turn),
            StreamEvent::LateRequest(late) => self.serve_late(late),
            StreamEvent::Finish => self.maintain_compacted(),
            StreamEvent::Propose(place, waiter, command) => {
                self.propose_for(waiter, (place, GroupId::DEFAULT), *command)
            }
            StreamEvent::Ended(place, incarnation, ..) if !self.runs(place, incarnation) => Ok(()),
            StreamEvent::Ended(place, _, waiter, response) => match waiter {
                Waiter::Append { producer, group, batch } => {
                    self.appended(place, producer, (group, batch), &response)
                }
                Waiter::Claim { term } => self.claim_ended(place, term, *response),
                Waiter::Round { term } => self.round_ended(place, term, *response),
                Waiter::Commit(asked) => self.committed(place, *asked, *response),
                Waiter::OffsetFetch { consumer, turn } => {
                    self.fetch_offsets(place, (consumer, turn), &response)
                }
                Waiter::Transactional { producer, turn, holder, claim } => {
                    self.transactional_receives((place, claim), (producer, turn), holder, &response)
                }
                Waiter::LateRequest(late) => self.late_request_ended(&late, &response),
                Waiter::Markers(endings) => self.markers_ended(place, &endings, &response),
                Waiter::Compaction(mut round) => {
                    if let Response::Applied { applied, .. } = &*response
                        && let Ok(reply) = &applied.result
                    {
                        round.note_reply(reply);
                    }
                    self.streams.rounds.insert(place, *round);
                    Ok(())
                }
                Waiter::Nobody => Ok(()),
            },
        }
    }

    /// Proposes a command. It is part of the history, so its result is compared with the reference model's.
    fn propose_for(
        &mut self,
        waiter: Waiter,
        (place, group): (StoreIndex, GroupId),
        command: Command,
    ) -> Checked {
        if self.member(place, group).is_none() {
            return Ok(());
        }
        let (request, payload) = (self.number(), command.encode());
        let deadline = self.stores[place].now(self.now).after(REQUEST_TIMEOUT);
        let invoked = ClientRequest::Command { command, origin: None };
        let operation = self.history.invoke(CLIENT, group, invoked, self.now);
        self.waiting.insert((place, request), Waiting::Streams(waiter, Some(operation)));
        self.propose(place, group, Proposal::new(request, payload, deadline), operation)
    }

    /// Proposes a command to the default group soon, or during the fault phase after a stall.
    fn propose_later(&mut self, waiter: Waiter, place: StoreIndex, command: Command) {
        let delay = if self.stream_fault(12) { 2_000_000 } else { 1 };
        self.stream_event_within(delay, StreamEvent::Propose(place, waiter, command.into()));
    }

    /// A store with the default group and its state: mostly a leader, and otherwise any, however far it lags.
    fn any_replica(&mut self) -> Option<(StoreIndex, Reader)> {
        let any = self.streams.random.below(self.stores.len() as u64) as StoreIndex;
        let place = if self.stream_fault(4) { any } else { self.any_leader(GroupId::DEFAULT)? };
        Some((place, self.member(place, GroupId::DEFAULT)?.published.clone()))
    }

    fn now_ms(&self) -> i64 {
        (self.now.0 / 1_000) as i64
    }

    fn keyed_log(&mut self) -> &mut KeyedLog {
        self.streams.keyed_log.get_or_insert_default()
    }

    fn linearize_for(&mut self, waiter: Waiter, place: StoreIndex) -> Checked {
        let request = self.number();
        let deadline = self.stores[place].now(self.now).after(REQUEST_TIMEOUT);
        self.waiting.insert((place, request), Waiting::Streams(waiter, None));
        self.input(place, GroupId::DEFAULT, Input::Read { request, deadline })
    }

    pub(super) fn on_stream_response(
        &mut self,
        place: StoreIndex,
        (waiter, operation): (Waiter, Option<usize>),
        response: Response,
    ) {
        if let Some(operation) = operation {
            self.history.end(operation, response.clone(), self.now);
        }
        let ended =
            StreamEvent::Ended(place, self.stores[place].incarnation, waiter, response.into());
        self.schedule.add(self.now, Event::Streams(ended));
    }

    /// Returns a store that claims to lead a group, rightly or not, as Metadata might name it.
    fn any_leader(&mut self, group: GroupId) -> Option<StoreIndex> {
        let leaders: Vec<_> = (0..self.stores.len()).filter(|it| self.leads(*it, group)).collect();
        (!leaders.is_empty()).then(|| *self.streams.random.pick(&leaders))
    }

    /// Returns true one time in `odds` during the fault phase.
    fn stream_fault(&mut self, odds: u64) -> bool {
        self.faults_active && self.streams.random.one_in(odds)
    }

    fn judge_streams(&self, property: Property, judged: Result<(), String>) -> Checked {
        self.unless_muted(judged.map_err(|detail| Violation { property, at: self.now, detail }))
    }
}
