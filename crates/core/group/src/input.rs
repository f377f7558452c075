//! The inputs of a group. All of them go through [`crate::Group::handle`], so that a recording of
//! the calls replays the group exactly.

use crate::{Damage, GroupMessage, Repair};
use bytes::Bytes;
use synod_consensus::{Change, Entry, Instant, LogIndex, LogReadId, StoreId, WriteId};
use synod_storage::Generation;

/// The host's id of a client request, never reused within one incarnation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId(pub u64);

/// The group's id of a question that the host must answer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct AskId(pub u64);

/// An input of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Input {
    /// [`crate::Group::next_timeout`] was reached.
    Tick,
    /// A message arrived.
    Receive {
        /// The sender, authenticated by the transport.
        from: StoreId,
        /// The message.
        message: GroupMessage,
    },
    /// Local clients propose commands. The host hands in all waiting commands together.
    Propose(Vec<Proposal>),
    /// A local client requests a linearizable read.
    Read {
        /// The host's id of the request.
        request: RequestId,
        /// When the client stops waiting.
        deadline: Instant,
    },
    /// A local client requests a linearizable read and accepts the clock bound, if the group reads
    /// by lease ([`synod_consensus::Config::lease`]). Without a lease this is an [`Input::Read`].
    ReadByLease {
        /// The host's id of the request.
        request: RequestId,
        /// When the client stops waiting.
        deadline: Instant,
    },
    /// A local client asks a question that only a confirmed leader may answer. The group may repeat
    /// it, so evaluating it must be idempotent.
    Ask {
        /// The host's id of the request.
        request: RequestId,
        /// The question, in the state machine's own encoding.
        question: Bytes,
        /// When the client stops waiting.
        deadline: Instant,
    },
    /// An operator requests a leadership transfer. Refused unless this store leads.
    Transfer {
        /// The host's id of the request.
        request: RequestId,
        /// The store that should lead.
        to: StoreId,
        /// When the operator stops waiting. The outcome is then *unknown*.
        deadline: Instant,
    },
    /// The host is about to stop: the store declines leadership from now on. The request is done
    /// once it does not lead, or has found no store that takes over.
    HandOver {
        /// The host's id of the request.
        request: RequestId,
        /// When the host stops waiting. The outcome is then *unknown*.
        deadline: Instant,
    },
    /// An operator requests a membership change. Refused unless this store leads. The request is
    /// done when the change, or the joint membership that leads to it, is committed: any later
    /// leader then completes it.
    ChangeMembership {
        /// The host's id of the request.
        request: RequestId,
        /// The change.
        change: Change,
        /// When the operator stops waiting. The outcome is then *unknown*.
        deadline: Instant,
    },
    /// The host has evaluated an item of [`crate::GroupEffects::evaluate`].
    Answered {
        /// The id of the question.
        ask: AskId,
        /// The answer; `None` if the state machine cannot give one, for example because this store
        /// is not the lessor.
        answer: Option<Bytes>,
    },
    /// This write and all earlier ones are durable.
    Persisted(WriteId),
    /// Answers an item of [`crate::GroupEffects::log_reads`].
    LogRead {
        /// The id of the read.
        id: LogReadId,
        /// The entries, at least one; `None` if they were compacted meanwhile, or if too many reads
        /// are under way.
        entries: Option<Vec<Entry>>,
    },
    /// The log's disk failed. The group stops permanently.
    PersistFailed,
    /// The state machine has applied all entries up to this index.
    Applied(LogIndex),
    /// The state machine holds all entries up to this index durably. The log may drop them, except
    /// for the configured trailing bytes.
    Flushed(LogIndex),
    /// From now on, the log may keep this many more bytes for followers that catch up; at first none. The host repeats it
    /// regularly, and the log then drops what they no longer need.
    AllowCatchUp(usize),
    /// Allows or forbids deferring the work for commits; a new group does not defer. The host repeats a permission every
    /// second. All members must know [`GroupMessage::DeferCommits`].
    Defer(bool),
    /// Answers [`SnapshotEffect::Open`](crate::SnapshotEffect::Open): the host holds a view of the
    /// applied state.
    SnapshotOpened {
        /// The session.
        session: u64,
        /// Index of the last entry that the view contains.
        index: LogIndex,
    },
    /// Answers [`SnapshotEffect::ReadChunk`](crate::SnapshotEffect::ReadChunk).
    ChunkRead {
        /// The session.
        session: u64,
        /// The number of the chunk.
        number: u64,
        /// The chunk with its checksum.
        chunk: Bytes,
        /// The last key in the chunk.
        resume: Bytes,
        /// Whether this is the last chunk.
        last: bool,
    },
    /// Answers [`SnapshotEffect::WriteChunk`](crate::SnapshotEffect::WriteChunk).
    ChunkWritten {
        /// The sender of the snapshot.
        from: StoreId,
        /// The session.
        session: u64,
        /// The number of the chunk.
        number: u64,
        /// Whether the checksum was valid and the chunk was written.
        accepted: bool,
        /// How to ask for the next chunk, if not as the sender has said.
        request: Option<Bytes>,
    },
    /// The host will not read or write the chunk that it was asked for. The session then ends as an idle one.
    ChunkDropped {
        /// The sender of the snapshot; `None` if that is this member.
        from: Option<StoreId>,
        /// The session.
        session: u64,
    },
    /// Answers [`SnapshotEffect::Finish`](crate::SnapshotEffect::Finish): the whole state is
    /// durable under `generation`.
    InstallReady {
        /// The sender of the snapshot.
        from: StoreId,
        /// The session.
        session: u64,
        /// The generation in the engine; `None` if chunks were missing.
        generation: Option<Generation>,
    },
    /// The state is damaged. The host repeats this whenever a field changes.
    Damaged {
        /// How badly.
        damage: Damage,
        /// What the member may do about it.
        repair: Repair,
    },
    /// Answers [`SnapshotEffect::SwitchToRebuilt`](crate::SnapshotEffect::SwitchToRebuilt), after all reports about the old state.
    Rebuilt,
}

/// A command proposed by a local client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proposal {
    /// The host's id of the request.
    pub request: RequestId,
    /// The command.
    pub payload: Bytes,
    /// When the client stops waiting. The outcome is then *unknown*, unless it is known by then.
    pub deadline: Instant,
    /// If set, it is refused unless this store leads in this round. So it never lands behind the entries of a later leader.
    pub only_in_round: Option<u64>,
}

impl Proposal {
    /// A proposal that any leader may take.
    #[must_use]
    pub fn new(request: RequestId, payload: Bytes, deadline: Instant) -> Self {
        Self { request, payload, deadline, only_in_round: None }
    }
}

impl Input {
    /// The requests that the input begins. A host that no longer has the group refuses them.
    #[must_use]
    pub fn requests(&self) -> Vec<RequestId> {
        match self {
            Self::Propose(proposals) => proposals.iter().map(|it| it.request).collect(),
            Self::Read { request, .. }
            | Self::ReadByLease { request, .. }
            | Self::Ask { request, .. }
            | Self::Transfer { request, .. }
            | Self::HandOver { request, .. }
            | Self::ChangeMembership { request, .. } => vec![*request],
            _ => Vec::new(),
        }
    }
}
