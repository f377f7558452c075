//! Time limits of transactions, and the faults that tests inject.

use crate::{ANSWER_TIMEOUT, ATTEMPTS_MAX, TRANSACTION_LEASE, TRANSACTION_RETRY_TIMEOUT};
use std::time::Duration;

/// Time limits and retry bounds. They affect liveness only, unless a fault is injected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Config {
    /// How long a resolver leaves an undecided transaction to its coordinator.
    pub lease: Duration,
    /// A request to the host without an answer after this long counts as lost.
    pub answer_timeout: Duration,
    /// The largest number of attempts; at least one is made.
    pub attempts_max: u32,
    /// No attempt begins later than this after the first.
    pub retry_timeout: Duration,
    /// An injected fault for tests and the simulator; `None` everywhere else.
    pub injected_fault: Option<TransactionFault>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            lease: TRANSACTION_LEASE,
            answer_timeout: ANSWER_TIMEOUT,
            attempts_max: ATTEMPTS_MAX,
            retry_timeout: TRANSACTION_RETRY_TIMEOUT,
            injected_fault: None,
        }
    }
}

/// Faults that tests and the simulator inject. They are run-time switches, so that the binary that
/// is tested is the one that ships.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TransactionFault {
    /// Decides the commit if any participant has prepared.
    DecideBeforePrepared,
    /// Treats a decision with an unknown outcome as a commit.
    ResolveOnUnknown,
    /// Resolvers treat every intent as expired. This fault must be harmless: expiry decides when a
    /// transaction ends, never how.
    ExpireAtOnce,
    /// A commit does not require that its id is new.
    CommitIdTwice,
    /// A condition that does not hold is reported before the id is settled.
    AbortUnsettledId,
    /// Decisions are removed without asking the participants.
    ForgetByAge,
    /// Parts are prepared as the node's own, whatever rights they were checked with.
    PrepareWithoutRights,
    /// One voter is enough for a three-phase commit.
    PreCommitWithoutMajority,
    /// A read of several groups reads each of them once.
    ReadOnce,
}
