//! The steps of lock clients, and how they handle responses. [`crate::lock_client`] defines their
//! state, and [`super::lock_waits`] how stores wait for them.

use super::{Checked, REQUEST_TIMEOUT, Sim, Waiting};
use crate::grants::{Grant, GuardedWrite};
use crate::history::{ClientRequest, Response};
use crate::lock_client::{Session, Step, Trust, guarded};
use crate::network::StoreIndex;
use crate::scenario::SetupFault;
use crate::schedule::Event;
use crate::time::{MILLISECOND, SECOND};
use bytes::Bytes;
use synod_consensus::{GroupId, LogIndex};
use synod_group::{Input, Proposal};
use synod_mvcc::{
    Applied, Command, Compare, CompareOperator, CompareTarget, Delete, KeyRange, LeaseId,
    LeaseQuestion, Put, Range, RangeReply, Refusal, Reply, Revision, Txn, TxnOperation,
    TxnOperationReply,
};
use synod_mvcc::{ClaimStatus, Mode, Sequencer};

/// All locks are in the default group.
const GROUP: GroupId = GroupId::DEFAULT;
/// Index of the first lock client in histories.
pub(crate) const LOCK_CLIENTS_FROM: usize = 1_000;
/// Delay before a failed request is repeated, in microseconds.
const RETRY_DELAY: u64 = 20 * MILLISECOND;
/// Interval at which a client that waits or is in jeopardy checks its state, in microseconds.
const POLL_INTERVAL: u64 = 50 * MILLISECOND;

impl Sim {
    /// Schedules the next step of a client, unless another one replaces it before.
    pub(super) fn lock_client_later(&mut self, lock_client: usize, step: Step, micros: u64) {
        let it = &mut self.lock_clients[lock_client];
        it.turn += 1;
        it.step = step;
        self.schedule.add(self.now.plus(micros), Event::LockClient(lock_client, it.turn));
    }

    fn lock_client_soon(&mut self, lock_client: usize, step: Step) {
        let think = self.lock_clients[lock_client].think();
        self.lock_client_later(lock_client, step, think);
    }

    /// Performs a step that is due. A paused client performs it when it resumes, whatever has
    /// become of its lock.
    pub(super) fn lock_client_acts(&mut self, lock_client: usize, turn: u64) -> Checked {
        let it = &self.lock_clients[lock_client];
        if it.turn != turn {
            return Ok(());
        }
        if it.paused_until > self.now {
            self.schedule.add(it.paused_until, Event::LockClient(lock_client, turn));
            return Ok(());
        }
        match it.step {
            Step::Rest => self.lock_client_wants(lock_client),
            Step::Open => self.lock_client_opens(lock_client),
            Step::Wait => self.lock_client_waits(lock_client),
            Step::Hold => self.lock_client_decides(lock_client),
            Step::Claim | Step::Look | Step::Read | Step::Write | Step::Release | Step::Revoke => {
                self.lock_client_asks(lock_client)
            }
        }
    }

    fn lock_client_wants(&mut self, lock_client: usize) -> Checked {
        if !self.lock_clients_active {
            return Ok(());
        }
        let (now, locks) = (self.now, self.scenario.locks);
        let writes = self.scenario.lock_clients_all_write;
        let it = &mut self.lock_clients[lock_client];
        let safe = it.session.filter(|session| session.trust(now) == Trust::Safe);
        match safe {
            Some(session) => {
                it.want(locks, session.lease, writes);
                self.lock_client_soon(lock_client, Step::Claim);
            }
            None => {
                it.forget();
                self.lock_client_soon(lock_client, Step::Open);
            }
        }
        Ok(())
    }

    fn lock_client_opens(&mut self, lock_client: usize) -> Checked {
        let it = &mut self.lock_clients[lock_client];
        let lease = it.next_lease();
        let ttl_seconds = it.random.between(2, 3) as i64;
        let linger_seconds = it.random.below(3) as u32;
        self.lock_client_asks_for(
            lock_client,
            ClientRequest::Command {
                command: Command::LeaseGrant { lease, ttl_seconds, linger_seconds },
                origin: None,
            },
        )
    }

    /// Sends the request of the current step.
    fn lock_client_asks(&mut self, lock_client: usize) -> Checked {
        let unguarded = self.scenario.setup_fault == SetupFault::Unguarded;
        let it = &self.lock_clients[lock_client];
        let lease = it.session.map_or(LeaseId::NONE, |session| session.lease);
        let Some(wanted) = &it.wanted else { return Ok(()) };
        let (key, resource) = (wanted.key.clone(), guarded(&wanted.lock));
        let client_request = match it.step {
            Step::Claim => command(claim(key, lease)),
            Step::Look => ClientRequest::Look { lock_client },
            Step::Read => ClientRequest::Read(Range::of(KeyRange::single(resource))),
            Step::Write => {
                let value = Bytes::from((it.read + 1).to_string());
                let put = Put { key: resource, value, ..Put::default() };
                if unguarded {
                    command(Command::Put(put))
                } else {
                    command(if_granted(key, wanted.generation, TxnOperation::Put(put)))
                }
            }
            Step::Release => {
                let delete = Delete { range: KeyRange::single(key.clone()), want_previous: false };
                command(if_granted(key, wanted.generation, TxnOperation::Delete(delete)))
            }
            Step::Revoke => command(Command::LeaseRevoke { lease }),
            Step::Rest | Step::Open | Step::Wait | Step::Hold => {
                unreachable!("these steps send no request")
            }
        };
        self.lock_client_asks_for(lock_client, client_request)
    }

    fn lock_client_asks_for(
        &mut self,
        lock_client: usize,
        client_request: ClientRequest,
    ) -> Checked {
        let waits_at =
            self.lock_clients[lock_client].wanted.as_ref().and_then(|it| it.waiting.as_ref());
        let place = match (&client_request, waits_at) {
            (ClientRequest::Look { .. }, Some((place, _))) => *place,
            _ => self.place_for_lock_client(lock_client),
        };
        if !self.is_up(place) {
            // The store that followed the claim is down: another one must.
            let step = match self.lock_clients[lock_client].step {
                Step::Look => Step::Claim,
                step => step,
            };
            self.lock_client_later(lock_client, step, RETRY_DELAY);
            return Ok(());
        }
        self.note_write(lock_client);
        let it = &mut self.lock_clients[lock_client];
        it.turn += 1;
        let turn = it.turn;
        self.request_for_lock_client(lock_client, place, client_request, Some(turn))
    }

    fn note_write(&mut self, lock_client: usize) {
        let it = &self.lock_clients[lock_client];
        let Some(wanted) = it.wanted.as_ref().filter(|_| it.step == Step::Write) else { return };
        let (key, generation) = (wanted.key.clone(), wanted.generation);
        let write = GuardedWrite { key, generation, requested_at: self.now, done: None };
        self.lock_clients[lock_client].write = self.lock_history.writes.len();
        self.lock_history.writes.push(write);
    }

    fn place_for_lock_client(&mut self, lock_client: usize) -> StoreIndex {
        let members: Vec<StoreIndex> = self.members(GROUP).into_iter().collect();
        let random = &mut self.lock_clients[lock_client].random;
        if members.is_empty() || self.faults_active && random.one_in(16) {
            return random.below(self.stores.len() as u64) as StoreIndex;
        }
        *random.pick(&members)
    }

    /// Sends a request. `turn` is the number of the step; `None` for a renewal.
    fn request_for_lock_client(
        &mut self,
        lock_client: usize,
        place: StoreIndex,
        client_request: ClientRequest,
        turn: Option<u64>,
    ) -> Checked {
        let request = self.number();
        let deadline = self.stores[place].now(self.now).after(REQUEST_TIMEOUT);
        let client = LOCK_CLIENTS_FROM + lock_client;
        let operation = self.history.invoke(client, GROUP, client_request.clone(), self.now);
        self.waiting.insert((place, request), Waiting::LockClient { operation, lock_client, turn });
        let input = match client_request {
            ClientRequest::Command { command, .. } => {
                let payload = command.encode();
                let proposal = Proposal::new(request, payload, deadline);
                return self.propose(place, GROUP, proposal, operation);
            }
            ClientRequest::Renew(lease) => {
                Input::Ask { request, question: LeaseQuestion::Renew(lease).encode(), deadline }
            }
            _ => Input::Read { request, deadline },
        };
        self.input(place, GROUP, input)
    }

    /// Renews a session.
    pub(super) fn lock_client_renews(&mut self, lock_client: usize, lease: LeaseId) -> Checked {
        let it = &self.lock_clients[lock_client];
        let Some(session) = it.session.filter(|session| session.lease == lease) else {
            return Ok(());
        };
        if it.paused_until > self.now {
            self.schedule.add(it.paused_until, Event::LockClientRenews(lock_client, lease));
            return Ok(());
        }
        let again = self.now.plus(session.renew_every());
        if session.trust(self.now) == Trust::Expired || self.lock_clients_are_done() {
            return Ok(());
        }
        self.schedule.add(again, Event::LockClientRenews(lock_client, lease));
        let place = self.place_for_lock_client(lock_client);
        if !self.is_up(place) {
            return Ok(());
        }
        self.request_for_lock_client(lock_client, place, ClientRequest::Renew(lease), None)
    }

    /// Handles the response to a lock client.
    pub(super) fn on_lock_client_response(
        &mut self,
        lock_client: usize,
        turn: Option<u64>,
        operation: usize,
        response: &Response,
    ) -> Checked {
        let Some(turn) = turn else {
            self.on_renewal_response(lock_client, operation, response);
            return Ok(());
        };
        if self.lock_clients[lock_client].turn != turn {
            return Ok(());
        }
        match self.lock_clients[lock_client].step {
            Step::Open => self.on_open_response(lock_client, operation, response),
            Step::Claim => self.on_claim_response(lock_client, response),
            Step::Look => self.on_look_response(lock_client, response),
            Step::Read => self.on_read_response(lock_client, response),
            Step::Write => self.on_write_response(lock_client, response),
            Step::Release | Step::Revoke => self.on_release_response(lock_client, response),
            Step::Rest | Step::Wait | Step::Hold => unreachable!("these steps send no request"),
        }
        Ok(())
    }

    fn on_renewal_response(&mut self, lock_client: usize, operation: usize, response: &Response) {
        let it = &self.history.operations()[operation];
        let (ClientRequest::Renew(lease), sent) = (&it.client_request, it.invoked) else { return };
        let session = self.lock_clients[lock_client].session.as_mut();
        let Some(session) = session.filter(|session| session.lease == *lease) else { return };
        match response {
            Response::Renewed(Some(_)) => session.renewed(sent),
            Response::Renewed(None) => session.gone(),
            _ => {}
        }
    }

    fn on_open_response(&mut self, lock_client: usize, operation: usize, response: &Response) {
        let sent = self.history.operations()[operation].invoked;
        let Some(Ok(Reply::LeaseGrant { lease, ttl_seconds, .. })) = result_of(response) else {
            return self.lock_client_later(lock_client, Step::Open, RETRY_DELAY);
        };
        let session = Session::open(*lease, *ttl_seconds, sent);
        self.lock_clients[lock_client].session = Some(session);
        let renew = self.now.plus(session.renew_every());
        self.schedule.add(renew, Event::LockClientRenews(lock_client, *lease));
        self.lock_client_soon(lock_client, Step::Rest);
    }

    /// Handles the response to a claim. The claim exists because of this transaction, or of an
    /// earlier one whose response was lost.
    fn on_claim_response(&mut self, lock_client: usize, response: &Response) {
        match result_of(response) {
            Some(Ok(Reply::Txn(txn))) => {
                let found = match txn.replies.first() {
                    Some(TxnOperationReply::Range(RangeReply { keys, .. })) => keys.first(),
                    _ => None,
                };
                let written = revision_of(response).expect("it was applied");
                let generation = found.map_or(written, |kv| kv.create_revision);
                self.claimed(lock_client, generation);
            }
            Some(Err(Refusal::LeaseNotFound)) => self.lock_client_gives_up(lock_client),
            _ => self.lock_client_later(lock_client, Step::Claim, RETRY_DELAY),
        }
    }

    fn on_look_response(&mut self, lock_client: usize, response: &Response) {
        let Response::Looked { index, look, .. } = response else {
            return self.lock_client_later(lock_client, Step::Claim, RETRY_DELAY);
        };
        match look {
            ClaimStatus::Granted(sequencer) => self.granted(lock_client, *index, sequencer),
            ClaimStatus::Waits => {
                let wanted =
                    self.lock_clients[lock_client].wanted.as_mut().expect("it waits for a claim");
                wanted.looked = *index;
                self.lock_client_later(lock_client, Step::Wait, POLL_INTERVAL);
            }
            ClaimStatus::Lost => self.lock_client_gives_up(lock_client),
        }
    }

    fn granted(&mut self, lock_client: usize, index: LogIndex, sequencer: &Sequencer) {
        self.counters.grants += 1;
        let grant = Grant {
            key: sequencer.claim().clone(),
            generation: sequencer.generation(),
            index,
            learned_at: self.now,
        };
        let wanted = self.lock_clients[lock_client].wanted.as_mut().expect("it has a claim");
        wanted.waiting = None;
        self.lock_history.grants.push(grant);
        self.lock_client_soon(lock_client, Step::Hold);
    }

    fn on_read_response(&mut self, lock_client: usize, response: &Response) {
        let Response::Read { reply: Ok(RangeReply { keys, .. }), .. } = response else {
            return self.lock_client_later(lock_client, Step::Hold, RETRY_DELAY);
        };
        let value = keys.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned());
        self.lock_clients[lock_client].read =
            value.map_or(0, |value| value.parse().expect("holders write numbers"));
        // The decision is made: the client writes, whatever happens in between.
        self.lock_client_soon(lock_client, Step::Write);
        self.lock_client_may_stall(lock_client);
    }

    fn on_write_response(&mut self, lock_client: usize, response: &Response) {
        let written = match result_of(response) {
            Some(Ok(Reply::Txn(txn))) => Some(txn.succeeded),
            Some(Ok(Reply::Put(_))) => Some(true),
            _ => None,
        };
        let write = self.lock_clients[lock_client].write;
        self.lock_history.writes[write].done = written;
        match written {
            Some(true) => {
                self.counters.guarded_writes += 1;
                self.lock_clients[lock_client].writes_left -= 1;
                self.lock_client_soon(lock_client, Step::Hold);
            }
            // The write was refused: another client may hold the lock.
            Some(false) => {
                self.counters.fenced_writes += 1;
                self.lock_client_gives_up(lock_client);
            }
            // The write may still be carried out, so nothing more is written under this grant.
            None => self.lock_client_soon(lock_client, Step::Release),
        }
    }

    fn on_release_response(&mut self, lock_client: usize, response: &Response) {
        if result_of(response).is_none() {
            let step = self.lock_clients[lock_client].step;
            return self.lock_client_later(lock_client, step, RETRY_DELAY);
        }
        let it = &mut self.lock_clients[lock_client];
        it.wanted = None;
        if it.step == Step::Revoke {
            it.session = None;
        }
        self.lock_client_soon(lock_client, Step::Rest);
    }

    /// Decides what the holder of a lock does next, by its own count of its session.
    fn lock_client_decides(&mut self, lock_client: usize) -> Checked {
        let now = self.now;
        let trust =
            self.lock_clients[lock_client].session.map_or(Trust::Expired, |it| it.trust(now));
        match trust {
            Trust::Jeopardy => {
                self.counters.jeopardies += 1;
                self.lock_client_later(lock_client, Step::Hold, POLL_INTERVAL);
                return Ok(());
            }
            Trust::Expired => {
                self.lock_client_gives_up(lock_client);
                return Ok(());
            }
            Trust::Safe => {}
        }
        if self.faults_active && self.lock_clients[lock_client].random.one_in(12) {
            self.lock_client_dies(lock_client);
            return Ok(());
        }
        let it = &mut self.lock_clients[lock_client];
        let alone = it.wanted.as_ref().is_some_and(|it| it.mode == Mode::Exclusive);
        let step = match alone && it.writes_left > 0 {
            true => Step::Read,
            false if it.random.one_in(6) => Step::Revoke,
            false => Step::Release,
        };
        self.lock_client_soon(lock_client, step);
        Ok(())
    }

    /// Drops the claim and the session, which has ended or is no longer trusted.
    pub(super) fn lock_client_gives_up(&mut self, lock_client: usize) {
        self.lock_clients[lock_client].forget();
        self.lock_client_soon(lock_client, Step::Rest);
    }

    /// Ends a client without notice. Another one takes its place.
    fn lock_client_dies(&mut self, lock_client: usize) {
        self.counters.lock_client_deaths += 1;
        let it = &mut self.lock_clients[lock_client];
        it.forget();
        let down = it.random.between(50 * MILLISECOND, 2 * SECOND);
        self.lock_client_later(lock_client, Step::Rest, down);
    }

    /// May pause a client, for as long as a session lasts or longer.
    fn lock_client_may_stall(&mut self, lock_client: usize) {
        let (odds, (least, most)) = (self.scenario.stall_odds, self.scenario.stall);
        let it = &mut self.lock_clients[lock_client];
        if self.faults_active && it.random.one_in(odds) {
            it.paused_until = self.now.plus(it.random.between(least, most));
            self.counters.stalls += 1;
        }
    }

    /// Describes the steps of all lock clients, for reports.
    pub(crate) fn lock_clients_steps(&self) -> String {
        let step = |it: &crate::lock_client::LockClient| {
            (it.step, it.wanted.as_ref().map(|it| it.key.clone()))
        };
        format!("{:?}", self.lock_clients.iter().map(step).collect::<Vec<_>>())
    }

    /// Returns whether all lock clients have finished.
    pub(crate) fn lock_clients_are_done(&self) -> bool {
        !self.lock_clients_active && self.lock_clients.iter().all(|it| it.step == Step::Rest)
    }
}

fn command(command: Command) -> ClientRequest {
    ClientRequest::Command { command, origin: None }
}

/// Creates a claim unless it exists, so that the command can be repeated.
fn claim(key: Bytes, lease: LeaseId) -> Command {
    let range = KeyRange::single(key.clone());
    let put = Put { key: key.clone(), lease, ..Put::default() };
    Command::Txn(Txn {
        compares: vec![is_of(key, Revision(0))],
        success: vec![TxnOperation::Put(put)],
        failure: vec![TxnOperation::Range(Range::of(range))],
    })
}

/// Returns a command that takes effect only while the claim of this generation exists.
fn if_granted(key: Bytes, generation: Revision, done: TxnOperation) -> Command {
    let compares = vec![is_of(key, generation)];
    Command::Txn(Txn { compares, success: vec![done], failure: Vec::new() })
}

fn is_of(key: Bytes, generation: Revision) -> Compare {
    Compare {
        range: KeyRange::single(key),
        operator: CompareOperator::Equal,
        target: CompareTarget::Create(generation),
    }
}

/// Returns the result of a command, if it is known.
fn result_of(response: &Response) -> Option<Result<&Reply, Refusal>> {
    match response {
        Response::Applied { applied: Applied { result, .. }, .. } => {
            Some(result.as_ref().map_err(|refusal| *refusal))
        }
        _ => None,
    }
}

fn revision_of(response: &Response) -> Option<Revision> {
    match response {
        Response::Applied { applied, .. } => Some(applied.revision),
        _ => None,
    }
}
