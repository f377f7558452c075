//! An earlier attempt of a transactional producer's request lies in a socket, until the producer has gone on with a later
//! coordinator. It must then have no effect, whether the store serves it under its old claim or under a new one.

use super::{StreamEvent, Waiter};
use crate::history::Response;
use crate::scenario::SetupFault;
use crate::sim::{Checked, Sim};
use crate::time::SECOND;
use crate::violation::Property;
use synod_consensus::GroupId;
use synod_kafka_rules::groups::took_effect;
use synod_kafka_rules::transactions::{Fence, Request, Step, decide};
use synod_mvcc::Revision;

/// The longest time between two looks whether the producer has gone on, in microseconds.
const LOOK_EVERY: u64 = SECOND / 2;

/// One in so many requests has a late attempt.
const ODDS: u64 = 8;

#[derive(Clone, Debug)]
pub struct LateRequest {
    producer: usize,
    /// How many steps the producer had completed.
    steps: u64,
    request: Request,
    arrived_after: Revision,
}

impl Sim {
    pub(super) fn maybe_delay(&mut self, producer: usize, request: &Request, fence: Fence) {
        if !self.stream_fault(ODDS) {
            return;
        }
        let late = LateRequest {
            producer,
            steps: self.streams.transactional[producer].steps,
            request: request.clone(),
            arrived_after: fence.arrived_after,
        };
        self.stream_event_within(LOOK_EVERY, StreamEvent::LateRequest(late.into()));
    }

    pub(super) fn serve_late(&mut self, late: Box<LateRequest>) -> Checked {
        if !self.clients_active {
            return Ok(());
        }
        let producer = &self.streams.transactional[late.producer];
        let has_gone_on = producer.steps > late.steps && producer.last_claim > late.arrived_after;
        if !has_gone_on {
            self.stream_event_within(LOOK_EVERY, StreamEvent::LateRequest(late));
            return Ok(());
        }
        let name = producer.name.clone();
        let Some((place, state)) = self.any_replica() else { return Ok(()) };
        let Some(claim) = self.claim_of(place) else { return Ok(()) };
        let arrived_after = match self.scenario.setup_fault {
            SetupFault::ServeLateRequests => state.revision(),
            _ => late.arrived_after,
        };
        self.counters.streams.late_requests += 1;
        let fence = Fence { claim, arrived_after };
        let step = decide(&state, &name, &late.request, fence, self.now_ms());
        match step.map_err(|error| self.broken(error.to_string()))? {
            Step::Propose(command, _) => {
                self.propose_for(Waiter::LateRequest(late), (place, GroupId::DEFAULT), command)
            }
            Step::Wait | Step::Done(_) => Ok(()),
        }
    }

    pub(super) fn late_request_ended(&self, late: &LateRequest, response: &Response) -> Checked {
        let judged = match response {
            Response::Applied { applied, .. } if took_effect(applied) => {
                Err(format!("{late:?} took effect after its producer had gone on"))
            }
            _ => Ok(()),
        };
        self.judge_streams(Property::CommittedMessages, judged)
    }
}
