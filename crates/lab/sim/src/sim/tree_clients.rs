//! Clients of the tree, whose conversations run as on a node. [`crate::tree_client`] has what they send and check.

use super::{Checked, REQUEST_TIMEOUT, Sim, Waiting};
use crate::history::Response;
use crate::network::StoreIndex;
use crate::schedule::Event;
use crate::time::{MILLISECOND, SECOND};
use crate::tree_client::{Connection, Line};
use crate::violation::{Property, Violation};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use synod_consensus::{Entry, GroupId, Instant};
use synod_group::{Input, Outcome, Proposal};
use synod_mvcc::{Applied, Command, LeaseId, RenewAll, Renewals, Reply};
use synod_zookeeper_rules::{Answer, By, Conversation, Moment, Options, Step};

/// The tree is in the default group.
const GROUP: GroupId = GroupId::DEFAULT;
/// The pause before a step is tried again, in microseconds.
const RETRY_DELAY: u64 = 20 * MILLISECOND;
/// How often a store renews the sessions of its clients, in microseconds.
const RENEW_EVERY: u64 = 50 * MILLISECOND;
/// The shortest session timeout: some sessions expire within a run, and others live on while a store is cut off.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);

impl Sim {
    /// Lets a client listen, and then send, connect or go.
    pub(super) fn tree_client_acts(&mut self, client: usize) -> Checked {
        self.tree_client_listens(client)?;
        if !self.clients_active {
            return self.tree_client_leaves(client);
        }
        let it = &mut self.tree_clients[client];
        // Now and then a client is silent for longer than its session lasts.
        let is_silent = self.faults_active && it.random.one_in(60);
        // Its store has not renewed its session for long when it sends again. Sometimes that is the last thing it does.
        let dies = std::mem::replace(&mut it.was_silent, is_silent) && it.random.one_in(3);
        let pause = if is_silent { 5 * SECOND } else { it.random.between(500, 60_000) };
        if !dies {
            self.schedule.add(self.now.plus(pause), Event::TreeClient(client));
        }
        let moves = it.random.one_in(12);
        let is_connected = it.connection.as_ref().is_some_and(|it| !it.is_closed());
        if !dies && (!is_connected || moves) {
            self.tree_client_leaves(client)?;
            return self.tree_client_connects(client);
        }
        let frames = self.tree_clients[client].requests(self.now);
        self.tree_client_sends(client, frames)?;
        if dies {
            self.tree_client_listens(client)?;
            self.tree_client_leaves(client)?;
        }
        Ok(())
    }

    fn tree_client_listens(&mut self, client: usize) -> Checked {
        let names = &mut self.numbered_znodes;
        let mut is_new = |name: &str| names.insert(name.to_owned());
        let heard = self.tree_clients[client].listen(&mut is_new);
        let heard =
            heard.map_err(|detail| Violation { property: Property::Tree, at: self.now, detail });
        self.unless_muted(heard)?;
        self.check_session_timeout(client)
    }

    /// Checks that the last session of a client has not expired before its time. Allows for twice the drift, as the check
    /// of other leases does.
    fn check_session_timeout(&mut self, client: usize) -> Checked {
        let it = &self.tree_clients[client];
        let (Some(promise), Some(expired)) = (it.promise, it.expired) else { return Ok(()) };
        let drift = 2 * self.scenario.drift_assumed_per_million.unsigned_abs();
        if expired >= promise.asked.plus(promise.timeout - promise.timeout * drift / 1_000_000) {
            return Ok(());
        }
        let detail =
            format!("the session of client {client} expired at {expired:?}, despite {promise:?}");
        self.unless_muted(Err(Violation {
            property: Property::SessionTimeout,
            at: self.now,
            detail,
        }))
    }

    /// Notes the end of sessions. These clients never close theirs.
    fn sessions_expired(&mut self, leases: &[LeaseId]) -> Checked {
        for client in 0..self.tree_clients.len() {
            let it = &mut self.tree_clients[client];
            if it.promise.is_some_and(|promise| leases.contains(&LeaseId(promise.session))) {
                it.expired = Some(self.now);
                self.check_session_timeout(client)?;
            }
        }
        Ok(())
    }

    fn tree_client_leaves(&mut self, client: usize) -> Checked {
        let Some(connection) = self.tree_clients[client].disconnect() else { return Ok(()) };
        if self.runs(connection.place, connection.incarnation) {
            let process = self.stores[connection.place].process.as_mut().expect("it runs");
            let reader = process.member(GROUP).published.clone();
            process.hub.borrow_mut().disconnect(connection.id, &reader);
        }
        Ok(())
    }

    fn tree_client_connects(&mut self, client: usize) -> Checked {
        let it = &mut self.tree_clients[client];
        let place = it.random.below(self.stores.len() as u64) as StoreIndex;
        let drawn = (it.random.between(1, i64::MAX as u64) as i64, [it.random.next() as u8; 16]);
        let incarnation = self.stores[place].incarnation;
        let Some(process) = &mut self.stores[place].process else { return Ok(()) };
        let reader = process.member(GROUP).published.clone();
        let totals = reader.tree_totals().map_err(|fatal| self.broken(fatal.to_string()))?;
        if totals.znodes == 0 {
            return self.found_tree(place);
        }
        let process = self.stores[place].process.as_mut().expect("it runs");
        let line = Line::default();
        let peer = std::net::SocketAddr::from(([127, 0, 0, 1], 1));
        let id = process.hub.borrow_mut().connect(line.clone(), peer);
        let injected_fault = self.scenario.injected_fault.session();
        let options = Options { timeout_min: TIMEOUT_MIN, injected_fault, ..Options::default() };
        let conversation = Conversation::new(id, Arc::new(options), Vec::new(), drawn);
        let connection = Connection::new((place, incarnation), id, conversation, line);
        let it = &mut self.tree_clients[client];
        it.connections += 1;
        it.connection = Some(connection);
        let hello = it.hello(self.now);
        self.tree_client_sends(client, vec![hello])
    }

    fn found_tree(&mut self, place: StoreIndex) -> Checked {
        let request = self.number();
        let deadline = self.stores[place].now(self.now).after(REQUEST_TIMEOUT);
        self.waiting.insert((place, request), Waiting::Nobody);
        let payload = Command::FoundTree { time_ms: 1 }.encode();
        let proposal = Proposal::new(request, payload, deadline);
        self.input(place, GROUP, Input::Propose(vec![proposal]))
    }

    fn tree_client_sends(&mut self, client: usize, frames: Vec<Bytes>) -> Checked {
        let Some(connection) = &mut self.tree_clients[client].connection else { return Ok(()) };
        if !self.stores[connection.place].process.as_ref().is_some_and(|_| true) {
            return Ok(());
        }
        let now = self.stores[connection.place].now(self.now);
        for frame in frames {
            if let Some(process) = &mut self.stores[connection.place].process {
                process.hub.borrow_mut().heard(connection.id, 1, now);
            }
            connection.conversation.receive(now, frame);
        }
        self.converse(client)
    }

    /// Lets a store go on with a client's requests.
    fn converse(&mut self, client: usize) -> Checked {
        loop {
            let Some(connection) = &mut self.tree_clients[client].connection else { return Ok(()) };
            let (place, incarnation) = (connection.place, connection.incarnation);
            let number = self.tree_clients[client].connections;
            if !self.runs(place, incarnation) {
                return self.tree_client_leaves(client);
            }
            let now = self.stores[place].now(self.now);
            let moment = Moment { now, unix_ms: i64::try_from(self.now.0 / 1000).unwrap_or(0) };
            let process = self.stores[place].process.as_mut().expect("it runs");
            let reader = process.member(GROUP).published.clone();
            let connection = self.tree_clients[client].connection.as_mut().expect("it was there");
            if connection.is_busy || connection.is_closed() {
                return Ok(());
            }
            process.hub.borrow_mut().begin(connection.id, &reader);
            let step = connection.conversation.advance(&process.hub, &reader, moment);
            let step = step.map_err(|error| self.broken(error.to_string()))?;
            let waiting = Waiting::TreeClient { client, number };
            match step {
                Step::Listen | Step::End => return Ok(()),
                Step::Wait | Step::Renew => return self.converse_later(client),
                Step::LogIn => self.tell_conversation(client, Answer::LoggedIn)?,
                Step::Confirm => {
                    self.tree_clients[client].connection.as_mut().expect("it was there").is_busy =
                        true;
                    let request = self.number();
                    self.waiting.insert((place, request), waiting);
                    let deadline = now.after(REQUEST_TIMEOUT);
                    return self.input(place, GROUP, Input::Read { request, deadline });
                }
                Step::Propose(by) => {
                    let connection =
                        self.tree_clients[client].connection.as_mut().expect("it was there");
                    connection.is_busy = true;
                    let command = connection.conversation.command();
                    let payload = command.expect("it wants to propose one").encode();
                    let request = self.number();
                    self.waiting.insert((place, request), waiting);
                    let deadline = now.after(REQUEST_TIMEOUT);
                    let mut proposals = vec![Proposal::new(request, payload.clone(), deadline)];
                    // As if the outcome of an earlier copy were unknown.
                    if by == By::Client && self.tree_clients[client].random.one_in(8) {
                        let request = self.number();
                        self.waiting.insert((place, request), Waiting::Nobody);
                        proposals.push(Proposal::new(request, payload, deadline));
                    }
                    return self.input(place, GROUP, Input::Propose(proposals));
                }
            }
        }
    }

    fn converse_later(&mut self, client: usize) -> Checked {
        let number = self.tree_clients[client].connections;
        self.schedule.add(self.now.plus(RETRY_DELAY), Event::Converse(client, number));
        Ok(())
    }

    pub(super) fn converse_again(&mut self, client: usize, number: u64) -> Checked {
        if self.tree_clients[client].connections == number { self.converse(client) } else { Ok(()) }
    }

    fn tell_conversation(&mut self, client: usize, found: Answer) -> Checked {
        let Some(connection) = &mut self.tree_clients[client].connection else { return Ok(()) };
        let place = connection.place;
        let now = self.stores[place].now(self.now);
        let moment = Moment { now, unix_ms: i64::try_from(self.now.0 / 1000).unwrap_or(0) };
        let Some(process) = &mut self.stores[place].process else { return Ok(()) };
        let reader = process.member(GROUP).published.clone();
        process.hub.borrow_mut().begin(connection.id, &reader);
        let told = connection.conversation.answered(&process.hub, &reader, moment, found);
        told.map_err(|error| self.broken(error.to_string()))
    }

    pub(super) fn on_tree_client_response(
        &mut self,
        client: usize,
        number: u64,
        response: Response,
    ) -> Checked {
        if self.tree_clients[client].connections != number {
            return Ok(());
        }
        let Some(connection) = &mut self.tree_clients[client].connection else { return Ok(()) };
        connection.is_busy = false;
        match response {
            Response::Applied { applied, .. } => {
                self.tell_conversation(client, Answer::Applied(applied))?;
            }
            Response::Ended(Outcome::ReadReady) => {
                self.tell_conversation(client, Answer::Confirmed)?;
            }
            _ => return self.converse_later(client),
        }
        self.converse(client)
    }

    /// Renews the sessions of all clients of a store.
    pub(super) fn renew_sessions(&mut self, place: StoreIndex) -> Checked {
        self.schedule.add(self.now.plus(RENEW_EVERY), Event::RenewSessions(place));
        let now = self.stores[place].now(self.now);
        let Some(process) = &mut self.stores[place].process else { return Ok(()) };
        process.hub.borrow_mut().close_overdue(now);
        let sessions = process.hub.borrow_mut().sessions_to_renew();
        if sessions.is_empty() {
            return Ok(());
        }
        let request = self.number();
        let incarnation = self.stores[place].incarnation;
        let waiting = Waiting::Renewals { incarnation, began: now };
        self.waiting.insert((place, request), waiting);
        let (question, deadline) = (RenewAll(sessions).encode(), now.after(REQUEST_TIMEOUT));
        self.input(place, GROUP, Input::Ask { request, question, deadline })
    }

    pub(super) fn sessions_renewed(
        &mut self,
        place: StoreIndex,
        (incarnation, began): (u64, Instant),
        answer: Bytes,
    ) -> Checked {
        let renewals = Renewals::decode(answer).map_err(|error| self.broken(error.to_string()))?;
        if self.runs(place, incarnation) {
            let process = self.stores[place].process.as_mut().expect("it runs");
            process.hub.borrow_mut().renewed(began, &renewals);
        }
        Ok(())
    }

    /// Sends the events of an entry, and compares what the entry did with the reference model when the first store has
    /// applied it.
    pub(super) fn on_tree_applied(
        &mut self,
        place: StoreIndex,
        entry: &Entry,
        applied: &Applied,
    ) -> Checked {
        if let Some(process) = &mut self.stores[place].process {
            let reader = process.member(GROUP).published.clone();
            process.hub.borrow_mut().advance(&reader);
        }
        if entry.index <= self.tree_modelled {
            return Ok(());
        }
        self.tree_modelled = entry.index;
        if let Ok(Reply::LeaseEnd(end)) = &applied.result {
            self.sessions_expired(&end.ended)?;
        }
        let Ok(command) = Command::decode(entry.payload.clone()) else { return Ok(()) };
        let expected = self.tree_model.apply(&command);
        if expected == *applied {
            self.counters.tree_batches += u64::from(matches!(command, Command::Tree(_)));
            return Ok(());
        }
        let detail = format!("{command:?} did {applied:?}, not {expected:?}");
        self.unless_muted(Err(Violation { property: Property::Tree, at: self.now, detail }))
    }
}
