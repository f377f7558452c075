//! The commands of transactions over several groups, and their replies.

use crate::key_use::{Visit, attach};
use crate::{Command, Compare, KeyRange, KeyUse, LeaseId, Revision, Update};
use bytes::Bytes;
use std::fmt;
use synod_consensus::GroupId;
use synod_partitions::{Batch, PartitionId};
use synod_znodes::Identity;

/// A command of transactions over several groups.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum TransactionCommand {
    /// Check a participant's part, and put intents on its keys.
    Prepare(Attempt, Part),
    /// Check and write a part as one revision.
    Commit(Commit),
    /// In the default key space: say whether a two-phase attempt is committed, and refuse its commit from now on if not.
    Settle {
        /// The attempt's transaction.
        transaction: TransactionId,
        /// The attempt's start.
        start: u64,
    },
    /// Turn a transaction's intents into one revision, or drop them. Does nothing if it is not prepared here.
    Resolve(TransactionId, Fate),
    /// One step of a voter in three-phase commit.
    Vote {
        /// What is voted on.
        attempt: Attempt,
        /// 0 belongs to the coordinator.
        ballot: u64,
        /// The step.
        step: VoteStep,
    },
    /// Refuse prepares and ballot 0 of three-phase attempts with a lower start than this.
    RaiseFloor(u64),
    /// Remove the decisions and votes of transactions that no participant has prepared any more.
    Forget(Vec<TransactionId>),
    /// Refuse the prepares of other transactions than this one.
    Pause(TransactionId),
    /// End a pause.
    Resume(TransactionId),
}

impl From<TransactionCommand> for Command {
    fn from(command: TransactionCommand) -> Self {
        Self::Transaction(Box::new(command))
    }
}

impl TransactionCommand {
    /// The client's part that it carries, if any.
    #[must_use]
    pub const fn part(&self) -> Option<&Part> {
        match self {
            Self::Prepare(_, part) | Self::Commit(Commit { part, .. }) => Some(part),
            _ => None,
        }
    }

    /// As [`Command::each_use`].
    pub(crate) fn each_use<E>(&self, visit: Visit<'_, E>) -> Result<(), E> {
        let Some(part) = self.part() else { return Ok(()) };
        for compare in part.conditions.iter().chain(&part.preconditions) {
            visit(KeyUse::Read(&compare.range))?;
        }
        for (key, write) in &part.writes {
            let key = KeyRange::single(key.clone());
            visit(if write.is_guard() { KeyUse::Read(&key) } else { KeyUse::Write(&key) })?;
            if write.is_increment() {
                // Its bounds reveal the value.
                visit(KeyUse::Read(&key))?;
            }
            if let IntentWrite::Put { lease, .. } = write {
                attach(*lease, visit)?;
            }
        }
        Ok(())
    }
}

/// The reply to a [`TransactionCommand`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum TransactionReply {
    /// To every command without a reply of its own.
    Done,
    /// To [`TransactionCommand::Settle`].
    Settled(Settlement),
    /// To [`TransactionCommand::Vote`].
    Voted(VoteReply),
    /// To [`TransactionCommand::Resume`].
    Resumed {
        /// Whether the pause was still in force.
        has_lasted: bool,
    },
}

/// The id of one attempt of a transaction, drawn at random by its coordinator.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct TransactionId(pub [u8; 16]);

impl fmt::Display for TransactionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for TransactionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "transaction {self}")
    }
}

/// Who decides a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum CommitProtocol {
    /// The default key space.
    #[default]
    TwoPhase,
    /// A majority of the voters.
    ThreePhase,
}

/// One try of a commit over several groups.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Attempt {
    /// Its id.
    pub transaction: TransactionId,
    /// Who decides it.
    pub protocol: CommitProtocol,
    /// With two phases, a [`Ledger::sequence`](crate::Ledger::sequence) of the default key space from before the attempt.
    /// With three, any number that is not below the floor of a voter.
    pub start: u64,
    /// The groups that prepare, ascending.
    pub participants: Vec<GroupId>,
}

/// The conditions and writes of a commit in one group. Every compare counts for the first key of its range.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Part {
    /// Must hold at the commit. A prepare guards their keys.
    pub conditions: Vec<Compare>,
    /// Must hold when the entry is applied. They leave no guard, so the writes must keep them true.
    pub preconditions: Vec<Compare>,
    /// The writes, each key once.
    pub writes: Vec<(Bytes, IntentWrite)>,
}

impl Part {
    /// Whether it appends to a partition.
    #[must_use]
    pub fn appends(&self) -> bool {
        self.writes.iter().any(|(_, write)| matches!(write, IntentWrite::Append(_)))
    }

    /// Whether it has an [`Update`].
    #[must_use]
    pub fn updates(&self) -> bool {
        self.writes.iter().any(|(_, write)| matches!(write, IntentWrite::Update(_)))
    }

    /// Whether it puts or updates a key, or appends to a partition.
    #[must_use]
    pub fn adds_data(&self) -> bool {
        self.appends()
            || self.updates()
            || self.writes.iter().any(|(_, write)| matches!(write, IntentWrite::Put { .. }))
    }
}

/// What a commit does to a key.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum IntentWrite {
    /// Write the key.
    Put {
        /// The value.
        value: Bytes,
        /// The lease to attach the key to; [`LeaseId::NONE`] detaches it.
        lease: LeaseId,
    },
    /// Delete the key, if it exists.
    Delete,
    /// Nothing: the key must not change. Guards do not block reads and compares.
    Guard,
    /// Append a batch. The key is not written: it only locks the partition against other commits.
    Append(Box<Messages>),
    /// Write the key, depending on its current state.
    Update(Update),
}

/// What a commit appends to one partition.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Messages {
    /// The partition.
    pub partition: PartitionId,
    /// When the node received them, in milliseconds since 1970.
    pub time_ms: i64,
    /// A batch without a producer, so that no partition can refuse it after the decision.
    pub batch: Batch,
}

impl Messages {
    /// The key whose intent makes the commits to a partition take turns, so that their messages are in their order.
    #[must_use]
    pub fn lock_of(partition: PartitionId) -> Bytes {
        [b"a/", &partition.topic.0[..], &partition.index.to_be_bytes()].concat().into()
    }

    /// The entry of [`Part::writes`] that appends them.
    #[must_use]
    pub fn into_write(self) -> (Bytes, IntentWrite) {
        (Self::lock_of(self.partition), IntentWrite::Append(Box::new(self)))
    }
}

impl IntentWrite {
    /// A put without a lease.
    #[must_use]
    pub fn put(value: impl Into<Bytes>) -> Self {
        Self::Put { value: value.into(), lease: LeaseId::NONE }
    }

    /// Whether this is a guard.
    #[must_use]
    pub fn is_guard(&self) -> bool {
        matches!(self, Self::Guard)
    }

    /// Whether this is an increment.
    #[must_use]
    pub fn is_increment(&self) -> bool {
        matches!(self, Self::Update(Update::Increment(_)))
    }
}

/// See [`TransactionCommand::Commit`].
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Commit {
    /// What to check and write.
    pub part: Part,
    /// Set in the default key space, where keys below `zk:/` are znodes.
    pub author: Option<Author>,
    /// The attempt that this entry decides; `None` if the commit has no other part.
    pub attempt: Option<Attempt>,
}

/// When and by whom znodes are changed.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Author {
    /// The time, in milliseconds since 1970.
    pub time_ms: i64,
    /// Who the client is, for ACLs.
    pub identities: Vec<Identity>,
}

/// The decision on a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Fate {
    /// All its writes take effect.
    Committed,
    /// None of its writes takes effect.
    Aborted,
}

/// What the default key space knows of a two-phase attempt, which cannot change any more.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Settlement {
    /// It was committed; the key space had this revision afterwards.
    Committed(Revision),
    /// It was not.
    Aborted,
    /// Either it was not, or it was and no participant has its intents any more.
    Forgotten,
}

/// What a voter is asked for.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum VoteStep {
    /// Refuse lower ballots from now on. Granted once for each ballot.
    Promise,
    /// Accept this decision.
    Accept(Fate),
    /// Accept this decision, which a quorum has accepted, and resolve. Granted without effect if nothing is prepared.
    Apply(Fate),
}

/// A voter's state after a step.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct VoteReply {
    /// Whether it took the step.
    pub is_granted: bool,
    /// The highest ballot that it has promised or accepted.
    pub promised: u64,
    /// The last decision that it has accepted, with its ballot.
    pub accepted: Option<(u64, Fate)>,
    /// Whether the attempt is below the floor, so that voters may have removed their votes.
    pub is_below_floor: bool,
}
