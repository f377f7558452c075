//! Moves the members of a group of the consumer protocol towards their targets (KIP-848).
//!
//! 1. A change of members, subscriptions or topics raises the group's epoch, and an assignor gives each member a *target*.
//! 2. The coordinator asks each member to revoke the partitions outside of its target. The member keeps its epoch meanwhile.
//! 3. Once the member confirms that, the partitions are free, and it moves to the new epoch.
//! 4. A member of the new epoch gets each partition of its target as soon as that is free.

use super::assignors::{Assignor, Subscriber};
use super::group::{Group, Session};
use super::limits::{MEMBERS_MAX, RECORD_BYTES_MAX};
use super::membership::{Partitions, Subscription, by_topic};
use super::subscription::{CONSUMER, encode_assignment};
use super::{Header, Member, State};
use crate::topics::Topics;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use synod_kafka_wire::ErrorCode;
use synod_partitions::PartitionId;

/// The most bytes that a record has for a held partition, and for its topic apart from the name.
const PARTITION_BYTES: usize = 13;
const TOPIC_BYTES: usize = 25;

/// At least the size of these partitions in a member's record.
fn partition_bytes(partitions: impl Iterator<Item = PartitionId>, topics: &Topics) -> usize {
    let topic_bytes = |(id, indexes): (_, Vec<i32>)| {
        let name_bytes = topics.by_id(id).map_or(0, |topic| topic.name.len());
        TOPIC_BYTES + name_bytes + indexes.len() * PARTITION_BYTES
    };
    by_topic(partitions).into_iter().map(topic_bytes).sum()
}

/// At least the size of a member's record, until it has reached `target`.
fn record_bytes(member: &Member, target: &Partitions, topics: &Topics) -> usize {
    let held = member.membership.held.keys().copied();
    let leaving = partition_bytes(held.filter(|partition| !target.contains(partition)), topics);
    let wanted = 2 * partition_bytes(target.iter().copied(), topics);
    member.base_bytes() + member.metadata.len() + member.membership.base_bytes() + leaving + wanted
}

/// `expected` are further topics that its pattern is about to match.
fn subscriber<'a>(
    member: &'a Member,
    expected: Option<&BTreeSet<String>>,
    topics: &Topics,
) -> Subscriber<'a> {
    let names = member.membership.subscription.topics().chain(expected.into_iter().flatten());
    let existing = names.filter_map(|name| topics.by_name(name));
    let counted = existing.map(|topic| (topic.id, topic.partitions.len() as u32));
    Subscriber { topics: counted.collect(), previous: &member.membership.target }
}

impl Session {
    /// Has the member hear of a change of its partitions, and writes them in the classic form too.
    pub(super) fn note_assignment(&mut self, topics: &Topics) {
        self.member.assignment = encode_assignment(self.member.membership.assigned(), topics);
        self.knows_assignment = false;
    }

    /// Removes the member unless it acts within its rebalance timeout.
    pub(super) fn begin_deadline(&mut self, now_ms: u64) {
        self.deadline_ms = Some(now_ms + self.member.rebalance_timeout_ms.max(1));
    }
}

impl Group {
    pub(super) fn session(&mut self, id: &str) -> &mut Session {
        self.sessions.get_mut(id).expect("the member has been identified")
    }

    /// Makes it a group of the consumer protocol. Its epochs continue its generations.
    pub(super) fn begin_epochs(&mut self) {
        self.header = Header {
            state: State::Assigning,
            generation: self.header.generation,
            protocol_type: CONSUMER.to_owned(),
            assignment_epoch: Some(self.header.generation),
            ..Header::default()
        };
        self.deadline_ms = None;
    }

    /// Outdates the targets. The next heartbeat computes new ones.
    pub(super) fn raise_epoch(&mut self) {
        self.header.generation = self.header.generation.saturating_add(1);
        self.planned_for = None;
        self.is_changed = true;
    }

    /// Checks that there is room for `session`, which takes the place of `predecessor`.
    pub(super) fn check_room(
        &self,
        session: &Session,
        predecessor: Option<&str>,
        space_bytes: usize,
        topics: &Topics,
    ) -> Result<(), ErrorCode> {
        let before = predecessor.and_then(|id| self.sessions.get(id));
        let is_counted = before.is_some() || self.offered_ids.contains_key(&session.member.id);
        let others = self.sessions.values().filter(|it| Some(&*it.member.id) != predecessor);
        let members = others.chain([session]).map(|it| &it.member);
        let sizes = members.map(|member| record_bytes(member, &member.membership.target, topics));
        if sizes.sum::<usize>() > RECORD_BYTES_MAX
            || (!is_counted && self.sessions.len() + self.offered_ids.len() >= MEMBERS_MAX)
            || session.memory_bytes() > space_bytes + before.map_or(0, Session::memory_bytes)
        {
            return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
        }
        Ok(())
    }

    /// Puts `session` in the place of `predecessor`, whose partitions and target it must have taken over.
    pub(super) fn install(&mut self, session: Session, predecessor: Option<&str>) {
        let before = predecessor.and_then(|id| self.sessions.remove(id));
        let wanted_before = before.map(|it| it.member.membership.subscription);
        if wanted_before.as_ref() != Some(&session.member.membership.subscription) {
            self.raise_epoch();
        }
        self.sessions.insert(session.member.id.clone(), session);
        self.is_changed = true;
    }

    /// The assignor that most members prefer.
    fn assignor(&self) -> Assignor {
        let preferred =
            || self.sessions.values().map(|it| it.member.membership.subscription.assignor);
        let votes = |assignor| preferred().filter(|it| *it == Some(assignor)).count();
        if votes(Assignor::Range) > votes(Assignor::Uniform) {
            Assignor::Range
        } else {
            Assignor::Uniform
        }
    }

    /// The targets of the members, in the order of their ids.
    ///
    /// A member's pattern is matched at its own heartbeat. Until then it is expected to match what another member has just found
    /// with the same pattern, or the first of them would get a whole new topic. It hears of no partition before its own search.
    fn targets(&self, requester: &str, assignor: Assignor, topics: &Topics) -> Vec<Partitions> {
        let is_current = |session: &Session| {
            session.member.id == requester
                || session.matched_as_of.is_some_and(|(version, _)| version == topics.version())
        };
        let current = self.sessions.values().filter(|session| is_current(session));
        let current = current.map(|session| &session.member.membership.subscription);
        let found: BTreeMap<_, _> = current.map(|it| (&it.pattern, &it.matched)).collect();
        let mut sessions: Vec<(usize, &Session)> = self.sessions.values().enumerate().collect();
        // A static member keeps its place when it returns with another id.
        sessions.sort_by_key(|&(_, it)| (it.member.instance.is_none(), &it.member.instance));
        let subscribers = sessions.iter().map(|(_, session)| {
            let expected = found.get(&session.member.membership.subscription.pattern).copied();
            subscriber(&session.member, expected.filter(|_| !is_current(session)), topics)
        });
        let assigned = assignor.assign(&subscribers.collect::<Vec<_>>());
        let by_id: BTreeMap<_, _> = sessions.iter().map(|(place, _)| place).zip(assigned).collect();
        by_id.into_values().collect()
    }

    /// Computes the targets during a request of the member `id`, unless the members and the topics are as they were the last time.
    /// If the record has no room for them, that member loses its subscription, so that the others can go on.
    pub(super) fn plan(&mut self, id: &str, topics: &Topics) -> Result<(), ErrorCode> {
        if self.planned_for == Some(topics.version()) {
            return Ok(());
        }
        let assignor = self.assignor();
        let targets = self.targets(id, assignor, topics);
        let planned = self.sessions.values().zip(&targets);
        let sizes = planned.map(|(session, target)| record_bytes(&session.member, target, topics));
        if sizes.sum::<usize>() > RECORD_BYTES_MAX {
            self.session(id).member.membership.subscription = Subscription::default();
            self.raise_epoch();
            return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
        }
        let mut has_moved = false;
        for (Session { member, .. }, target) in self.sessions.values_mut().zip(targets) {
            has_moved |= member.membership.target != target;
            member.membership.target = target;
        }
        if has_moved && self.has_current_targets() {
            self.raise_epoch();
        }
        self.is_changed |= !self.has_current_targets();
        self.header.assignment_epoch = Some(self.header.generation);
        assignor.name().clone_into(&mut self.header.protocol);
        self.planned_for = Some(topics.version());
        Ok(())
    }

    fn has_current_targets(&self) -> bool {
        self.header.assignment_epoch == Some(self.header.generation)
    }

    /// Takes a member as far towards its target as it can go. `owned` is what it has just reported, if anything.
    pub(super) fn reconcile(
        &mut self,
        id: &str,
        owned: Option<&Partitions>,
        topics: &Topics,
        now_ms: u64,
    ) {
        let epoch = self.header.generation;
        let may_own = |partitions: &Partitions| {
            !partitions.is_empty() && owned.is_none_or(|owned| !owned.is_disjoint(partitions))
        };
        let membership = &self.session(id).member.membership;
        if may_own(&membership.revoking) || membership.is_reconciled(epoch) {
            return;
        }
        let has_revoked = self.release_revoked(id);
        let session = self.session(id);
        let membership = &mut session.member.membership;
        let held = membership.held.keys().copied();
        membership.revoking = held.filter(|it| !membership.target.contains(it)).collect();
        if may_own(&membership.revoking) {
            if has_revoked {
                // Its late commits for the released partitions must fail. The epoch stays below that of the newest target.
                membership.epoch += 1;
            }
            session.begin_deadline(now_ms);
            session.note_assignment(topics);
            self.is_changed = true;
            return;
        }
        self.is_changed |= self.session(id).member.membership.epoch != epoch;
        self.session(id).member.membership.epoch = epoch;
        let has_released = self.release_revoked(id);
        let has_gained = self.grant_free_partitions(id);
        if has_released || has_gained {
            self.session(id).note_assignment(topics);
        }
    }

    /// Frees the partitions that a member is revoking. Returns whether there were any.
    pub(super) fn release_revoked(&mut self, id: &str) -> bool {
        let session = self.session(id);
        let revoked = take(&mut session.member.membership.revoking);
        session.member.membership.held.retain(|partition, _| !revoked.contains(partition));
        session.deadline_ms = None;
        for partition in &revoked {
            self.held.remove(partition);
        }
        self.is_changed |= !revoked.is_empty();
        !revoked.is_empty()
    }

    /// Gives a member the free partitions of its target. Returns whether there were any.
    fn grant_free_partitions(&mut self, id: &str) -> bool {
        let Some(session) = self.sessions.get_mut(id) else { return false };
        let membership = &mut session.member.membership;
        let mut has_gained = false;
        for partition in &membership.target {
            if self.held.insert(*partition) {
                membership.held.insert(*partition, membership.epoch);
                has_gained = true;
            }
        }
        self.is_changed |= has_gained;
        has_gained
    }

    /// Removes the members whose session has ended, or that have not acted within their rebalance timeout.
    pub(super) fn expire_members(&mut self, now_ms: u64) {
        let late = self.sessions.values().filter(|session| session.due_ms() <= now_ms);
        let late: Vec<String> = late.map(|session| session.member.id.clone()).collect();
        for id in &late {
            self.remove(id, ErrorCode::UNKNOWN_MEMBER_ID);
        }
        if !late.is_empty() {
            self.raise_epoch();
        }
    }

    /// The state of a group of the consumer protocol, which follows from its members.
    pub(super) fn derived_state(&self) -> State {
        let epoch = self.header.generation;
        if self.sessions.is_empty() {
            State::Empty
        } else if !self.has_current_targets() {
            State::Assigning
        } else if self.sessions.values().all(|it| it.member.membership.is_reconciled(epoch)) {
            State::Stable
        } else {
            State::Reconciling
        }
    }
}
