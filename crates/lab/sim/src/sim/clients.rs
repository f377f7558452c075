//! The clients: how they send requests, and receive the responses.

use super::drivers::task_response;
use super::{Checked, REQUEST_TIMEOUT, Sim, Waiting};
use crate::history::{ClientRequest, Response};
use crate::network::StoreIndex;
use crate::scenario::SetupFault;
use crate::schedule::Event;
use bytes::Bytes;
use synod_consensus::GroupId;
use synod_group::{Consensus, Input, Outcome, Proposal, RequestId};
use synod_mvcc::{Fatal, LeaseQuestion, LeaseTime, ReadError, Reader};

impl Sim {
    pub(super) fn number(&mut self) -> RequestId {
        self.next_request += 1;
        RequestId(self.next_request)
    }

    pub(super) fn client_acts(&mut self, client: usize) -> Checked {
        if !self.clients_active {
            return Ok(());
        }
        if self.scenario.created_groups > 0
            && let Some((group, hosts)) = self.draw_created_group()?
        {
            return self.ask_a_host(client, group, hosts);
        }
        let group = self.any_key_group();
        let client_request =
            self.workloads.get_mut(&group).expect("it is a group with keys").draw(client);
        let place = self.place_for_request(group, &client_request);
        if !self.is_up(place) {
            self.schedule.add(self.now.plus(20_000), Event::Client(client));
            return Ok(());
        }
        self.send_request(client, place, group, client_request)
    }

    /// Returns the store that receives a request. Clients that may read by lease often pick one
    /// that claims to lead, rightly or not.
    fn place_for_request(&mut self, group: GroupId, client_request: &ClientRequest) -> StoreIndex {
        let place = self.any_member(group);
        let by_lease = self.scenario.lease_drift_ppm.is_some()
            && matches!(client_request, ClientRequest::Read(_));
        if by_lease && self.operator.one_in(2) {
            let leaders = (0..self.stores.len()).filter(|place| self.leads(*place, group));
            let leaders: Vec<StoreIndex> = leaders.collect();
            if !leaders.is_empty() {
                return *self.operator.pick(&leaders);
            }
        }
        place
    }

    fn any_key_group(&mut self) -> GroupId {
        if !self.scenario.has_transactions() {
            return GroupId::DEFAULT;
        }
        let groups = self.key_spaces();
        *self.choices.pick(&groups)
    }

    /// Sends a client's request to a group on a running store.
    ///
    /// # Errors
    /// Returns the first violated property.
    pub fn send_request(
        &mut self,
        client: usize,
        place: StoreIndex,
        group: GroupId,
        client_request: ClientRequest,
    ) -> Checked {
        self.submit(client, place, group, client_request);
        self.pump(place, group)
    }

    /// Like [`Sim::send_request`], but the group does not process the request until [`Sim::pump`],
    /// so that several requests can arrive together.
    pub(crate) fn submit(
        &mut self,
        client: usize,
        place: StoreIndex,
        group: GroupId,
        client_request: ClientRequest,
    ) {
        let request = self.number();
        let deadline = self.stores[place].now(self.now).after(REQUEST_TIMEOUT);
        let operation = self.history.invoke(client, group, client_request.clone(), self.now);
        self.waiting.insert((place, request), Waiting::Client { operation });
        let input = match client_request {
            ClientRequest::Command { command, .. } => {
                let payload = command.encode_checked(self.rights.newest(group));
                let proposal = Proposal::new(request, payload, deadline);
                return self.submit_proposal(place, group, proposal, operation);
            }
            ClientRequest::Read(_) if self.reads_by_lease(place, group) => {
                Input::ReadByLease { request, deadline }
            }
            ClientRequest::Read(_) | ClientRequest::Query(_) | ClientRequest::Look { .. } => {
                Input::Read { request, deadline }
            }
            ClientRequest::Renew(lease) => {
                Input::Ask { request, question: LeaseQuestion::Renew(lease).encode(), deadline }
            }
        };
        let now = self.stores[place].now(self.now);
        if let Some(member) = self.member(place, group) {
            member.handle(now, input);
        }
    }

    /// Returns whether the next read relies on the bound of clock drift.
    fn reads_by_lease(&mut self, place: StoreIndex, group: GroupId) -> bool {
        let by_lease = self.scenario.lease_drift_ppm.is_some() && !self.operator.one_in(4);
        let now = self.stores[place].now(self.now);
        let held = by_lease
            && self.member(place, group).is_some_and(|it| it.group().replica().has_lease(now));
        self.counters.lease_reads += u64::from(held);
        by_lease
    }

    pub(super) fn propose(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        proposal: Proposal,
        operation: usize,
    ) -> Checked {
        self.submit_proposal(place, group, proposal, operation);
        self.pump(place, group)
    }

    fn submit_proposal(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        proposal: Proposal,
        operation: usize,
    ) {
        self.copies.received(place, &proposal.payload);
        let now = self.stores[place].now(self.now);
        let Some(member) = self.member(place, group) else { return };
        let before = member.group().last_origin();
        member.handle(now, Input::Propose(vec![proposal]));
        let origin = member.group().last_origin();
        if origin != before {
            self.history.named(operation, origin);
        }
    }

    pub(super) fn client_later(&mut self, operation: usize) {
        let client = self.history.operations()[operation].client;
        let pause = self.random.between(500, 60_000);
        self.schedule.add(self.now.plus(pause), Event::Client(client));
    }

    pub(super) fn outcome(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        request: RequestId,
        outcome: Outcome,
    ) -> Checked {
        let waiting = self.waiting.get(&(place, request));
        match (waiting.and_then(Waiting::operation), outcome) {
            (Some(operation), Outcome::ReadReady) => self.read(place, group, request, operation),
            _ => self.end(place, request, Response::Ended(outcome)),
        }
    }

    pub(super) fn read(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        request: RequestId,
        operation: usize,
    ) -> Checked {
        let client_request = self.history.operations()[operation].client_request.clone();
        let Some(member) = self.member(place, group) else { return Ok(()) };
        if let ClientRequest::Look { lock_client } = client_request {
            let reader = member.published.clone();
            let response = match self.look(lock_client, &reader) {
                Ok(response) => response,
                Err(ReadError::Refused(_)) => Response::ConnectionLost,
                Err(ReadError::Fatal(fatal)) => return Err(self.broken(fatal.to_string())),
            };
            return self.end(place, request, response);
        }
        let response = read_state(&member.published, &client_request);
        let mut response = response.map_err(|fatal| self.broken(fatal.to_string()))?;
        if let (SetupFault::Canary, Response::Read { revision, .. }) =
            (self.scenario.setup_fault, &mut response)
        {
            *revision = revision.next();
        }
        self.end(place, request, response)
    }

    pub(super) fn answer(
        &mut self,
        place: StoreIndex,
        request: RequestId,
        answer: Bytes,
    ) -> Checked {
        if let Some(Waiting::Renewals { incarnation, began }) = self.waiting.get(&(place, request))
        {
            let asked = (*incarnation, *began);
            self.waiting.remove(&(place, request));
            return self.sessions_renewed(place, asked, answer);
        }
        let time = LeaseTime::decode(answer).map_err(|error| self.broken(error.to_string()))?;
        self.end(place, request, Response::Renewed(time.map(|time| time.granted_seconds)))
    }

    pub(crate) fn end(
        &mut self,
        place: StoreIndex,
        request: RequestId,
        response: Response,
    ) -> Checked {
        match self.waiting.remove(&(place, request)) {
            Some(Waiting::Client { operation }) => {
                self.extend_trace(format!("{response:?}").as_bytes());
                self.history.end(operation, response.clone(), self.now);
                if self.asks_another_host(operation, &response)? {
                    return Ok(());
                }
                return self.on_client_response(place, operation, &response);
            }
            Some(Waiting::Transactor { operation }) => {
                self.extend_trace(format!("{response:?}").as_bytes());
                self.history.end(operation, response.clone(), self.now);
                return self.on_keys_response(place, operation, &response);
            }
            Some(Waiting::Driver { driver, tag, operation }) => {
                self.extend_trace(format!("{response:?}").as_bytes());
                self.history.end(operation, response.clone(), self.now);
                self.answer_driver(place, driver, tag, task_response(response));
            }
            Some(Waiting::LockClient { operation, lock_client, turn }) => {
                self.extend_trace(format!("{response:?}").as_bytes());
                self.history.end(operation, response.clone(), self.now);
                return self.on_lock_client_response(lock_client, turn, operation, &response);
            }
            Some(Waiting::Keeper { group }) => {
                let now = self.stores[place].now(self.now);
                if let (Response::Ended(_), Some(member)) = (&response, self.member(place, group)) {
                    member.keeper.failed(now);
                }
            }
            Some(Waiting::Operator { group, origin }) => {
                self.on_operator_response(group, origin, &response)
            }
            Some(Waiting::User { user, began }) => {
                return self.on_user_response(place, (user, began), &response);
            }
            Some(Waiting::TreeClient { client, number }) => {
                return self.on_tree_client_response(client, number, response);
            }
            Some(Waiting::Administrator(step)) => {
                return self.on_administrator_response(place, step, &response);
            }
            Some(Waiting::Streams(waiter, operation)) => {
                self.on_stream_response(place, (waiter, operation), response);
            }
            Some(Waiting::RightsRequired) => self.on_rights_required(&response),
            Some(Waiting::GroupLeader { group }) => {
                if response == Response::Ended(Outcome::ReadReady) {
                    return self.step_group(place, group);
                }
            }
            // Without an answer, the store asks again.
            Some(Waiting::Renewals { .. } | Waiting::Nobody) => {}
            None => {
                return Err(self.broken(format!("{request:?} has a second outcome: {response:?}")));
            }
        }
        Ok(())
    }
}

impl Waiting {
    /// Returns the operation that waits for an outcome.
    fn operation(&self) -> Option<usize> {
        match self {
            Self::Client { operation }
            | Self::Transactor { operation }
            | Self::LockClient { operation, .. }
            | Self::Driver { operation, .. } => Some(*operation),
            Self::Keeper { .. }
            | Self::Operator { .. }
            | Self::User { .. }
            | Self::Administrator(_)
            | Self::RightsRequired
            | Self::TreeClient { .. }
            | Self::Renewals { .. }
            | Self::GroupLeader { .. }
            | Self::Streams(..)
            | Self::Nobody => None,
        }
    }
}

/// Returns the response of a state to a read.
fn read_state(reader: &Reader, client_request: &ClientRequest) -> Result<Response, Fatal> {
    let (index, revision) = (reader.applied(), reader.revision());
    Ok(match client_request {
        ClientRequest::Query(query) => Response::Queried { index, response: query.answer(reader)? },
        ClientRequest::Read(range) => {
            let reply = match reader.range(range) {
                Ok(reply) => Ok(reply),
                Err(ReadError::Refused(refusal)) => Err(refusal),
                Err(ReadError::Fatal(fatal)) => return Err(fatal),
            };
            Response::Read { index, revision, reply }
        }
        ClientRequest::Command { .. } | ClientRequest::Renew(_) | ClientRequest::Look { .. } => {
            unreachable!("the group confirms only reads")
        }
    })
}
