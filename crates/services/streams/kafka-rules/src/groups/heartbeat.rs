//! `ConsumerGroupHeartbeat`: the one call with which members of the consumer protocol join, stay, get partitions and leave.

use super::group::{Group, Session};
use super::join::kept_client_id;
use super::limits::{NAME_BYTES_MAX, is_valid_name};
use super::membership::{
    JOINING, LEAVING, Partitions, RESTARTING, Subscription, by_topic, of_topic,
};
use super::{Assignor, Identity, Member, Response, Timing};
use crate::Error;
use crate::topics::Topics;
use std::collections::BTreeSet;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use synod_partitions::TopicId;

/// The longest interval of heartbeats for a member that waits for partitions, so that these are soon read again.
const WAITING_INTERVAL_MS: u64 = 500;
/// How long the topics of a pattern count while no topic changes. The rights of the member's user may have.
const MATCH_LIFETIME_MS: u64 = 60_000;

/// A `ConsumerGroupHeartbeat` request with what the host knows of its sender.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Heartbeat {
    /// The request. It must have passed [`Heartbeat::check`].
    pub request: ConsumerGroupHeartbeatRequest,
    /// Its `client.id`.
    pub client_id: String,
    /// Its address.
    pub client_host: String,
    /// The settings of the group.
    pub timing: Timing,
    /// What [`Response::Match`] has asked for.
    pub matched: Option<Matched>,
}

/// The topics that match a pattern, and that a client may see.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Matched {
    /// The pattern.
    pub pattern: String,
    /// The [version](Topics::version) of the topics that were searched.
    pub version: i64,
    /// The result.
    pub names: BTreeSet<String>,
}

impl Heartbeat {
    /// Refuses a request that no group could accept.
    ///
    /// # Errors
    /// The text names the field.
    pub fn check(&self) -> Result<(), Error> {
        if let Some(problem) = self.problem() {
            return Err(Error::new(ErrorCode::INVALID_REQUEST, problem));
        }
        match self.request.server_assignor.as_deref() {
            Some(name) if Assignor::named(name).is_none() => {
                let text = format!(
                    "there is no assignor '{name:.64}': set group.remote.assignor to uniform or range"
                );
                Err(Error::new(ErrorCode::UNSUPPORTED_ASSIGNOR, text))
            }
            _ => Ok(()),
        }
    }

    fn problem(&self) -> Option<String> {
        let request = &self.request;
        let names = [
            ("group.id", Some(&request.group_id)),
            ("the member's id", Some(&request.member_id)),
            ("group.instance.id", request.instance_id.as_ref()),
            ("client.rack", request.rack_id.as_ref()),
        ];
        let is_invalid = |name: &String| name.trim().is_empty() || !is_valid_name(name);
        if let Some((field, _)) = names.iter().find(|(_, name)| name.is_some_and(is_invalid)) {
            return Some(format!("{field} must have 1 to {NAME_BYTES_MAX} bytes"));
        }
        let owns_nothing = request.topic_partitions.as_ref().is_some_and(Vec::is_empty);
        let problem = match request.member_epoch {
            JOINING if !self.is_complete() || !owns_nothing => {
                "a member joins with a rebalance timeout, topics or a pattern, and an empty list of partitions"
            }
            RESTARTING if request.instance_id.is_none() => "only a static member has the epoch -2",
            ..RESTARTING => "a member's epoch is at least -2",
            _ => return None,
        };
        Some(problem.to_owned())
    }

    /// Clients send all fields when they join, and after any failure.
    fn is_complete(&self) -> bool {
        let request = &self.request;
        let subscribes =
            request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
        subscribes && request.rebalance_timeout_ms >= 0 && request.topic_partitions.is_some()
    }

    fn sender(&self) -> Identity {
        let request = &self.request;
        Identity { member: request.member_id.clone(), instance: request.instance_id.clone() }
    }

    fn owned(&self) -> Option<Partitions> {
        let topics = self.request.topic_partitions.as_ref()?.iter();
        Some(topics.flat_map(|it| of_topic(TopicId(it.topic_id), &it.partitions)).collect())
    }

    /// The member that `before` becomes by this request.
    fn applied_to(&self, before: Option<&Member>) -> Member {
        let request = &self.request;
        let mut member = before.cloned().unwrap_or_default();
        if request.member_epoch == JOINING {
            member = Member { instance: request.instance_id.clone(), ..member.successor() };
            member.id.clone_from(&request.member_id);
        }
        member.client_id = kept_client_id(&self.client_id);
        member.client_host.clone_from(&self.client_host);
        member.session_timeout_ms = self.timing.session_timeout_ms;
        if let Ok(timeout_ms) = request.rebalance_timeout_ms.try_into() {
            member.rebalance_timeout_ms = timeout_ms;
        }
        if request.rack_id.is_some() {
            member.membership.rack.clone_from(&request.rack_id);
        }
        let subscription = &mut member.membership.subscription;
        if let Some(names) = &request.subscribed_topic_names {
            subscription.names = names.iter().cloned().collect();
        }
        if let Some(pattern) = &request.subscribed_topic_regex {
            subscription.pattern.clone_from(pattern);
        }
        if let Some(name) = &request.server_assignor {
            subscription.assignor = Assignor::named(name);
        }
        if subscription.pattern.is_empty() {
            subscription.matched.clear();
        } else if let Some(matched) = self.matches_of(&subscription.pattern) {
            subscription.matched.clone_from(&matched.names);
        }
        member
    }

    fn matches_of(&self, pattern: &str) -> Option<&Matched> {
        self.matched.as_ref().filter(|matched| matched.pattern == pattern)
    }

    /// Whether the host must first search the topics for the pattern of `member`.
    fn lacks_matches(
        &self,
        member: &Member,
        before: Option<&Session>,
        topics: &Topics,
        now_ms: u64,
    ) -> bool {
        let pattern = &member.membership.subscription.pattern;
        let has_recent_matches = |before: &Session| {
            let is_recent = |(version, at_ms): (i64, u64)| {
                version == topics.version() && now_ms < at_ms + MATCH_LIFETIME_MS
            };
            self.request.member_epoch != JOINING
                && before.member.membership.subscription.pattern == *pattern
                && before.matched_as_of.is_some_and(is_recent)
        };
        !pattern.is_empty()
            && self.matches_of(pattern).is_none()
            && !before.is_some_and(has_recent_matches)
    }

    fn response(&self, member_epoch: i32) -> Box<ConsumerGroupHeartbeatResponse> {
        let member_id = Some(self.request.member_id.clone());
        Box::new(ConsumerGroupHeartbeatResponse { member_id, member_epoch, ..Default::default() })
    }
}

impl Member {
    /// A new process in this member's place: it has its partitions, and has yet to say what it wants.
    pub(super) fn successor(self) -> Self {
        let mut membership = self.membership;
        membership.epoch = JOINING;
        membership.previous_epoch = JOINING;
        membership.rack = None;
        membership.subscription = Subscription::default();
        Self { assignment: self.assignment, membership, ..Self::default() }
    }
}

impl Group {
    /// `space_bytes` is how much more memory the group may take.
    pub(super) fn consumer_heartbeat(
        &mut self,
        heartbeat: &Heartbeat,
        topics: &Topics,
        space_bytes: usize,
        now_ms: u64,
    ) -> Result<Response, ErrorCode> {
        let owned = heartbeat.owned();
        let known = match heartbeat.request.member_epoch {
            LEAVING | RESTARTING => return self.consumer_leaves(heartbeat),
            JOINING => self.predecessor(heartbeat, topics)?,
            _ => Some(self.check_epoch(heartbeat, owned.as_ref())?),
        };
        let before = known.as_ref().and_then(|id| self.sessions.get(id));
        let member = heartbeat.applied_to(before.map(|session| &session.member));
        if heartbeat.lacks_matches(&member, before, topics, now_ms) {
            return Ok(Response::Match(member.membership.subscription.pattern));
        }
        if before.is_none_or(|before| before.member != member) {
            let session = Session {
                member,
                is_in_generation: true,
                deadline_ms: before.and_then(|before| before.deadline_ms),
                matched_as_of: before.and_then(|before| before.matched_as_of),
                ..Session::default()
            };
            self.check_room(&session, known.as_deref(), space_bytes, topics)?;
            if !self.header.uses_consumer_protocol() {
                self.begin_epochs();
            }
            self.install(session, known.as_deref());
        }
        let id = &heartbeat.request.member_id;
        let session = self.session(id);
        session.renew(now_ms);
        if let Some(matched) = heartbeat.matches_of(&session.member.membership.subscription.pattern)
        {
            session.matched_as_of = Some((matched.version, now_ms));
            // Its target may have topics that it was only expected to match.
            self.planned_for = None;
        }
        self.plan(id, topics)?;
        self.reconcile(id, owned.as_ref(), topics, now_ms);
        Ok(Response::Heartbeat(self.answer(heartbeat, owned.as_ref())))
    }

    /// The member whose place a joining one takes: itself, or an earlier process of its instance.
    fn predecessor(
        &mut self,
        heartbeat: &Heartbeat,
        topics: &Topics,
    ) -> Result<Option<String>, ErrorCode> {
        if !self.header.uses_consumer_protocol() && !self.sessions.is_empty() {
            self.upgrade(topics)?;
        }
        let Identity { member: id, instance } = heartbeat.sender();
        if let Some(own) = self.sessions.get(&id) {
            let is_same = own.member.instance == instance;
            return if is_same { Ok(Some(id)) } else { Err(ErrorCode::FENCED_INSTANCE_ID) };
        }
        let Some(earlier) = instance.and_then(|it| self.id_of_instance(&it)) else {
            return Ok(None);
        };
        let earlier = &self.sessions[earlier].member;
        // A classic static member does not say that it stops.
        if earlier.membership.epoch == RESTARTING || earlier.is_classic() {
            Ok(Some(earlier.id.clone()))
        } else {
            Err(ErrorCode::UNRELEASED_INSTANCE_ID)
        }
    }

    fn identify_consumer(&mut self, heartbeat: &Heartbeat) -> Result<&mut Member, ErrorCode> {
        let member = &mut self.identify(&heartbeat.sender())?.member;
        if member.is_classic() { Err(ErrorCode::UNKNOWN_MEMBER_ID) } else { Ok(member) }
    }

    /// Accepts the member's epoch, or the one before it if the member has only missed a response. Returns its id.
    fn check_epoch(
        &mut self,
        heartbeat: &Heartbeat,
        owned: Option<&Partitions>,
    ) -> Result<String, ErrorCode> {
        let Member { id, membership, .. } = self.identify_consumer(heartbeat)?;
        let epoch = heartbeat.request.member_epoch;
        let is_held = |owned: &Partitions| owned.iter().all(|it| membership.held.contains_key(it));
        let has_missed_response = epoch == membership.previous_epoch && owned.is_some_and(is_held);
        if epoch != membership.epoch && !has_missed_response {
            return Err(ErrorCode::FENCED_MEMBER_EPOCH);
        }
        // It reaches the log with the member's next epoch.
        membership.previous_epoch = epoch;
        Ok(id.clone())
    }

    fn consumer_leaves(&mut self, heartbeat: &Heartbeat) -> Result<Response, ErrorCode> {
        let (id, epoch) = (&heartbeat.request.member_id, heartbeat.request.member_epoch);
        let membership = &mut self.identify_consumer(heartbeat)?.membership;
        if epoch == RESTARTING {
            membership.epoch = RESTARTING;
            membership.previous_epoch = RESTARTING;
            self.release_revoked(id);
            self.is_changed = true;
        } else {
            self.remove(id, ErrorCode::UNKNOWN_MEMBER_ID);
            self.raise_epoch();
        }
        Ok(Response::Heartbeat(heartbeat.response(epoch)))
    }

    /// Tells a member its epoch, and its partitions if it may not know them.
    fn answer(
        &mut self,
        heartbeat: &Heartbeat,
        owned: Option<&Partitions>,
    ) -> Box<ConsumerGroupHeartbeatResponse> {
        let epoch = self.header.generation;
        let session = self.session(&heartbeat.request.member_id);
        let membership = &session.member.membership;
        let mut response = heartbeat.response(membership.epoch);
        let mut interval_ms = heartbeat.timing.heartbeat_interval_ms;
        if !membership.is_reconciled(epoch) {
            interval_ms = interval_ms.min(WAITING_INTERVAL_MS);
        }
        response.heartbeat_interval_ms = interval_ms.try_into().unwrap_or(i32::MAX);
        let differs = owned.is_some_and(|owned| !membership.assigned().eq(owned.iter().copied()));
        if !session.knows_assignment || differs || heartbeat.is_complete() {
            let topics = by_topic(membership.assigned()).into_iter();
            let topics =
                topics.map(|(id, partitions)| TopicPartitions { topic_id: id.0, partitions });
            response.assignment = Some(Assignment { topic_partitions: topics.collect() });
        }
        session.knows_assignment = true;
        response
    }
}
