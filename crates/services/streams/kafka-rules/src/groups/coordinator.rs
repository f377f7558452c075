//! The coordinator: routes requests and timers to groups, logs their changes, and holds responses back until that is done.
//!
//! Each group has at most one *round* in progress: a write of its record, or a linearized read that confirms the claim.
//! Changes during a round are written together by the next one.

use super::group::{Group, identify};
use super::keys::{self, Unreadable};
use super::limits::{MEMBERS_MAX, MEMORY_BYTES_MAX, is_valid_name};
use super::record::{self, encode_members};
use super::recreation::Assignments;
use super::{Identity, Join, Permit, Record, Request, Response, State, Ticket};
use crate::topics::Topics;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use synod_kafka_wire::ErrorCode;
use synod_mvcc::{Applied, Command, KeyRange, Range, ReadError, Reader, Revision, Txn};
use synod_partitions::PartitionId;

/// What the host does for the coordinator.
#[derive(Clone, PartialEq, Debug)]
pub enum Effect {
    /// Send a response.
    Respond(Ticket, Response),
    /// Propose a command for this group, and call [`Coordinator::written`]. If its outcome is unknown, drop the coordinator.
    Write(String, Command),
    /// Linearize, and call [`Coordinator::confirmed`] for this group.
    Confirm(String),
}

/// Another coordinator has begun. The host drops this one, and tells the waiting clients to look for the coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Deposed;

/// What waits for a round.
#[derive(Debug)]
enum Held {
    Response(Response),
    /// It is decided afterwards.
    Request(Request),
}

#[derive(Debug, Default)]
struct Round {
    /// `None` if the round only confirms.
    writes: Option<Written>,
    held: Vec<(Ticket, Held)>,
}

/// The record after a write; `None` if that deletes the group.
#[derive(Debug)]
struct Written(Option<Record>);

/// A group that has members or requests. All others are only in the log.
#[derive(Debug, Default)]
struct Active {
    group: Group,
    /// What the log has, as of the last round.
    logged: Option<Record>,
    /// When the assignments of a classic group were logged. A new coordinator takes the last change of the members for it.
    assigned_at: Revision,
    /// The version of the topics that these assignments were last compared with.
    compared_with: Option<i64>,
    round: Option<Round>,
    /// What waits for the next round.
    held: Vec<(Ticket, Held)>,
    /// The next round deletes the offsets, and the group unless it has been used again.
    is_deleted: bool,
    /// Its entry in the timers. Heartbeats leave it too early, which is harmless.
    timer_ms: Option<u64>,
    memory_bytes: usize,
}

/// Coordinates all consumer groups, from its claim until the next one.
///
/// Times are milliseconds of any monotonic clock. A `state` is the host's replica of the service group, and must include the
/// results that the coordinator has been told.
#[derive(Debug)]
pub struct Coordinator {
    claim: Revision,
    groups: BTreeMap<String, Active>,
    timers: BTreeSet<(u64, String)>,
    memory_bytes: usize,
    effects: Vec<Effect>,
    /// As of the last request.
    topics: Topics,
}

impl Coordinator {
    /// The command that deposes all earlier coordinators.
    #[must_use]
    pub fn claim() -> Command {
        let success = vec![keys::put(keys::CLAIM, Bytes::from_static(&[keys::RECORD_VERSION]))];
        Command::Txn(Txn { success, ..Txn::default() })
    }

    /// Begins after the claim has been applied at revision `claim`. Every member has a full session from now on.
    ///
    /// # Errors
    /// See [`Unreadable`].
    pub fn start(claim: Revision, state: &Reader, now_ms: u64) -> Result<Self, Unreadable> {
        let (groups, timers, memory_bytes, effects, topics) = Default::default();
        let mut coordinator = Self { claim, groups, timers, memory_bytes, effects, topics };
        let with_members = Range { keys_only: true, ..Range::of(KeyRange::prefix(keys::MEMBERS)) };
        for found in state.page(&with_members, usize::MAX)?.keys {
            let name = keys::group_of(&found.key);
            // A damaged record fails the requests of its own group only.
            if coordinator.activate(&name, state, now_ms).is_ok() {
                coordinator.settle(&name, true);
            }
        }
        Ok(coordinator)
    }

    /// The revision of the newest claim in `state`; 0 if there is none.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn newest_claim(state: &Reader) -> Result<Revision, ReadError> {
        Ok(keys::get(state, keys::CLAIM)?.map_or(Revision(0), |claim| claim.mod_revision))
    }

    /// The revision of its claim.
    #[must_use]
    pub fn claimed_at(&self) -> Revision {
        self.claim
    }

    /// Takes what the host has to do.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        take(&mut self.effects)
    }

    /// When [`Coordinator::tick`] is due.
    #[must_use]
    pub fn next_timer_ms(&self) -> Option<u64> {
        self.timers.first().map(|(due_ms, _)| *due_ms)
    }

    /// Ends the sessions and phases whose time has passed.
    pub fn tick(&mut self, now_ms: u64) {
        while let Some((_, name)) = self.timers.first().filter(|it| it.0 <= now_ms).cloned() {
            self.active(&name).group.expire(now_ms);
            self.settle(&name, true);
        }
    }

    /// Handles a request about the group `name`.
    ///
    /// # Errors
    /// The group cannot be read. The request has its response nevertheless.
    pub fn handle(
        &mut self,
        ticket: Ticket,
        name: &str,
        request: Request,
        state: &Reader,
        now_ms: u64,
    ) -> Result<(), Unreadable> {
        let needs_name = !matches!(request, Request::Commit { .. } | Request::Delete);
        if !is_valid_name(name) || (needs_name && name.is_empty()) {
            self.effects.push(Effect::Respond(ticket, Response::Code(ErrorCode::INVALID_GROUP_ID)));
            return Ok(());
        }
        let activated = self.activate(name, state, now_ms);
        if let Err(error) = activated.and_then(|()| self.update_topics(state)) {
            let response = Response::Code(ErrorCode::UNKNOWN_SERVER_ERROR);
            self.effects.push(Effect::Respond(ticket, response));
            return Err(error);
        }
        // The frequent requests take no time in proportion to the group.
        let is_frequent = matches!(
            request,
            Request::Heartbeat(..)
                | Request::Consumer(_)
                | Request::Commit { .. }
                | Request::CommitInTransaction { .. }
        );
        let (claim, space_bytes) = (self.claim, MEMORY_BYTES_MAX.saturating_sub(self.memory_bytes));
        let active = self.groups.get_mut(name).expect("the group has just been activated");
        let is_rebalanced = active.rebalance_for_new_topics(&self.topics, now_ms);
        let handled = active.handle(ticket, request, claim, &self.topics, space_bytes, now_ms);
        if let Err(code) = handled {
            active.group.respond(ticket, code);
        }
        // With the consumer protocol, a heartbeat that changes the group or is refused may set a deadline.
        let is_eventful = active.group.header.uses_consumer_protocol()
            && (active.group.is_changed || handled.is_err());
        let is_unscheduled = active.timer_ms.is_none();
        self.settle(name, !is_frequent || is_rebalanced || is_eventful || is_unscheduled);
        Ok(())
    }

    fn update_topics(&mut self, state: &Reader) -> Result<(), Unreadable> {
        if let Some(topics) = self.topics.changed(state)? {
            self.topics = topics;
        }
        Ok(())
    }

    /// Takes the result of an [`Effect::Write`].
    ///
    /// # Errors
    /// See [`Deposed`].
    pub fn written(
        &mut self,
        name: &str,
        applied: &Applied,
        state: &Reader,
        now_ms: u64,
    ) -> Result<(), Deposed> {
        if !keys::took_effect(applied) {
            return Err(Deposed);
        }
        let active = self.active(name);
        if let Some(written) = active.round.as_mut().and_then(|round| round.writes.take()) {
            if !active.logged.as_ref().is_some_and(keeps_assignments) {
                active.assigned_at = applied.revision;
                active.compared_with = None;
            }
            active.logged = written.0.map(|it| Record { revision: applied.revision, ..it });
        }
        self.end_round(name, state, now_ms);
        Ok(())
    }

    /// Takes the state after the linearization of an [`Effect::Confirm`].
    ///
    /// # Errors
    /// See [`Deposed`].
    pub fn confirmed(&mut self, name: &str, state: &Reader, now_ms: u64) -> Result<(), Deposed> {
        let revision = |key| keys::get(state, key).map(|it| it.map(|it| it.mod_revision));
        if revision(keys::CLAIM).ok() != Some(Some(self.claim)) {
            return Err(Deposed);
        }
        let logged = &mut self.active(name).logged;
        // A sweep may have removed an empty group.
        logged.take_if(|it| {
            it.members.is_empty() && matches!(revision(keys::header(name)), Ok(None))
        });
        self.end_round(name, state, now_ms);
        Ok(())
    }

    fn end_round(&mut self, name: &str, state: &Reader, now_ms: u64) {
        let mut requests = Vec::new();
        for (ticket, held) in self.active(name).round.take().unwrap_or_default().held {
            match held {
                Held::Response(response) => self.effects.push(Effect::Respond(ticket, response)),
                Held::Request(request) => requests.push((ticket, request)),
            }
        }
        self.settle(name, false);
        for (ticket, request) in requests {
            // A failure has its response, and the group's next request reports it.
            _ = self.handle(ticket, name, request, state, now_ms);
        }
    }

    fn activate(&mut self, name: &str, state: &Reader, now_ms: u64) -> Result<(), Unreadable> {
        if !self.groups.contains_key(name) {
            let logged = record::read(state, name)?;
            let group = logged.as_ref().map(|it| Group::resume(it, now_ms)).unwrap_or_default();
            let members = keys::get(state, keys::members(name))?;
            let assigned_at = members.map_or(Revision(0), |members| members.mod_revision);
            let active = Active { group, logged, assigned_at, ..Active::default() };
            self.groups.insert(name.to_owned(), active);
        }
        Ok(())
    }

    fn active(&mut self, name: &str) -> &mut Active {
        self.groups.get_mut(name).expect("a group stays active while it has a timer or a round")
    }

    /// Passes on what a group has decided. `recount` also updates its timer and its size.
    fn settle(&mut self, name: &str, recount: bool) {
        let Some(active) = self.groups.get_mut(name) else { return };
        active.release(&mut self.effects);
        self.effects.extend(active.begin_round(name, self.claim));
        if recount {
            if let Some(due_ms) = active.timer_ms {
                self.timers.remove(&(due_ms, name.to_owned()));
            }
            active.timer_ms = active.group.next_timer_ms();
            self.timers.extend(active.timer_ms.map(|due_ms| (due_ms, name.to_owned())));
            self.memory_bytes -= active.memory_bytes;
            active.memory_bytes = active.group.memory_bytes();
            self.memory_bytes += active.memory_bytes;
        }
        if active.round.is_none() && active.timer_ms.is_none() && active.group.sessions.is_empty() {
            self.groups.remove(name);
        }
    }
}

impl Active {
    fn handle(
        &mut self,
        ticket: Ticket,
        request: Request,
        claim: Revision,
        topics: &Topics,
        space_bytes: usize,
        now_ms: u64,
    ) -> Result<(), ErrorCode> {
        let has_epochs = self.group.header.uses_consumer_protocol();
        let response = match request {
            Request::Consumer(heartbeat) => {
                self.group.consumer_heartbeat(&heartbeat, topics, space_bytes, now_ms)?
            }
            Request::Join(join) if self.claims_recreated_topic(&join, topics) => {
                // Only its removal makes a cooperative member give up partitions before it has been assigned others.
                let member = Identity { member: join.request.member_id, instance: None };
                self.group.leave(&[member], now_ms);
                return Err(ErrorCode::UNKNOWN_MEMBER_ID);
            }
            Request::Join(join) if has_epochs && self.group.sessions.is_empty() => {
                self.group.downgrade(now_ms);
                return self.group.join(ticket, &join, space_bytes, now_ms);
            }
            Request::Join(join) if has_epochs => {
                self.group.classic_join(&join, topics, space_bytes, now_ms)?
            }
            Request::Sync(sync) if has_epochs => self.group.classic_sync(*sync, now_ms)?,
            Request::Heartbeat(from, generation) if has_epochs => {
                self.group.classic_heartbeat(&from, generation, topics, now_ms)?;
                Response::Code(ErrorCode::NONE)
            }
            Request::Join(join) => {
                if self.is_outdated_at_restart(&join, topics) {
                    self.group.prepare(now_ms);
                }
                return self.group.join(ticket, &join, space_bytes, now_ms);
            }
            Request::Sync(sync) => return self.group.sync(ticket, *sync, now_ms),
            Request::Heartbeat(from, generation) => {
                Response::Code(self.group.heartbeat(&from, generation, now_ms))
            }
            Request::Leave(members) if members.len() > MEMBERS_MAX => {
                return Err(ErrorCode::INVALID_REQUEST);
            }
            Request::Leave(members) => Response::Left(self.group.leave(&members, now_ms)),
            Request::Commit { from, generation, partitions, is_retry } => {
                // The first commit from outside creates the group.
                let creates = generation < 0 && self.logged.is_none();
                if is_retry || creates {
                    self.group.is_changed |= creates;
                    let request = Request::Commit { from, generation, partitions, is_retry: false };
                    self.held.push((ticket, Held::Request(request)));
                    return Ok(());
                }
                let logged = self.assignments(topics).ok_or(ErrorCode::ILLEGAL_GENERATION)?;
                may_commit(logged.record, &from, generation, &partitions)?;
                let ignored = logged.recreated_among(&from.member, &partitions);
                let permit = Permit { claim, header: logged.record.revision, ignored };
                // It counts as a heartbeat, if the member is still there.
                _ = self.group.renew(&from, generation, now_ms);
                Response::Permit(permit)
            }
            Request::CommitInTransaction { from, generation, partitions } => {
                let logged = self.assignments(topics).ok_or(ErrorCode::ILLEGAL_GENERATION)?;
                match may_commit(logged.record, &from, generation, &partitions) {
                    // Producers do not know the other code.
                    Err(ErrorCode::STALE_MEMBER_EPOCH) => {
                        return Err(ErrorCode::ILLEGAL_GENERATION);
                    }
                    Err(ErrorCode::REBALANCE_IN_PROGRESS) => {}
                    checked => checked?,
                }
                // The member may have read messages of the new topic. To commit their results without offsets would repeat them.
                if !logged.recreated_among(&from.member, &partitions).is_empty() {
                    return Err(ErrorCode::ILLEGAL_GENERATION);
                }
                let header = logged.record.revision;
                Response::Permit(Permit { claim, header, ignored: BTreeSet::new() })
            }
            Request::Delete => {
                let code = self.delete().err().unwrap_or(ErrorCode::NONE);
                self.held.push((ticket, Held::Response(Response::Code(code))));
                return Ok(());
            }
        };
        self.group.responses.push((ticket, response));
        Ok(())
    }

    fn assignments<'a>(&'a self, topics: &'a Topics) -> Option<Assignments<'a>> {
        Some(Assignments { record: self.logged.as_ref()?, revision: self.assigned_at, topics })
    }

    fn claims_recreated_topic(&self, join: &Join, topics: &Topics) -> bool {
        self.assignments(topics).is_some_and(|logged| logged.claims_recreated_topic(join))
    }

    fn is_outdated_at_restart(&self, join: &Join, topics: &Topics) -> bool {
        self.group.header.state == State::Stable
            && self.assignments(topics).is_some_and(|logged| logged.are_outdated_at_restart(join))
    }

    /// Begins a rebalance of a classic group if one of its topics is newer than its assignments, or has outgrown them. Returns
    /// whether it has.
    fn rebalance_for_new_topics(&mut self, topics: &Topics, now_ms: u64) -> bool {
        if self.compared_with == Some(topics.version()) {
            return false;
        }
        self.compared_with = Some(topics.version());
        let header = &self.group.header;
        let is_needed = header.state == State::Stable
            && !header.uses_consumer_protocol()
            && self
                .assignments(topics)
                .is_some_and(|logged| logged.need_rebalance() || logged.have_been_outgrown());
        if is_needed {
            self.group.prepare(now_ms);
        }
        is_needed
    }

    fn delete(&mut self) -> Result<(), ErrorCode> {
        if !self.group.sessions.is_empty() {
            return Err(ErrorCode::NON_EMPTY_GROUP);
        }
        if self.logged.is_none() && self.is_logged() {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }
        (self.group, self.is_deleted) = (Group::default(), true);
        Ok(())
    }

    /// Whether the log has all that the group has decided.
    fn is_logged(&self) -> bool {
        let is_writing = self.round.as_ref().is_some_and(|it| it.writes.is_some());
        !(self.group.is_changed || self.is_deleted || is_writing)
    }

    /// Sends the group's responses, or holds them for the round that makes them safe.
    fn release(&mut self, effects: &mut Vec<Effect>) {
        let (is_logged, is_changed) = (self.is_logged(), self.group.is_changed || self.is_deleted);
        let has_epochs = self.group.header.uses_consumer_protocol();
        for (ticket, response) in take(&mut self.group.responses) {
            let (needs_claim, tells_record) = match &response {
                Response::Code(code) => (expels(*code), false),
                Response::Join(join) => (false, join.error_code == ErrorCode::NONE),
                // A member's partitions change within its epoch, so a deposed coordinator could send outdated ones.
                Response::Sync(_) => (has_epochs, true),
                Response::Heartbeat(heartbeat) => (heartbeat.assignment.is_some(), true),
                Response::Left(_) => (true, true),
                Response::Permit(_) | Response::Match(_) => (false, false),
            };
            let held = match &mut self.round {
                _ if !needs_claim && (is_logged || !tells_record) => {
                    effects.push(Effect::Respond(ticket, response));
                    continue;
                }
                Some(round) if !needs_claim && !is_changed => &mut round.held,
                _ => &mut self.held,
            };
            held.push((ticket, Held::Response(response)));
        }
    }

    fn begin_round(&mut self, name: &str, claim: Revision) -> Option<Effect> {
        if self.round.is_some() || (self.is_logged() && self.held.is_empty()) {
            return None;
        }
        let (writes, effect) = if self.is_logged() {
            (None, Effect::Confirm(name.to_owned()))
        } else {
            let (written, command) = self.write(name, claim);
            (Some(written), Effect::Write(name.to_owned(), command))
        };
        self.round = Some(Round { writes, held: take(&mut self.held) });
        Some(effect)
    }

    fn write(&mut self, name: &str, claim: Revision) -> (Written, Command) {
        if self.group.header.uses_consumer_protocol() {
            self.group.header.state = self.group.derived_state();
        }
        let record = take(&mut self.group.is_changed).then(|| Record {
            header: self.group.header.clone(),
            members: self.group.logged_members(),
            revision: Revision::default(),
        });
        let delete = |key| keys::delete(KeyRange::single(key));
        let mut success = vec![match &record {
            Some(record) => keys::put(keys::header(name), record.header.encode()),
            None => delete(keys::header(name)),
        }];
        let members = record.as_ref().map_or(&[][..], |it| &it.members);
        if members.is_empty() {
            success.push(delete(keys::members(name)));
        } else if self.logged.as_ref().is_none_or(|it| it.members != members) {
            success.push(keys::put(keys::members(name), encode_members(members)));
        }
        if take(&mut self.is_deleted) {
            success.push(keys::delete(KeyRange::below(&keys::offsets(name))));
            success.push(delete(keys::empty_since(name)));
            success.push(delete(keys::advanced(name)));
        }
        let compares = vec![keys::written_at(keys::CLAIM, claim)];
        (Written(record), Command::Txn(Txn { compares, success, failure: Vec::new() }))
    }
}

/// Whether the record that follows this one cannot have new classic assignments.
fn keeps_assignments(record: &Record) -> bool {
    let header = &record.header;
    !header.uses_consumer_protocol()
        && matches!(header.state, State::Stable | State::PreparingRebalance)
}

/// Whether a client that receives this code gives up its partitions, or its attempt to get them.
fn expels(code: ErrorCode) -> bool {
    [
        ErrorCode::ILLEGAL_GENERATION,
        ErrorCode::UNKNOWN_MEMBER_ID,
        ErrorCode::FENCED_INSTANCE_ID,
        ErrorCode::FENCED_MEMBER_EPOCH,
        ErrorCode::STALE_MEMBER_EPOCH,
        ErrorCode::UNRELEASED_INSTANCE_ID,
    ]
    .contains(&code)
}

/// Decides a commit by the logged record alone, since that is what its command compares.
fn may_commit(
    record: &Record,
    from: &Identity,
    generation: i32,
    partitions: &[PartitionId],
) -> Result<(), ErrorCode> {
    let Record { header, members, .. } = record;
    if generation < 0 && members.is_empty() {
        return Ok(());
    }
    let claimed = record.member(&from.member);
    let has_instance = |name: &str| members.iter().any(|it| it.instance.as_deref() == Some(name));
    identify(claimed, from, &has_instance)?;
    if let Some(member) = claimed.filter(|_| header.uses_consumer_protocol()) {
        let is_allowed = member.membership.may_commit(generation, partitions);
        return if is_allowed { Ok(()) } else { Err(member.stale_epoch()) };
    }
    if generation != header.generation {
        return Err(ErrorCode::ILLEGAL_GENERATION);
    }
    if header.state == State::CompletingRebalance {
        return Err(ErrorCode::REBALANCE_IN_PROGRESS);
    }
    Ok(())
}
