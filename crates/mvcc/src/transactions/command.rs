//! The commands of cross-group transactions, and their types.

use crate::key_use::{Visit, attach};
use crate::{Command, KeyRange, KeyUse, LeaseId, Revision, Timestamp};
use bytes::Bytes;
use std::fmt;
use synod_consensus::GroupId;

/// A pattern that matches the commands of cross-group transactions.
macro_rules! commands {
    () => {
        $crate::Command::Prepare(_)
            | $crate::Command::Decide { .. }
            | $crate::Command::Resolve { .. }
            | $crate::Command::Forget { .. }
    };
}
pub(crate) use commands;

/// As [`Command::is_of_clients`].
pub(crate) const fn is_of_clients(command: &Command) -> bool {
    matches!(command, Command::Prepare(_))
}

/// As [`Command::each_use`].
pub(crate) fn each_use<E>(command: &Command, visit: Visit<'_, E>) -> Result<(), E> {
    match command {
        Command::Prepare(prepare) => {
            for read in &prepare.reads {
                visit(KeyUse::Read(&KeyRange::single(read.key.clone())))?;
            }
            for (key, write) in &prepare.writes {
                visit(KeyUse::Write(&KeyRange::single(key.clone())))?;
                if let IntentWrite::Put { lease, .. } = write {
                    attach(*lease, visit)?;
                }
            }
            Ok(())
        }
        // Commands of nodes.
        Command::Decide { .. } | Command::Resolve { .. } | Command::Forget { .. } => Ok(()),
        _ => unreachable!("the caller passes only commands of cross-group transactions"),
    }
}

/// The id of a cross-group transaction, drawn at random by its coordinator.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct TransactionId(pub [u8; 16]);

impl fmt::Display for TransactionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for TransactionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "transaction {self}")
    }
}

/// What a commit does to the key of an intent.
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
    /// Nothing: the key was read, and must not change. Guards do not block reads and compares.
    Guard,
}

impl IntentWrite {
    /// Whether this is a guard, which does not block reads: the key does not change, whatever
    /// becomes of the transaction.
    #[must_use]
    pub fn is_guard(&self) -> bool {
        matches!(self, Self::Guard)
    }
}

/// The transaction that owns an intent: what a request that runs into the intent needs to resolve
/// it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct IntentOwner {
    /// The transaction's id.
    pub transaction: TransactionId,
    /// The group that holds the transaction's decision.
    pub primary: GroupId,
    /// Until this timestamp, only the coordinator may end the transaction.
    pub expires: Timestamp,
}

/// The decision on a cross-group transaction. It is written once, in the primary.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Fate {
    /// All its writes take effect, as of this timestamp.
    Committed(Timestamp),
    /// None of its writes takes effect.
    Aborted,
}

/// The state of a cross-group transaction, as one participant knows it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum TransactionState {
    /// Its intents are in place. It is undecided, or was decided in another group.
    Prepared,
    /// Committed here, in the primary.
    Committed(Timestamp),
    /// Aborted here, in the primary, possibly without having been prepared.
    Aborted,
}

impl TransactionState {
    /// The decision, if it was made here.
    #[must_use]
    pub fn fate(self) -> Option<Fate> {
        match self {
            Self::Prepared => None,
            Self::Committed(timestamp) => Some(Fate::Committed(timestamp)),
            Self::Aborted => Some(Fate::Aborted),
        }
    }
}

impl From<Fate> for TransactionState {
    fn from(fate: Fate) -> Self {
        match fate {
            Fate::Committed(timestamp) => Self::Committed(timestamp),
            Fate::Aborted => Self::Aborted,
        }
    }
}

/// A participant's record of a cross-group transaction. The primary keeps it until it is forgotten,
/// the others until it is resolved.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct TransactionRecord {
    /// The transaction's state.
    pub state: TransactionState,
    /// The group that holds the decision.
    pub primary: GroupId,
    /// All participating groups, as the coordinator listed them.
    pub participants: Vec<GroupId>,
    /// Until this timestamp, only the coordinator may end the transaction.
    pub expires: Timestamp,
    /// The keys of this group that have an intent or a guard of the transaction, ascending; none
    /// once it is decided.
    pub keys: Vec<Bytes>,
}

/// A condition: the key has not changed since the transaction read it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ReadCheck {
    /// The key.
    pub key: Bytes,
    /// The revision that wrote the value that was read; 0 if the key did not exist.
    pub mod_revision: Revision,
}

/// One participant's part of a cross-group transaction, kept until the decision is known.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Prepare {
    /// The transaction.
    pub transaction: TransactionId,
    /// The group that holds, or will hold, the decision.
    pub primary: GroupId,
    /// All participating groups.
    pub participants: Vec<GroupId>,
    /// Until this timestamp, only the coordinator may end the transaction.
    pub expires: Timestamp,
    /// The keys that were read. Those that are not written as well get a guard.
    pub reads: Vec<ReadCheck>,
    /// The keys to write, each once.
    pub writes: Vec<(Bytes, IntentWrite)>,
}
