//! What the log knows of a group: a small header, which every commit of offsets compares, and the members.

use super::Membership;
use super::keys::{self, RECORD_VERSION, Unreadable};
use super::limits::{MEMBERS_MAX, PROTOCOLS_MAX};
use bytes::Bytes;
use synod_codec::{DecodeError, Writer};
use synod_kafka_wire::ErrorCode;
use synod_mvcc::{KeyRange, Reader, Revision};

/// The state of a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum State {
    /// It has no members.
    #[default]
    Empty,
    /// The coordinator waits for the members to join again.
    PreparingRebalance,
    /// The coordinator waits for the leader's assignments.
    CompletingRebalance,
    /// Every member has its assignment.
    Stable,
    /// Consumer protocol: the members have changed, and have no new targets yet.
    Assigning,
    /// Consumer protocol: a member has not reached its target.
    Reconciling,
}

impl State {
    const ALL: [Self; 6] = [
        Self::Empty,
        Self::PreparingRebalance,
        Self::CompletingRebalance,
        Self::Stable,
        Self::Assigning,
        Self::Reconciling,
    ];

    /// Kafka's name of the state.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
        }
    }
}

/// A group without its members.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Header {
    /// The state.
    pub state: State,
    /// The number of completed rebalances. With the consumer protocol, the epoch of the group.
    pub generation: i32,
    /// `consumer`, `connect` or another kind of members; empty if the group never had one.
    pub protocol_type: String,
    /// The assignor of this generation; empty without members.
    pub protocol: String,
    /// The id of the member that assigns partitions; empty without members, and with the consumer protocol.
    pub leader: String,
    /// With the consumer protocol, the epoch of the members' targets; `None` in a classic group.
    pub assignment_epoch: Option<i32>,
}

/// A member of a generation.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Member {
    /// Its id.
    pub id: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// Its `client.id`.
    pub client_id: String,
    /// Its address as Kafka shows it: `/127.0.0.1`.
    pub client_host: String,
    /// How long it stays without a heartbeat.
    pub session_timeout_ms: u64,
    /// How long a rebalance waits for it.
    pub rebalance_timeout_ms: u64,
    /// The protocols that a classic member supports, the preferred one first.
    pub protocols: Vec<String>,
    /// Its metadata for the group's protocol: a consumer's subscription.
    pub metadata: Bytes,
    /// What was assigned to it, in the classic form; empty until then. See [`Member::partitions`].
    pub assignment: Bytes,
    /// Its place in a group of the consumer protocol.
    pub membership: Membership,
}

/// A group as of one state of the service group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Record {
    /// State, generation and protocol.
    pub header: Header,
    /// The members of the generation that are still there, ordered by id.
    pub members: Vec<Member>,
    /// The revision of the header, which every change writes.
    pub(super) revision: Revision,
}

/// Reads a group.
///
/// # Errors
/// See [`Unreadable`].
pub fn read(state: &Reader, group: &str) -> Result<Option<Record>, Unreadable> {
    let Some(header) = keys::get(state, keys::header(group))? else { return Ok(None) };
    let members = keys::get(state, keys::members(group))?.map(|it| decode_members(it.value));
    Ok(Some(Record {
        header: Header::decode(header.value)?,
        members: members.transpose()?.unwrap_or_default(),
        revision: header.mod_revision,
    }))
}

/// All groups, ordered by name.
///
/// # Errors
/// See [`Unreadable`].
pub fn list(state: &Reader) -> Result<Vec<(String, Header)>, Unreadable> {
    let found = keys::page(state, KeyRange::prefix(keys::HEADERS), 0)?;
    found.into_iter().map(|it| Ok((keys::group_of(&it.key), Header::decode(it.value)?))).collect()
}

impl Record {
    /// The member with this id.
    pub(super) fn member(&self, id: &str) -> Option<&Member> {
        let place = self.members.binary_search_by(|member| member.id.as_str().cmp(id)).ok()?;
        self.members.get(place)
    }

    /// Checks a client that names itself when it reads the offsets. Classic groups ignore that.
    ///
    /// # Errors
    /// It is no member, or has another epoch.
    pub fn check_reader(&self, id: &str, epoch: i32) -> Result<(), ErrorCode> {
        if !self.header.uses_consumer_protocol() {
            return Ok(());
        }
        let member = self.member(id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if member.membership.epoch == epoch { Ok(()) } else { Err(member.stale_epoch()) }
    }
}

impl Header {
    /// Whether the coordinator assigns the partitions (KIP-848). Such a group may have classic members, too.
    #[must_use]
    pub fn uses_consumer_protocol(&self) -> bool {
        self.assignment_epoch.is_some()
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(RECORD_VERSION).u8(self.state as u8).signed(self.generation.into());
        out.string(&self.protocol_type).string(&self.protocol).string(&self.leader);
        if let Some(epoch) = self.assignment_epoch {
            out.signed(epoch.into());
        }
        out.into_bytes()
    }

    pub(super) fn decode(value: Bytes) -> Result<Self, DecodeError> {
        let fields = &mut keys::fields(value)?;
        let state = State::ALL.get(usize::from(fields.u8()?));
        Ok(Self {
            state: *state.ok_or(DecodeError::Invalid("an unknown state of a group"))?,
            generation: keys::int32(fields)?,
            protocol_type: fields.string()?,
            protocol: fields.string()?,
            leader: fields.string()?,
            assignment_epoch: (fields.remaining() > 0).then(|| keys::int32(fields)).transpose()?,
        })
    }
}

impl Member {
    /// Whether its client speaks the classic protocol, whichever its group uses.
    #[must_use]
    pub fn is_classic(&self) -> bool {
        !self.protocols.is_empty()
    }

    /// The code by which its client understands that it has used a wrong epoch.
    pub(super) fn stale_epoch(&self) -> ErrorCode {
        if self.is_classic() {
            ErrorCode::ILLEGAL_GENERATION
        } else {
            ErrorCode::STALE_MEMBER_EPOCH
        }
    }

    /// At least the size of its record without metadata and assignment.
    pub(super) fn base_bytes(&self) -> usize {
        let texts = [&self.id, &self.client_id, &self.client_host].into_iter();
        let texts = texts.chain(&self.instance).chain(&self.protocols);
        texts.map(|text| text.len() + 2).sum::<usize>() + 20
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.string(&self.id).bool(self.instance.is_some());
        if let Some(instance) = &self.instance {
            out.string(instance);
        }
        out.string(&self.client_id).string(&self.client_host);
        out.varint(self.session_timeout_ms).varint(self.rebalance_timeout_ms);
        out.varint(self.protocols.len() as u64);
        for protocol in &self.protocols {
            out.string(protocol);
        }
        out.bytes(&self.metadata).bytes(&self.assignment);
        if self.membership != Membership::default() {
            self.membership.write(&mut out);
        }
        out.into_bytes()
    }

    fn decode(value: Bytes) -> Result<Self, DecodeError> {
        let fields = &mut synod_codec::Reader::new(value);
        Ok(Self {
            id: fields.string()?,
            instance: fields.bool()?.then(|| fields.string()).transpose()?,
            client_id: fields.string()?,
            client_host: fields.string()?,
            session_timeout_ms: fields.varint()?,
            rebalance_timeout_ms: fields.varint()?,
            protocols: (0..fields.count_up_to("protocols", PROTOCOLS_MAX)?)
                .map(|_| fields.string())
                .collect::<Result<_, _>>()?,
            metadata: fields.bytes()?,
            assignment: fields.bytes()?,
            membership: match fields.remaining() {
                0 => Membership::default(),
                _ => Membership::read(fields)?,
            },
        })
    }
}

pub(super) fn encode_members(members: &[Member]) -> Bytes {
    let mut out = Writer::new();
    out.u8(RECORD_VERSION).varint(members.len() as u64);
    for member in members {
        out.bytes(&member.encode());
    }
    out.into_bytes()
}

fn decode_members(value: Bytes) -> Result<Vec<Member>, DecodeError> {
    let fields = &mut keys::fields(value)?;
    let count = fields.count_up_to("members", MEMBERS_MAX)?;
    (0..count).map(|_| Member::decode(fields.bytes()?)).collect()
}
