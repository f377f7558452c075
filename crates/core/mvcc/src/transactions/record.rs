//! What a group stores of transactions beside intents.

use crate::{Attempt, Fate, Revision, TransactionId};
use bytes::Bytes;

/// A participant's record of a transaction, from its prepare until it is resolved.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct PreparedRecord {
    /// The attempt.
    pub attempt: Attempt,
    /// The keys that have its intents and guards, ascending; at least one.
    pub keys: Vec<Bytes>,
}

/// What a group knows of the decision on a transaction, until no participant needs it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct DecisionRecord {
    /// The attempt.
    pub attempt: Attempt,
    /// What is known.
    pub decision: Decision,
}

/// See [`DecisionRecord`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Decision {
    /// The default key space has committed a two-phase attempt.
    Committed {
        /// The [`Ledger::sequence`] after the entry.
        sequence: u64,
        /// The revision after the entry.
        revision: Revision,
    },
    /// This group's vote on a three-phase attempt.
    Vote {
        /// The highest ballot that it has promised or accepted.
        promised: u64,
        /// The last decision that it has accepted, with its ballot.
        accepted: Option<(u64, Fate)>,
    },
}

/// The state that all transactions of a group share. Only `decisions` and `pauses` ever shrink.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Ledger {
    /// Grows with every decision; at least `closed`. Two-phase attempts take their start from it.
    pub sequence: u64,
    /// Two-phase attempts with a lower start are refused.
    pub closed: u64,
    /// The highest sequence of a decision that was removed.
    pub forgotten: u64,
    /// Three-phase attempts with a lower start are refused.
    pub floor: u64,
    /// The number of [`DecisionRecord`]s.
    pub decisions: u64,
    /// The pauses in force, the oldest first.
    pub pauses: Vec<TransactionId>,
}
