//! The store that leads the default group runs the coordinator of consumer groups, as a node does. During the fault phase it
//! may take seconds to notice that it no longer leads, so several coordinators run at once.

use super::{StreamEvent, Waiter};
use crate::history::Response;
use crate::network::StoreIndex;
use crate::scenario::SetupFault;
use crate::sim::{Checked, Sim};
use crate::streams::{CONSUMER_GROUP, GroupLog};
use crate::time::MILLISECOND;
use crate::violation::{Property, Violation};
use std::collections::BTreeMap;
use synod_consensus::{GroupId, Instant};
use synod_group::Outcome;
use synod_kafka_rules::groups::{
    self, Coordinator, Effect, Identity, Offset, Request, Ticket, took_effect,
};
use synod_kafka_wire::ErrorCode;
use synod_mvcc::{Command, Reader, Revision};

/// The coordinator's clock runs so many times as fast as its store's, so that sessions end within a run.
const CLOCK_RATE: u64 = 4;
/// The longest time between two looks of a store, in microseconds.
const LOOK_EVERY: u64 = 100 * MILLISECOND;
/// The longest time between a permit and the proposal of its offsets, in microseconds.
const COMMIT_DELAY_MAX: u64 = 3_000 * MILLISECOND;

/// A consumer's request.
#[derive(Clone, Debug)]
pub struct Asked {
    pub consumer: usize,
    pub turn: u64,
    /// Who the consumer believed to be, and in which generation.
    pub claims: (Identity, i32),
    pub request: Request,
    /// What it commits, if the request is a commit.
    pub offsets: Vec<Offset>,
}

pub(super) struct Term {
    number: u64,
    incarnation: u64,
    /// `None` until the claim is applied.
    coordinator: Option<Coordinator>,
    waiting: BTreeMap<Ticket, Asked>,
}

impl Sim {
    pub(super) fn coordinate(&mut self, place: StoreIndex) -> Checked {
        self.stream_event_within(LOOK_EVERY, StreamEvent::Coordinate(place));
        let leads = self.leads(place, GroupId::DEFAULT);
        if self.term(place).is_none() && leads {
            let (number, incarnation) = (self.streams.number(), self.stores[place].incarnation);
            let term = Term { number, incarnation, coordinator: None, waiting: BTreeMap::new() };
            self.streams.terms.insert(place, term);
            let waiter = Waiter::Claim { term: number };
            return self.propose_for(waiter, (place, GroupId::DEFAULT), Coordinator::claim());
        }
        if !leads && (!self.faults_active || self.streams.random.one_in(40)) {
            return self.end_term(place);
        }
        self.step_coordinator(place, |coordinator, _, now_ms| {
            coordinator.tick(now_ms);
            true
        })
    }

    fn term(&mut self, place: StoreIndex) -> Option<&mut Term> {
        let incarnation = self.streams.terms.get(&place)?.incarnation;
        if !self.runs(place, incarnation) {
            self.streams.terms.remove(&place);
        }
        self.streams.terms.get_mut(&place)
    }

    /// The claim of a store that believes to coordinate.
    pub(super) fn claim_of(&mut self, place: StoreIndex) -> Option<Revision> {
        Some(self.term(place)?.coordinator.as_ref()?.claimed_at())
    }

    fn end_term(&mut self, place: StoreIndex) -> Checked {
        let waiting = self.streams.terms.remove(&place).into_iter().flat_map(|it| it.waiting);
        waiting
            .into_iter()
            .try_for_each(|(_, it)| self.respond_code(&it, ErrorCode::NOT_COORDINATOR))
    }

    fn coordinator_inputs(&mut self, place: StoreIndex) -> Option<(Reader, u64)> {
        let now_ms =
            self.stores[place].now(self.now).since(Instant(0)).as_millis() as u64 * CLOCK_RATE;
        Some((self.member(place, GroupId::DEFAULT)?.published.clone(), now_ms))
    }

    /// Calls a store's coordinator, and carries out its effects. `step` returns whether the term goes on.
    fn step_coordinator(
        &mut self,
        place: StoreIndex,
        step: impl FnOnce(&mut Coordinator, &Reader, u64) -> bool,
    ) -> Checked {
        let Some((state, now_ms)) = self.coordinator_inputs(place) else { return Ok(()) };
        let Some(Term { coordinator: Some(coordinator), number, .. }) = self.term(place) else {
            return Ok(());
        };
        if !step(coordinator, &state, now_ms) {
            return self.end_term(place);
        }
        let term = *number;
        for effect in coordinator.take_effects() {
            match effect {
                Effect::Respond(ticket, response) => {
                    let Some(current) = self.term(place) else { return Ok(()) };
                    let asked =
                        current.waiting.remove(&ticket).expect("a request has one response");
                    self.respond(place, asked, response)?;
                }
                Effect::Write(_, command) => {
                    let command = self.unfenced_by(SetupFault::DecideFromOldState, command);
                    self.propose_for(Waiter::Round { term }, (place, GroupId::DEFAULT), command)?;
                }
                Effect::Confirm(_) if self.scenario.setup_fault == SetupFault::ExpelUnconfirmed => {
                    let ready = Response::Ended(Outcome::ReadReady);
                    self.on_stream_response(place, (Waiter::Round { term }, None), ready);
                }
                Effect::Confirm(_) => self.linearize_for(Waiter::Round { term }, place)?,
            }
        }
        Ok(())
    }

    /// Removes the compares of a command if the run has this fault.
    fn unfenced_by(&self, fault: SetupFault, mut command: Command) -> Command {
        if let Command::Txn(txn) = &mut command {
            txn.compares.retain(|_| self.scenario.setup_fault != fault);
        }
        command
    }

    pub(super) fn claim_ended(
        &mut self,
        place: StoreIndex,
        term: u64,
        response: Response,
    ) -> Checked {
        if self.term(place).is_none_or(|it| it.number != term) {
            return Ok(());
        }
        let (Response::Applied { applied, .. }, Some((state, now_ms))) =
            (response, self.coordinator_inputs(place))
        else {
            return self.end_term(place);
        };
        let started = Coordinator::start(applied.revision, &state, now_ms);
        let coordinator = started.map_err(|it| self.broken(it.to_string()))?;
        self.streams.terms.entry(place).and_modify(|it| it.coordinator = Some(coordinator));
        self.counters.streams.coordinators += 1;
        Ok(())
    }

    pub(super) fn round_ended(
        &mut self,
        place: StoreIndex,
        term: u64,
        response: Response,
    ) -> Checked {
        if self.term(place).is_none_or(|it| it.number != term) {
            return Ok(());
        }
        self.step_coordinator(place, |coordinator, state, now_ms| match response {
            Response::Applied { applied, .. } => {
                coordinator.written(CONSUMER_GROUP, &applied, state, now_ms).is_ok()
            }
            Response::Ended(Outcome::ReadReady) => {
                coordinator.confirmed(CONSUMER_GROUP, state, now_ms).is_ok()
            }
            _ => false,
        })
    }

    pub(super) fn ask_coordinator(&mut self, place: StoreIndex, asked: Asked) -> Checked {
        let (ticket, request) = (Ticket(self.streams.number()), asked.request.clone());
        let Some(term) = self.term(place).filter(|it| it.coordinator.is_some()) else {
            return self.respond_code(&asked, ErrorCode::NOT_COORDINATOR);
        };
        term.waiting.insert(ticket, asked);
        self.step_coordinator(place, |coordinator, state, now_ms| {
            let handled = coordinator.handle(ticket, CONSUMER_GROUP, request, state, now_ms);
            handled.expect("the records are readable");
            true
        })
    }

    fn respond(&mut self, place: StoreIndex, asked: Asked, response: groups::Response) -> Checked {
        let groups::Response::Permit(permit) = response else {
            return self.send_response(&asked, response);
        };
        let Some(command) = permit.commit(CONSUMER_GROUP, &asked.offsets).pop() else {
            return self.respond_code(&asked, ErrorCode::NONE);
        };
        let command = self.unfenced_by(SetupFault::CommitUnfenced, command);
        let delay = if self.stream_fault(20) { COMMIT_DELAY_MAX } else { 1 };
        self.stream_event_within(delay, StreamEvent::Commit(place, Box::new(asked), command));
        Ok(())
    }

    pub(super) fn committed(
        &mut self,
        place: StoreIndex,
        asked: Asked,
        response: Response,
    ) -> Checked {
        match response {
            Response::Applied { applied, .. } if took_effect(&applied) => {
                self.counters.streams.commits += 1;
                self.respond_code(&asked, ErrorCode::NONE)
            }
            Response::Applied { .. } => {
                let (from, generation) = asked.claims.clone();
                let request =
                    Request::Commit { from, generation, partitions: Vec::new(), is_retry: true };
                self.ask_coordinator(place, Asked { request, ..asked })
            }
            _ => self.respond_code(&asked, ErrorCode::REQUEST_TIMED_OUT),
        }
    }

    fn respond_code(&mut self, asked: &Asked, code: ErrorCode) -> Checked {
        self.send_response(asked, groups::Response::Code(code))
    }

    fn send_response(&mut self, asked: &Asked, response: groups::Response) -> Checked {
        let judged = self.group_log()?.check_response(asked.consumer, &asked.claims, &response);
        self.judge_streams(Property::ConsumerGroups, judged)?;
        self.counters.streams.assignments +=
            u64::from(matches!(response, groups::Response::Sync(_)));
        if !self.stream_fault(80) {
            let event = StreamEvent::Response(asked.consumer, asked.turn, response);
            self.stream_event_within(MILLISECOND, event);
        }
        Ok(())
    }

    /// Returns the consumer group as of the last committed entry, after checking the entries up to there.
    pub(super) fn group_log(&mut self) -> Result<&mut GroupLog, Violation> {
        let log = &self.reference_logs[&GroupId::DEFAULT];
        let judged = self.streams.group_log.get_or_insert_default().follow(log);
        self.judge_streams(Property::ConsumerGroups, judged)?;
        Ok(self.streams.group_log.get_or_insert_default())
    }
}
