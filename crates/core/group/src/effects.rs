//! The actions that a group requests from its host.

use crate::{AskId, GroupMessage, RequestId};
use bytes::Bytes;
use synod_consensus::{
    Entry, Instant, InvalidMembership, LogIndex, LogRead, SnapshotMeta, SoftState, StoreId, WriteId,
};
use synod_storage::{Generation, Record};

/// A message with its receiver.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outgoing {
    /// The receiver.
    pub to: StoreId,
    /// The message.
    pub message: GroupMessage,
}

/// A write to the node's log. The writes of one group become durable in the order of their ids.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogWrite {
    /// Reported back by [`crate::Input::Persisted`].
    pub id: WriteId,
    /// The records to append.
    pub records: Vec<Record>,
    /// Whether something waits for the records to be durable.
    pub must_sync: bool,
    /// Messages to send only after the records are durable.
    pub responses: Vec<Outgoing>,
}

/// How a request ended. Every request gets exactly one outcome, or is answered by a [`Committed`]
/// entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Outcome {
    /// A read may be served: the local state includes everything acknowledged before the read.
    ReadReady,
    /// An operator's request took effect: the store leads, or the membership change is committed.
    Done,
    /// The request was not carried out and never will be.
    Refused(RefusedReason),
    /// The request may have been carried out, may still be, or never will be.
    Unknown(UnknownReason),
}

/// Why a request was certainly not carried out.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum RefusedReason {
    /// No leader is known.
    NoLeader,
    /// The store that was asked was no longer the leader.
    LeaderChanged,
    /// Too many requests are waiting already.
    Overloaded,
    /// Another entry was committed at the proposal's index.
    Superseded,
    /// The command exceeds the size limit of an entry.
    TooLarge,
    /// This replica has stopped.
    Stopped,
    /// No leader confirmed a read or a question in time. Nothing was changed.
    TimedOut,
    /// An operator's request was refused.
    Control(ControlRefused),
}

/// Why an operator's request was certainly not carried out.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ControlRefused {
    /// A leadership transfer is under way: ask the next leader.
    Transferring,
    /// The transfer target is not a voter.
    NotVoter,
    /// Another membership change is under way, or may be: ask again when it has ended.
    ChangePending,
    /// The learner to promote lags too far behind, or the transfer target is damaged: ask again when it has caught up.
    NotCaughtUp,
    /// The change would give an invalid membership.
    Invalid(InvalidMembership),
}

/// Why the outcome of a request is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum UnknownReason {
    /// The deadline passed.
    TimedOut,
    /// The leader that took the request was replaced.
    LeaderChanged,
    /// A snapshot covers the index at which the entry would be.
    BehindSnapshot,
    /// This replica has stopped.
    Stopped,
}

/// A committed entry, to apply in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Committed {
    /// The entry to apply.
    pub entry: Entry,
    /// The local request that the entry answers, with the result of applying it.
    pub request: Option<RequestId>,
}

/// A question to answer now. This store's leadership is confirmed, but its state machine may be
/// behind. If the answer depends on an entry that is not applied yet, the host gives none, and gets the
/// question once more when `index` is applied.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Evaluate {
    /// Reported back by [`crate::Input::Answered`].
    pub ask: AskId,
    /// The question, in the state machine's own encoding.
    pub question: Bytes,
    /// A quorum confirmed the leadership at this instant or later: the answer may assume that no
    /// other leader began before it.
    pub confirmed_at: Instant,
    /// The answer must reflect the entries up to this one: all that were committed when the question arrived.
    pub index: LogIndex,
    /// Those of them that were not reported as applied, and that no earlier question has brought along.
    pub unapplied: Vec<Entry>,
}

/// The host's part in a snapshot transfer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SnapshotEffect {
    /// Sender: keep a view of the applied state open under this session number.
    Open {
        /// The session.
        session: u64,
    },
    /// Sender: read one chunk of that view.
    ReadChunk {
        /// The session.
        session: u64,
        /// The number of the chunk.
        number: u64,
        /// The chunk starts after this key; empty for the first.
        after: Bytes,
    },
    /// Sender: release the view.
    Close {
        /// The session.
        session: u64,
    },
    /// Receiver: start a new generation, and drop an unfinished one.
    Begin {
        /// The sender.
        from: StoreId,
        /// The session.
        session: u64,
        /// Index, ballot and membership of the snapshot.
        meta: SnapshotMeta,
    },
    /// Receiver: verify a chunk and write it to the new generation.
    WriteChunk {
        /// The sender.
        from: StoreId,
        /// The session.
        session: u64,
        /// The number of the chunk.
        number: u64,
        /// The chunk with its checksum.
        chunk: Bytes,
    },
    /// Receiver: all chunks are written; make the generation durable.
    Finish {
        /// The sender.
        from: StoreId,
        /// The session.
        session: u64,
    },
    /// Receiver: drop the unfinished generation.
    Abandon {
        /// The sender.
        from: StoreId,
        /// The session.
        session: u64,
    },
    /// Receiver: the switch to this generation is durable, and the state machine continues from it.
    /// Entries at or below `index` that were returned earlier must not be applied to it; the
    /// requests that they answer are unknown ([`UnknownReason::BehindSnapshot`]). The host answers
    /// with [`crate::Input::Applied`].
    Switch {
        /// The generation that is now current.
        generation: Generation,
        /// Index of the last entry that it contains.
        index: LogIndex,
    },
    /// Receiver: like [`SnapshotEffect::Begin`], in a new engine that is to replace a damaged one.
    BeginRebuild {
        /// The sender.
        from: StoreId,
        /// The session.
        session: u64,
        /// Index of the last entry that the snapshot contains.
        index: LogIndex,
        /// The generation to write: the one that the log names, so that the switch needs no log record.
        generation: Generation,
    },
    /// Receiver: like [`SnapshotEffect::Switch`], to the new engine. The host also answers with [`crate::Input::Rebuilt`].
    SwitchToRebuilt {
        /// The generation in the new engine.
        generation: Generation,
        /// Index of the last entry that it contains.
        index: LogIndex,
    },
}

/// All effects since they were last taken.
#[derive(Clone, Default, Debug)]
pub struct GroupEffects {
    /// Messages that may be sent at once.
    pub messages: Vec<Outgoing>,
    /// Writes to the log, in order.
    pub writes: Vec<LogWrite>,
    /// Outcomes of local requests.
    pub outcomes: Vec<(RequestId, Outcome)>,
    /// Answers to local questions.
    pub answers: Vec<(RequestId, Bytes)>,
    /// Questions for the state machine to answer, in order.
    pub evaluate: Vec<Evaluate>,
    /// Snapshot work, in order. Begin it before taking entries from
    /// [`crate::Group::take_committed`].
    pub snapshots: Vec<SnapshotEffect>,
    /// Entries to read from the log, after every write that was returned before. Each read is
    /// answered once, by [`crate::Input::LogRead`].
    pub log_reads: Vec<LogRead>,
    /// The new role and leader, if either has changed.
    pub soft_state: Option<SoftState>,
    /// Whether [`crate::Group::take_committed`] has entries to return.
    pub committed: bool,
}

impl GroupEffects {
    /// Returns whether there is nothing to do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
            && self.writes.is_empty()
            && self.outcomes.is_empty()
            && self.answers.is_empty()
            && self.evaluate.is_empty()
            && self.snapshots.is_empty()
            && self.log_reads.is_empty()
            && self.soft_state.is_none()
            && !self.committed
    }

    /// Empties every buffer but keeps its memory.
    pub fn clear(&mut self) {
        self.messages.clear();
        self.writes.clear();
        self.outcomes.clear();
        self.answers.clear();
        self.evaluate.clear();
        self.snapshots.clear();
        self.log_reads.clear();
        self.soft_state = None;
        self.committed = false;
    }
}
