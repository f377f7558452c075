//! Changes a running group from one protocol to the other, and serves classic members while it has both kinds.
//!
//! Such a group uses the consumer protocol. A classic member's generation is its epoch, and its `JoinGroup` reports what it owns.
//! It is never the leader. Its heartbeat tells it to join again whenever it can come closer to its target.

use super::group::{Group, Session, sync_response};
use super::join::requested;
use super::limits::RECORD_BYTES_MAX;
use super::membership::{Membership, Partitions, Subscription, of_topic};
use super::subscription::{self, CONSUMER, TopicPartitions};
use super::{Header, Identity, Join, Member, Record, Response, State};
use crate::topics::Topics;
use std::collections::BTreeMap;
use std::mem::take;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::join_group::JoinGroupResponse;
use synod_kafka_wire::sync_group::SyncGroupRequest;

/// Those of these partitions that exist.
fn resolved(named: &[TopicPartitions], topics: &Topics) -> Partitions {
    let mut partitions = Partitions::new();
    for (name, indexes) in named {
        let Some(topic) = topics.by_name(name) else { continue };
        let count = topic.partitions.len();
        partitions.extend(of_topic(topic.id, indexes).filter(|it| (it.index as usize) < count));
    }
    partitions
}

/// What a classic consumer wants, and what it owned when it joined.
fn claims(metadata: &[u8], topics: &Topics) -> Option<(Subscription, Partitions)> {
    let names = subscription::topics(metadata)?;
    let owned = resolved(&subscription::owned(metadata)?, topics);
    Some((Subscription { names, ..Subscription::default() }, owned))
}

impl Group {
    /// Changes a classic group with members to the consumer protocol. Every member keeps its partitions.
    pub(super) fn upgrade(&mut self, topics: &Topics) -> Result<(), ErrorCode> {
        if self.header.protocol_type != CONSUMER {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }
        if self.header.state != State::Stable {
            // Only the end of the rebalance shows who has which partition. Clients retry on this code.
            return Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        }
        let members = self.upgraded_members(topics).ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
        if members.iter().map(|member| member.encode().len() + 4).sum::<usize>() > RECORD_BYTES_MAX
        {
            return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
        }
        for (session, member) in self.sessions.values_mut().zip(members) {
            self.held.extend(member.membership.held.keys());
            session.member = member;
        }
        self.begin_epochs();
        // Twice, so that a member that is revoking has an epoch to move to before it reaches its target.
        self.raise_epoch();
        self.raise_epoch();
        Ok(())
    }

    /// `None` if a member's bytes are not those of a consumer, or if its assignor sends data that it may need.
    fn upgraded_members(&self, topics: &Topics) -> Option<Vec<Member>> {
        let epoch = self.header.generation;
        let mut taken = Partitions::new();
        let mut members = Vec::new();
        for session in self.sessions.values() {
            let mut member = session.member.clone();
            let assigned =
                subscription::plain_assignment(&member.assignment, &self.header.protocol)?;
            let mut target = resolved(&assigned, topics);
            target.retain(|partition| taken.insert(*partition));
            let held: BTreeMap<_, _> = target.iter().map(|partition| (*partition, epoch)).collect();
            member.membership = Membership { epoch, held, target, ..Membership::default() };
            members.push(member);
        }
        for member in &mut members {
            let (subscription, mut owned) = claims(&member.metadata, topics)?;
            // A cooperative leader leaves a partition unassigned while its owner revokes it.
            owned.retain(|partition| taken.insert(*partition));
            member.membership.held.extend(owned.iter().map(|partition| (*partition, epoch)));
            member.membership.revoking = owned;
            member.membership.subscription = subscription;
        }
        Some(members)
    }

    /// Returns to the classic protocol. The members keep their generation, and rebalance once to get a leader.
    pub(super) fn downgrade(&mut self, now_ms: u64) {
        let classic = |member| Member { membership: Membership::default(), ..member };
        let members: Vec<Member> = self.logged_members().into_iter().map(classic).collect();
        let header = Header {
            state: if members.is_empty() { State::Empty } else { State::PreparingRebalance },
            generation: self.header.generation,
            protocol_type: CONSUMER.to_owned(),
            ..Header::default()
        };
        let resumed = Self::resume(&Record { header, members, ..Record::default() }, now_ms);
        *self = Self { is_changed: true, responses: take(&mut self.responses), ..resumed };
    }

    /// `JoinGroup` in a group of the consumer protocol. It never waits for other members.
    pub(super) fn classic_join(
        &mut self,
        join: &Join,
        topics: &Topics,
        space_bytes: usize,
        now_ms: u64,
    ) -> Result<Response, ErrorCode> {
        let mut session = requested(join, now_ms)?;
        let id = session.member.id.clone();
        let is_new = join.request.member_id.is_empty();
        let predecessor = self.classic_predecessor(&session.member, is_new)?;
        session.member.metadata = session.offers[0].clone();
        let (subscription, owned) = claims(&session.member.metadata, topics)
            .filter(|_| join.request.protocol_type == CONSUMER)
            .filter(|_| self.has_common_protocol(&session, predecessor.as_deref()))
            .ok_or(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)?;
        if let Some(before) = predecessor.as_ref().map(|id| self.sessions[id].member.clone()) {
            session.member.instance.clone_from(&before.instance);
            let before = if is_new { before.successor() } else { before };
            session.member.membership = before.membership;
            session.member.assignment = before.assignment;
        }
        session.member.membership.subscription = subscription;
        session.is_in_generation = true;
        self.check_room(&session, predecessor.as_deref(), space_bytes, topics)?;
        if is_new && join.fetches_id && session.member.instance.is_none() {
            return Ok(self.offer_id(&session));
        }
        self.offered_ids.remove(&id);
        self.install(session, predecessor.as_deref());
        self.plan(&id, topics)?;
        self.reconcile(&id, Some(&owned), topics, now_ms);
        let session = self.session(&id);
        session.note_assignment(topics);
        session.begin_deadline(now_ms);
        Ok(Response::Join(Box::new(JoinGroupResponse {
            generation_id: session.member.membership.epoch,
            protocol_type: Some(CONSUMER.to_owned()),
            protocol_name: session.member.protocols.first().cloned(),
            member_id: id,
            ..JoinGroupResponse::default()
        })))
    }

    /// The member whose place a joining one takes: itself, or an earlier process of its instance.
    fn classic_predecessor(
        &mut self,
        member: &Member,
        is_new: bool,
    ) -> Result<Option<String>, ErrorCode> {
        match &member.instance {
            Some(instance) if is_new => Ok(self.id_of_instance(instance).cloned()),
            None if is_new || self.offered_ids.contains_key(&member.id) => Ok(None),
            instance => {
                let from = Identity { member: member.id.clone(), instance: instance.clone() };
                self.identify_classic(&from)?;
                Ok(Some(from.member))
            }
        }
    }

    /// The group could not return to the classic protocol without one.
    fn has_common_protocol(&self, session: &Session, predecessor: Option<&str>) -> bool {
        let members = || self.sessions.values().map(|it| &it.member);
        let others = || members().filter(|it| it.is_classic() && Some(&*it.id) != predecessor);
        let is_common = |name| others().all(|other| other.protocols.contains(name));
        session.member.protocols.iter().any(is_common)
    }

    fn identify_classic(&mut self, from: &Identity) -> Result<&mut Session, ErrorCode> {
        let session = self.identify(from)?;
        if session.member.is_classic() { Ok(session) } else { Err(ErrorCode::UNKNOWN_MEMBER_ID) }
    }

    /// `SyncGroup` in a group of the consumer protocol.
    pub(super) fn classic_sync(
        &mut self,
        request: SyncGroupRequest,
        now_ms: u64,
    ) -> Result<Response, ErrorCode> {
        let from = Identity { member: request.member_id, instance: request.group_instance_id };
        self.identify_classic(&from)?;
        let session = self.renew(&from, request.generation_id, now_ms)?;
        session.deadline_ms = None;
        let protocol = request.protocol_name.or_else(|| session.member.protocols.first().cloned());
        let header = Header {
            protocol_type: CONSUMER.to_owned(),
            protocol: protocol.unwrap_or_default(),
            ..Header::default()
        };
        Ok(sync_response(&header, session.member.assignment.clone()))
    }

    /// `Heartbeat` in a group of the consumer protocol.
    pub(super) fn classic_heartbeat(
        &mut self,
        from: &Identity,
        generation: i32,
        topics: &Topics,
        now_ms: u64,
    ) -> Result<(), ErrorCode> {
        self.identify_classic(from)?;
        self.renew(from, generation, now_ms)?;
        self.plan(&from.member, topics)?;
        let is_classic = self.sessions.values().all(|session| session.member.is_classic());
        // Any earlier, a member would be in another generation than the group, and lose its partitions.
        if is_classic && self.derived_state() == State::Stable {
            self.downgrade(now_ms);
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        let Membership { epoch, target, .. } = &self.sessions[&from.member].member.membership;
        if *epoch == self.header.generation && target.is_subset(&self.held) {
            return Ok(());
        }
        let session = self.session(&from.member);
        if session.deadline_ms.is_none() {
            session.begin_deadline(now_ms);
        }
        Err(ErrorCode::REBALANCE_IN_PROGRESS)
    }
}
