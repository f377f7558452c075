//! One group in the coordinator's memory: members, sessions and the phases of a rebalance. `join.rs` admits members.
//!
//! A group of the consumer protocol has no phases: `heartbeat.rs`, `reconcile.rs` and `migration.rs` run it.

use super::limits::RECORD_BYTES_MAX;
use super::{Header, Identity, Member, Partitions, Record, Response, State, Ticket};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::join_group::{JoinGroupResponse, JoinGroupResponseMember};
use synod_kafka_wire::sync_group::{SyncGroupRequest, SyncGroupResponse};

/// The memory of a member or of a group beyond its texts, roughly.
const OVERHEAD_BYTES: usize = 1024;
/// The same for a partition that a member holds or is to get.
const PARTITION_OVERHEAD_BYTES: usize = 64;

/// A member, with what only the coordinator knows of it.
#[derive(Debug, Default)]
pub(super) struct Session {
    pub(super) member: Member,
    /// The metadata for each of its protocols.
    pub(super) offers: Vec<Bytes>,
    /// False until the first rebalance that includes it has ended. Until then it is not logged.
    pub(super) is_in_generation: bool,
    pub(super) has_synced: bool,
    /// Its `JoinGroup` while the rebalance is prepared, its `SyncGroup` while it is completed.
    pub(super) waiting: Option<Ticket>,
    pub(super) expires_ms: u64,
    /// Consumer protocol: by when it must have revoked partitions, or as a classic member have joined or synced.
    pub(super) deadline_ms: Option<u64>,
    /// Consumer protocol: whether this coordinator has sent it its current partitions.
    pub(super) knows_assignment: bool,
    /// Consumer protocol: the version of the topics that were last searched for its pattern, and when.
    pub(super) matched_as_of: Option<(i64, u64)>,
}

impl Session {
    pub(super) fn offer(&self, protocol: &str) -> Option<&Bytes> {
        self.offers.get(self.member.protocols.iter().position(|it| it == protocol)?)
    }

    pub(super) fn renew(&mut self, now_ms: u64) {
        self.expires_ms = now_ms + self.member.session_timeout_ms;
    }

    /// When it is removed, unless it acts.
    pub(super) fn due_ms(&self) -> u64 {
        self.deadline_ms.map_or(self.expires_ms, |deadline_ms| deadline_ms.min(self.expires_ms))
    }

    /// At least the size of its record without the assignment, whichever protocol is selected.
    pub(super) fn record_bytes(&self) -> usize {
        let metadata = self.offers.iter().map(Bytes::len).max();
        self.member.base_bytes() + metadata.unwrap_or(0)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let offers: usize = self.offers.iter().map(Bytes::len).sum();
        let membership = &self.member.membership;
        let texts = self.member.base_bytes() + membership.base_bytes();
        let partitions =
            (membership.held.len() + membership.target.len()) * PARTITION_OVERHEAD_BYTES;
        OVERHEAD_BYTES + 2 * texts + offers + self.member.assignment.len() + partitions
    }
}

#[derive(Debug, Default)]
pub(super) struct Group {
    pub(super) header: Header,
    pub(super) sessions: BTreeMap<String, Session>,
    /// Ids that were handed out with `MEMBER_ID_REQUIRED`, and when they expire.
    pub(super) offered_ids: BTreeMap<String, u64>,
    /// When the coordinator stops waiting for members to join, or to sync.
    pub(super) deadline_ms: Option<u64>,
    /// Consumer protocol: the partitions that any member holds.
    pub(super) held: Partitions,
    /// Consumer protocol: the version of the topics for which the targets are known to be right.
    pub(super) planned_for: Option<i64>,
    /// Whether the record has changed since the coordinator last took it.
    pub(super) is_changed: bool,
    /// Responses that the coordinator has yet to take.
    pub(super) responses: Vec<(Ticket, Response)>,
}

impl Group {
    /// Continues from a record. Every session and the current phase begin again.
    pub(super) fn resume(record: &Record, now_ms: u64) -> Self {
        let state = record.header.state;
        let session = |member: &Member| Session {
            member: member.clone(),
            // Only one protocol's metadata is logged. A consumer's subscription is valid for every assignor.
            offers: vec![member.metadata.clone(); member.protocols.len()],
            is_in_generation: true,
            has_synced: state == State::Stable,
            expires_ms: now_ms + member.session_timeout_ms,
            ..Session::default()
        };
        let sessions = record.members.iter().map(|it| (it.id.clone(), session(it))).collect();
        let mut group = Self { header: record.header.clone(), sessions, ..Self::default() };
        if matches!(state, State::PreparingRebalance | State::CompletingRebalance) {
            group.begin_phase(now_ms);
        }
        for session in group.sessions.values_mut() {
            group.held.extend(session.member.membership.held.keys());
            if !session.member.membership.revoking.is_empty() {
                session.begin_deadline(now_ms);
            }
        }
        group
    }

    pub(super) fn logged_members(&self) -> Vec<Member> {
        let logged = self.sessions.values().filter(|it| it.is_in_generation);
        logged.map(|it| it.member.clone()).collect()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let offered: usize = self.offered_ids.keys().map(|id| id.len() + OVERHEAD_BYTES).sum();
        offered + self.sessions.values().map(Session::memory_bytes).sum::<usize>()
    }

    pub(super) fn respond(&mut self, ticket: Ticket, code: ErrorCode) {
        self.responses.push((ticket, Response::Code(code)));
    }

    pub(super) fn id_of_instance(&self, instance: &str) -> Option<&String> {
        let mut members = self.sessions.values().map(|it| &it.member);
        members.find(|it| it.instance.as_deref() == Some(instance)).map(|it| &it.id)
    }

    /// The session of the member that a client claims to be.
    pub(super) fn identify(&mut self, from: &Identity) -> Result<&mut Session, ErrorCode> {
        let claimed = self.sessions.get(&from.member).map(|it| &it.member);
        identify(claimed, from, &|instance| self.id_of_instance(instance).is_some())?;
        self.sessions.get_mut(&from.member).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)
    }

    /// Renews the session of a member of the generation.
    pub(super) fn renew(
        &mut self,
        from: &Identity,
        generation: i32,
        now_ms: u64,
    ) -> Result<&mut Session, ErrorCode> {
        let shared = (!self.header.uses_consumer_protocol()).then_some(self.header.generation);
        let session = self.identify(from)?;
        if generation != shared.unwrap_or(session.member.membership.epoch) {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        session.renew(now_ms);
        Ok(session)
    }

    pub(super) fn heartbeat(&mut self, from: &Identity, generation: i32, now_ms: u64) -> ErrorCode {
        let is_preparing = self.header.state == State::PreparingRebalance;
        match self.renew(from, generation, now_ms) {
            Err(code) => code,
            Ok(_) if is_preparing => ErrorCode::REBALANCE_IN_PROGRESS,
            Ok(_) => ErrorCode::NONE,
        }
    }

    pub(super) fn sync(
        &mut self,
        ticket: Ticket,
        request: SyncGroupRequest,
        now_ms: u64,
    ) -> Result<(), ErrorCode> {
        let from = Identity { member: request.member_id, instance: request.group_instance_id };
        let Header { state, protocol_type, protocol, .. } = &self.header;
        let is_consistent = request.protocol_type.is_none_or(|it| it == *protocol_type)
            && request.protocol_name.is_none_or(|it| it == *protocol);
        let state = *state;
        let session = self.renew(&from, request.generation_id, now_ms)?;
        if !is_consistent {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        if state == State::PreparingRebalance {
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        session.has_synced = true;
        if state == State::Stable {
            let assignment = session.member.assignment.clone();
            self.responses.push((ticket, sync_response(&self.header, assignment)));
            return Ok(());
        }
        if let Some(earlier) = session.waiting.replace(ticket) {
            self.respond(earlier, ErrorCode::REBALANCE_IN_PROGRESS);
        }
        if from.member == self.header.leader {
            let assignments = request.assignments.into_iter();
            self.assign(assignments.map(|it| (it.member_id, it.assignment)).collect(), now_ms);
        }
        Ok(())
    }

    fn assign(&mut self, mut assignments: BTreeMap<String, Bytes>, now_ms: u64) {
        assignments.retain(|id, _| self.sessions.contains_key(id));
        let members = self.sessions.values().map(Session::record_bytes);
        if members.chain(assignments.values().map(Bytes::len)).sum::<usize>() > RECORD_BYTES_MAX {
            self.release_waiting(ErrorCode::GROUP_MAX_SIZE_REACHED, now_ms);
            return self.rebalance(now_ms);
        }
        (self.header.state, self.is_changed) = (State::Stable, true);
        for (id, session) in &mut self.sessions {
            // A copy, so that the group does not keep the request's frame alive.
            let assignment = Bytes::copy_from_slice(&assignments.remove(id).unwrap_or_default());
            session.member.assignment = assignment.clone();
            if let Some(ticket) = session.waiting.take() {
                session.renew(now_ms);
                self.responses.push((ticket, sync_response(&self.header, assignment)));
            }
        }
    }

    pub(super) fn leave(&mut self, members: &[Identity], now_ms: u64) -> Vec<ErrorCode> {
        let before = self.sessions.len();
        let codes = members.iter().map(|it| self.leave_one(it).err().unwrap_or(ErrorCode::NONE));
        let codes = codes.collect();
        if self.sessions.len() < before {
            match self.header.uses_consumer_protocol() {
                true => self.raise_epoch(),
                false => self.rebalance(now_ms),
            }
        }
        codes
    }

    fn leave_one(&mut self, from: &Identity) -> Result<(), ErrorCode> {
        let id = match &from.instance {
            // An administrator names only the instance.
            Some(instance) if from.member.is_empty() => {
                self.id_of_instance(instance).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?.clone()
            }
            _ if self.offered_ids.remove(&from.member).is_some() => return Ok(()),
            _ => self.identify(from)?.member.id.clone(),
        };
        self.remove(&id, ErrorCode::UNKNOWN_MEMBER_ID);
        Ok(())
    }

    /// Removes a member, and fails its waiting request with `code`.
    pub(super) fn remove(&mut self, id: &str, code: ErrorCode) -> Option<Session> {
        let mut session = self.sessions.remove(id)?;
        self.is_changed |= session.is_in_generation;
        for partition in session.member.membership.held.keys() {
            self.held.remove(partition);
        }
        if let Some(ticket) = session.waiting.take() {
            self.respond(ticket, code);
        }
        Some(session)
    }

    pub(super) fn next_timer_ms(&self) -> Option<u64> {
        let sessions = self.sessions.values().filter(|it| it.waiting.is_none());
        let expiries = sessions.map(Session::due_ms).chain(self.offered_ids.values().copied());
        expiries.chain(self.deadline_ms).min()
    }

    /// Removes the members whose session has ended, or that the current phase has waited for long enough.
    pub(super) fn expire(&mut self, now_ms: u64) {
        self.offered_ids.retain(|_, expires_ms| *expires_ms > now_ms);
        if self.header.uses_consumer_protocol() {
            return self.expire_members(now_ms);
        }
        let is_overdue = self.deadline_ms.take_if(|it| *it <= now_ms).is_some();
        let is_preparing = self.header.state == State::PreparingRebalance;
        let is_late =
            |it: &Session| if is_preparing { it.member.instance.is_none() } else { !it.has_synced };
        let before = self.sessions.len();
        self.sessions.retain(|_, it| {
            it.waiting.is_some() || (it.expires_ms > now_ms && !(is_overdue && is_late(it)))
        });
        if self.sessions.len() < before {
            self.is_changed = true;
            self.rebalance(now_ms);
        }
        if is_overdue && is_preparing && self.header.state == State::PreparingRebalance {
            if self.sessions.values().any(|it| it.waiting.is_some()) {
                self.next_generation(now_ms);
            } else {
                // Only static members are left, and none of them could lead.
                self.begin_phase(now_ms);
            }
        }
    }

    fn begin_phase(&mut self, now_ms: u64) {
        let longest = self.sessions.values().map(|it| it.member.rebalance_timeout_ms).max();
        self.deadline_ms = longest.map(|timeout_ms| now_ms + timeout_ms.max(1));
    }

    fn release_waiting(&mut self, code: ErrorCode, now_ms: u64) {
        for session in self.sessions.values_mut() {
            if let Some(ticket) = session.waiting.take() {
                session.renew(now_ms);
                self.responses.push((ticket, Response::Code(code)));
            }
        }
    }

    /// Begins a rebalance, unless one is being prepared.
    pub(super) fn prepare(&mut self, now_ms: u64) {
        if self.header.state != State::PreparingRebalance {
            self.release_waiting(ErrorCode::REBALANCE_IN_PROGRESS, now_ms);
            (self.header.state, self.is_changed) = (State::PreparingRebalance, true);
            self.begin_phase(now_ms);
        }
    }

    /// Prepares a rebalance, and completes that if all members have joined.
    pub(super) fn rebalance(&mut self, now_ms: u64) {
        self.prepare(now_ms);
        if self.sessions.values().all(|it| it.waiting.is_some()) {
            self.next_generation(now_ms);
        }
    }

    fn next_generation(&mut self, now_ms: u64) {
        let joined = || self.sessions.iter().filter(|(_, it)| it.waiting.is_some());
        let leader = joined().find(|(id, _)| **id == self.header.leader).or(joined().next());
        self.header = Header {
            state: if leader.is_some() { State::CompletingRebalance } else { State::Empty },
            generation: self.header.generation.checked_add(1).unwrap_or(1),
            protocol_type: self.header.protocol_type.clone(),
            protocol: self.select_protocol().unwrap_or_default().to_owned(),
            leader: leader.map(|(id, _)| id.clone()).unwrap_or_default(),
            assignment_epoch: None,
        };
        self.is_changed = true;
        self.begin_phase(now_ms);
        let mut joined = Vec::new();
        for (id, session) in &mut self.sessions {
            let metadata = session.offer(&self.header.protocol).cloned().unwrap_or_default();
            (session.member.metadata, session.member.assignment) = (metadata, Bytes::new());
            (session.is_in_generation, session.has_synced) = (true, false);
            if let Some(ticket) = session.waiting.take() {
                session.renew(now_ms);
                joined.push((ticket, id.clone()));
            }
        }
        for (ticket, id) in joined {
            self.responses.push((ticket, Response::Join(self.join_response(id))));
        }
    }

    /// Of the protocols that all members support, the one that most of them prefer.
    pub(super) fn select_protocol(&self) -> Option<&str> {
        let first = &self.sessions.values().next()?.member.protocols;
        let is_common = |name: &&String| self.sessions.values().all(|it| it.offer(name).is_some());
        let common: Vec<&String> = first.iter().filter(is_common).collect();
        let votes = |name: &&String| {
            let choices = self.sessions.values().map(|it| &it.member.protocols);
            let choices = choices.filter_map(|it| it.iter().find(|it| common.contains(it)));
            choices.filter(|choice| choice == name).count()
        };
        // In reverse, so that the first one wins a tie.
        common.iter().copied().rev().max_by_key(votes).map(String::as_str)
    }

    pub(super) fn join_response(&self, member_id: String) -> Box<JoinGroupResponse> {
        let describe = |Session { member, .. }: &Session| JoinGroupResponseMember {
            member_id: member.id.clone(),
            group_instance_id: member.instance.clone(),
            metadata: member.metadata.clone(),
        };
        let is_leader = member_id == self.header.leader;
        let members = is_leader.then(|| self.sessions.values().map(describe).collect());
        Box::new(JoinGroupResponse {
            generation_id: self.header.generation,
            protocol_type: Some(self.header.protocol_type.clone()),
            protocol_name: Some(self.header.protocol.clone()),
            leader: self.header.leader.clone(),
            member_id,
            members: members.unwrap_or_default(),
            ..JoinGroupResponse::default()
        })
    }
}

/// Checks that a client is `claimed`, the member with its id. An instance that has another id now is fenced.
pub(super) fn identify(
    claimed: Option<&Member>,
    from: &Identity,
    has_instance: &dyn Fn(&str) -> bool,
) -> Result<(), ErrorCode> {
    match (claimed, &from.instance) {
        (Some(member), instance) if instance.is_none() || *instance == member.instance => Ok(()),
        (_, Some(instance)) if has_instance(instance) => Err(ErrorCode::FENCED_INSTANCE_ID),
        _ => Err(ErrorCode::UNKNOWN_MEMBER_ID),
    }
}

pub(super) fn sync_response(header: &Header, assignment: Bytes) -> Response {
    Response::Sync(Box::new(SyncGroupResponse {
        protocol_type: Some(header.protocol_type.clone()),
        protocol_name: Some(header.protocol.clone()),
        assignment,
        ..SyncGroupResponse::default()
    }))
}
