//! Why a request to tables has no result.

use bytes::Bytes;
use std::fmt;
use synod_items::codec::DecodeError;
use synod_items::{Invalid, variants};
use synod_mvcc::{Fatal, ReadError, Refusal};
use synod_transaction::{Outcome, Rejection};

/// The result of a request to tables.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// After all but [`Error::Unknown`] and [`Error::Fatal`], the request has certainly written nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Error {
    /// The request is wrong.
    Invalid(String),
    /// A table or an index does not exist.
    NotFound(String),
    /// A name is taken.
    InUse(String),
    /// There would be too many tables or indexes.
    Limit(String),
    /// The user lacks a right.
    Denied(String),
    /// Some of the writes cannot be made. There is one element for each.
    Cancelled(Vec<Option<Reason>>),
    /// The token belongs to a transaction with other contents.
    TokenReused,
    /// The request must be authorized again, by rights of at least this version.
    OldRights(u64),
    /// The node's catalog is out of date.
    Misrouted,
    /// The item is being handed over to another group.
    Frozen,
    /// A commit over several groups holds this key.
    Blocked(Bytes),
    /// Something has changed since it was read.
    Conflict,
    /// The write must go into the next entry.
    Deferred,
    /// A group has no leader that this node can reach.
    Unavailable,
    /// Too many requests are waiting.
    Overloaded,
    /// A host of the group takes no more data.
    DiskFull,
    /// The revision to read is compacted.
    Compacted,
    /// The write may have taken effect, or may still.
    Unknown,
    /// Stored data cannot be read.
    Fatal(String),
    /// A host has found a reason to cancel a transaction over several groups, in values that may be stale.
    Unconfirmed,
}

variants!(Error: 1 Invalid(text), 2 NotFound(text), 3 InUse(text), 4 Limit(text), 5 Denied(text), 6 Cancelled(reasons), 7 TokenReused,
    8 OldRights(version), 9 Misrouted, 10 Frozen, 11 Blocked(key), 12 Conflict, 13 Deferred, 14 Unavailable, 15 Overloaded, 16 DiskFull,
    17 Compacted, 18 Unknown, 19 Fatal(text), 20 Unconfirmed);

/// Why one write cannot be made.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reason {
    /// Its condition does not hold. This is the item, if there is one and the write has asked for it.
    ConditionFailed(Option<Bytes>),
    /// It does not fit the item or the table.
    Invalid(String),
}

variants!(Reason: 1 ConditionFailed(item), 2 Invalid(text));

impl Error {
    /// Whether the same request may soon succeed.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::Misrouted
                | Self::Frozen
                | Self::Blocked(_)
                | Self::Conflict
                | Self::Deferred
                | Self::Unavailable
        )
    }

    /// What the outcome of a commit without conditions and id means.
    pub fn unless_committed(outcome: Outcome) -> Result<()> {
        match outcome {
            Outcome::Committed { .. } => Ok(()),
            Outcome::Failed { .. } | Outcome::IdTaken => Err(Self::Conflict),
            Outcome::Aborted(_, reason) => Err(reason.into()),
            Outcome::Unknown => Err(Self::Unknown),
        }
    }

    /// For a new table whose name is taken.
    #[must_use]
    pub fn table_exists(name: &str) -> Self {
        Self::InUse(format!("Table already exists: {name}"))
    }

    /// For a second stream of a table.
    #[must_use]
    pub fn stream_exists(table: &str) -> Self {
        Self::Invalid(format!("Table already has an enabled stream: TableName: {table}"))
    }

    /// For items that do not fit into a transaction.
    #[must_use]
    pub fn too_large() -> Self {
        Self::Invalid("The size of a transaction must not exceed 4 MiB of items, or 8 MiB with their index entries: split it".into())
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Invalid(text) | Self::NotFound(text) | Self::InUse(text) | Self::Limit(text) | Self::Denied(text) | Self::Fatal(text) => text,
            Self::Cancelled(_) => "The conditional request failed",
            Self::TokenReused => "The ClientRequestToken was used for a transaction with other contents in the last ten minutes",
            Self::Blocked(_) | Self::Conflict | Self::Deferred | Self::Unconfirmed => "Other requests keep changing the same items or table. Nothing was written: try again",
            Self::OldRights(_) | Self::Misrouted | Self::Frozen | Self::Unavailable => {
                "A group that the request needs does not respond. Nothing was written: try again, and see `synod cluster health`"
            }
            Self::Overloaded => "Too many requests are waiting on this node. Nothing was written: try again later",
            Self::DiskFull => "The disk of a member is nearly full, so only reads and deletions work: see `synod cluster health`",
            Self::Compacted => "The snapshot of the table is gone: try again",
            Self::Unknown => "A member failed or did not respond during the write, which may have taken effect",
        })
    }
}

impl From<Invalid> for Error {
    fn from(Invalid(text): Invalid) -> Self {
        Self::Invalid(text)
    }
}

impl From<DecodeError> for Error {
    fn from(error: DecodeError) -> Self {
        Self::Fatal(format!("A record of a table cannot be read: {error}"))
    }
}

impl From<Fatal> for Error {
    fn from(fatal: Fatal) -> Self {
        Self::Fatal(fatal.to_string())
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Refused(refusal) => refusal.into(),
            ReadError::Fatal(fatal) => fatal.into(),
        }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::OldRights { required } => Self::OldRights(required),
            Refusal::Compacted { .. } | Refusal::FutureRevision => Self::Compacted,
            Refusal::PreconditionFailed | Refusal::BlockedByIntent(_) => Self::Conflict,
            Refusal::Paused | Refusal::Closed { .. } => Self::Unavailable,
            other => Self::Fatal(format!("A table group has refused an entry: {other}")),
        }
    }
}

impl From<synod_transaction::Reason> for Error {
    fn from(reason: synod_transaction::Reason) -> Self {
        use synod_transaction::Reason::{Contended, Refused, Rejected, Unreachable};
        match reason {
            Refused(refusal) => refusal.into(),
            Rejected(Rejection::DiskFull) => Self::DiskFull,
            Rejected(Rejection::TooLarge) => Self::too_large(),
            Rejected(Rejection::NoSuchGroup) | Unreachable => Self::Unavailable,
            Contended => Self::Conflict,
        }
    }
}
