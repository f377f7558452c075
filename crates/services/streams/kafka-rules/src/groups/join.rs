//! `JoinGroup`: admits members, replaces static ones, and decides whether the group rebalances.

use super::group::{Group, Session};
use super::limits::{
    MEMBERS_MAX, PROTOCOLS_MAX, RECORD_BYTES_MAX, SESSION_TIMEOUTS_MS, is_valid_name,
};
use super::subscription::{self, CONSUMER};
use super::{Identity, Join, Member, Response, State, Ticket};
use bytes::Bytes;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::join_group::JoinGroupResponse;

/// How many characters of a client's id are kept, and begin the id of its member.
const CLIENT_ID_CHARS_MAX: usize = 255;

pub(super) fn kept_client_id(client_id: &str) -> String {
    client_id.chars().take(CLIENT_ID_CHARS_MAX).collect()
}

/// The session that a request asks for. It has a new id unless the request names one.
pub(super) fn requested(join: &Join, now_ms: u64) -> Result<Session, ErrorCode> {
    let request = &join.request;
    let session_timeout_ms = u64::try_from(request.session_timeout_ms).unwrap_or(0);
    if !SESSION_TIMEOUTS_MS.contains(&session_timeout_ms) {
        return Err(ErrorCode::INVALID_SESSION_TIMEOUT);
    }
    if request.protocol_type.is_empty() || !(1..=PROTOCOLS_MAX).contains(&request.protocols.len()) {
        return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    }
    let protocols: Vec<_> = request.protocols.iter().map(|it| it.name.clone()).collect();
    let instance = request.group_instance_id.clone();
    if !protocols
        .iter()
        .chain(&instance)
        .chain([&request.protocol_type])
        .all(|it| is_valid_name(it))
    {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let client_id = kept_client_id(&join.client_id);
    let member = Member {
        id: match request.member_id.as_str() {
            "" => new_id(instance.as_ref().unwrap_or(&client_id), join.random),
            id => id.to_owned(),
        },
        instance,
        client_id,
        client_host: join.client_host.clone(),
        session_timeout_ms,
        // Version 0 has none.
        rebalance_timeout_ms: request.rebalance_timeout_ms.try_into().unwrap_or(session_timeout_ms),
        protocols,
        ..Member::default()
    };
    // Copies, so that the group does not keep the request's frame alive.
    let offers = request.protocols.iter().map(|it| Bytes::copy_from_slice(&it.metadata)).collect();
    Ok(Session { member, offers, expires_ms: now_ms + session_timeout_ms, ..Session::default() })
}

/// The prefix and a UUID. Clients recognise the instance in the id of a static member.
fn new_id(prefix: &str, random: u128) -> String {
    let hex = format!("{random:032x}");
    format!(
        "{prefix}-{}-{}-{}-{}-{}",
        &hex[..8],
        &hex[8..12],
        &hex[12..16],
        &hex[16..20],
        &hex[20..]
    )
}

impl Group {
    /// `space_bytes` is how much more memory the group may take.
    pub(super) fn join(
        &mut self,
        ticket: Ticket,
        join: &Join,
        space_bytes: usize,
        now_ms: u64,
    ) -> Result<(), ErrorCode> {
        let mut session = requested(join, now_ms)?;
        let (id, is_new) = (session.member.id.clone(), join.request.member_id.is_empty());
        let instance = session.member.instance.clone();
        let predecessor = match &instance {
            Some(instance) if is_new => self.id_of_instance(instance).cloned(),
            None if is_new || self.offered_ids.contains_key(&id) => None,
            _ => {
                let known = self.identify(&Identity { member: id.clone(), instance })?;
                session.member.instance.clone_from(&known.member.instance);
                Some(id.clone())
            }
        };
        self.admit(&session, predecessor.as_ref(), &join.request.protocol_type, space_bytes)?;
        if is_new && join.fetches_id && session.member.instance.is_none() {
            let response = self.offer_id(&session);
            self.responses.push((ticket, response));
            return Ok(());
        }
        self.offered_ids.remove(&id);
        self.header.protocol_type.clone_from(&join.request.protocol_type);
        let leader = self.header.leader.clone();
        let keeps_generation = if let Some(predecessor) = predecessor {
            self.replace(&predecessor, session)
        } else {
            self.sessions.insert(id.clone(), session);
            false
        };
        if keeps_generation {
            let mut response = self.join_response(id);
            // A restarted leader must not assign again: the group would ignore it.
            if is_new && join.skips_assignment {
                response.skip_assignment = response.leader == response.member_id;
            } else if is_new {
                (response.leader, response.members) = (leader, Vec::new());
            }
            self.responses.push((ticket, Response::Join(response)));
            return Ok(());
        }
        self.prepare(now_ms);
        self.sessions.entry(id).and_modify(|it| it.waiting = Some(ticket));
        self.rebalance(now_ms);
        Ok(())
    }

    /// Tells a client the id with which it is to join again.
    pub(super) fn offer_id(&mut self, session: &Session) -> Response {
        let member_id = session.member.id.clone();
        self.offered_ids.insert(member_id.clone(), session.expires_ms);
        let error_code = ErrorCode::MEMBER_ID_REQUIRED;
        Response::Join(Box::new(JoinGroupResponse { error_code, member_id, ..Default::default() }))
    }

    /// Checks that the group has a protocol in common with `session`, and room for it.
    fn admit(
        &self,
        session: &Session,
        predecessor: Option<&String>,
        protocol_type: &str,
        space_bytes: usize,
    ) -> Result<(), ErrorCode> {
        let others = || self.sessions.values().filter(|it| Some(&it.member.id) != predecessor);
        let is_common = |name: &String| others().all(|it| it.offer(name).is_some());
        if !(self.sessions.is_empty() || self.header.protocol_type == protocol_type)
            || !session.member.protocols.iter().any(is_common)
        {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        let before = predecessor.and_then(|id| self.sessions.get(id));
        let is_counted = before.is_some() || self.offered_ids.contains_key(&session.member.id);
        // Assignments are checked when they arrive.
        if others().chain([session]).map(Session::record_bytes).sum::<usize>() > RECORD_BYTES_MAX
            || (!is_counted && self.sessions.len() + self.offered_ids.len() >= MEMBERS_MAX)
            || session.memory_bytes() > space_bytes + before.map_or(0, Session::memory_bytes)
        {
            return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
        }
        Ok(())
    }

    /// Puts `new` in the place of a member: the same one, or an earlier process of its instance. Returns whether the
    /// generation can continue.
    fn replace(&mut self, predecessor: &str, mut new: Session) -> bool {
        let id = new.member.id.clone();
        let is_restart = id != predecessor;
        let was_changed = self.is_changed;
        let code = if is_restart {
            ErrorCode::FENCED_INSTANCE_ID
        } else {
            ErrorCode::REBALANCE_IN_PROGRESS
        };
        let Some(old) = self.remove(predecessor, code) else { return false };
        let metadata = new.offer(&self.header.protocol).cloned();
        let is_same = new.member.protocols == old.member.protocols
            && metadata.as_ref() == Some(&old.member.metadata);
        // A restarted consumer no longer reports the partitions that it owned, so only its topics are compared.
        let has_same_topics = self.header.protocol_type != CONSUMER
            || metadata.as_deref().map(subscription::topics)
                == Some(subscription::topics(&old.member.metadata));
        new.member.metadata = metadata.unwrap_or_else(|| new.offers[0].clone());
        new.member.assignment = old.member.assignment;
        (new.is_in_generation, new.has_synced) = (old.is_in_generation, old.has_synced);
        if !is_restart {
            self.is_changed = was_changed;
        }
        let is_leader = self.header.leader == predecessor;
        if is_leader {
            self.header.leader.clone_from(&id);
        }
        self.sessions.insert(id, new);
        self.trim_assignments()
            && match self.header.state {
                State::Stable if is_restart => {
                    has_same_topics && self.select_protocol() == Some(&self.header.protocol)
                }
                // A leader joins again to assign anew, as when a topic has more partitions.
                State::Stable => is_same && !is_leader,
                State::CompletingRebalance => is_same && !is_restart,
                State::Empty
                | State::PreparingRebalance
                | State::Assigning
                | State::Reconciling => false,
            }
    }

    /// Drops the assignments if a member has grown so much that the record has no room for them. Returns whether they stay.
    fn trim_assignments(&mut self) -> bool {
        let sizes = self.sessions.values().map(|it| it.record_bytes() + it.member.assignment.len());
        let fits = sizes.sum::<usize>() <= RECORD_BYTES_MAX;
        if !fits {
            self.sessions.values_mut().for_each(|it| it.member.assignment = Bytes::new());
        }
        fits
    }
}
