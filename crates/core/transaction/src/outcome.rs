//! The result of a transaction, as reported to its client.

use crate::{Lost, Rejection};
use synod_consensus::GroupId;
use synod_mvcc::{Refusal, Revision};

/// How a commit ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// All writes are committed, and every later read sees them.
    Committed {
        /// The revision of the default key space after the commit; 0 if that had no entry.
        revision: Revision,
        /// Whether an earlier request with the same id did it.
        is_repeated: bool,
    },
    /// A condition does not hold, and nothing was written. With an id, no other copy of the request will commit either.
    Failed {
        /// Its number, from 1; 0 if the id was aborted by [`crate::settle_id`].
        condition: u32,
        /// Whether the id said so already.
        is_repeated: bool,
    },
    /// The id belongs to another commit.
    IdTaken,
    /// This request has written nothing and never will. Another copy with the same id may.
    Aborted(GroupId, Reason),
    /// The decision could not be learned in time.
    Unknown,
}

/// Why a group did not take its part, or could not be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    /// Its state refused.
    Refused(Refusal),
    /// Its host did.
    Rejected(Rejection),
    /// It did not answer in time.
    Unreachable,
    /// Other transactions kept changing the keys, or ended this one.
    Contended,
}

impl Reason {
    /// Whether the same request may succeed if it is tried again.
    #[must_use]
    pub fn is_transient(self) -> bool {
        matches!(
            self,
            Self::Unreachable
                | Self::Contended
                | Self::Refused(
                    Refusal::BlockedByIntent(_) | Refusal::Closed { .. } | Refusal::Paused
                )
        )
    }
}

impl From<Lost> for Reason {
    fn from(lost: Lost) -> Self {
        match lost {
            Lost::Rejected(rejection) => Self::Rejected(rejection),
            Lost::Refused | Lost::Unknown => Self::Unreachable,
        }
    }
}
