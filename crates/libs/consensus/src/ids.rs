//! Identifiers of stores, groups, log positions and ballots; and instants.

use std::fmt;
use std::time::Duration;

/// Identity of one disk in consensus, drawn at random when the disk is first used; never zero.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct StoreId(pub u64);

impl StoreId {
    /// "No store": sorts below every real one.
    pub const NONE: Self = Self(0);
}

impl fmt::Display for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

impl fmt::Debug for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s{:x}", self.0)
    }
}

/// Identifies a group: one replicated log and its state machine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct GroupId(pub u64);

impl GroupId {
    /// The group that stores which nodes exist and where data should be placed.
    pub const META: Self = Self(0);
    /// The default key space, which the etcd API serves.
    pub const DEFAULT: Self = Self(1);
    /// The first id of groups that are created while a cluster runs. Lower ones are for groups that every cluster has.
    pub const FIRST_CREATED: Self = Self(16);
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Debug for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "g{}", self.0)
    }
}

/// A position in a group's log. The first entry is at 1; 0 is "before the log".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct LogIndex(pub u64);

impl LogIndex {
    /// Before the first entry.
    pub const ZERO: Self = Self(0);

    /// The position after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The position before this one; zero stays zero.
    #[must_use]
    pub const fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }

    /// The position `count` after this one.
    #[must_use]
    pub const fn plus(self, count: u64) -> Self {
        Self(self.0 + count)
    }
}

impl fmt::Display for LogIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Debug for LogIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A leader's right to propose (Raft's term, Paxos' ballot): a round and the store that owns it,
/// ordered by round first.
///
/// In Raft the round is the term, and the store is the one that got this store's vote in that term
/// ([`StoreId::NONE`] while no vote was cast). In Multi-Paxos both together are the ballot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Ballot {
    /// Raft's term.
    pub round: u64,
    /// The store that owns the round, or that it was promised to.
    pub store: StoreId,
}

impl Ballot {
    /// Lower than every ballot that a store can own.
    pub const ZERO: Self = Self { round: 0, store: StoreId::NONE };

    /// The ballot of `round` owned by `store`.
    #[must_use]
    pub const fn new(round: u64, store: StoreId) -> Self {
        Self { round, store }
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.store)
    }
}

impl fmt::Debug for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// Identifies a proposal. Assigned once, where the proposal enters the cluster, and unchanged
/// whatever ballot its entry is chosen under. All zero for the core's own entries.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Origin {
    /// The store through which the proposal entered.
    pub store: StoreId,
    /// The incarnation of that store's process; larger after every start.
    pub incarnation: u64,
    /// Number of the proposal within that incarnation, from 1.
    pub sequence: u64,
}

impl fmt::Debug for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}/{}/{}", self.store, self.incarnation, self.sequence)
    }
}

/// A point on the host's monotonic clock, in microseconds from a start that the host chooses.
///
/// Only differences are meaningful, and only within one process: instants are neither stored nor
/// sent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Instant(pub u64);

impl Instant {
    /// Later than any real instant: a timer that is off.
    pub const NEVER: Self = Self(u64::MAX);

    /// This instant moved forward by `duration`; saturates at [`Instant::NEVER`].
    #[must_use]
    pub fn after(self, duration: Duration) -> Self {
        let whole = duration.as_secs().saturating_mul(1_000_000);
        let micros = whole.saturating_add(u64::from(duration.subsec_micros()));
        Self(self.0.saturating_add(micros))
    }

    /// The time from `earlier` to this instant; zero if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

impl fmt::Debug for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}us", self.0)
    }
}

/// Identifies a write of a replica to its log. Numbered from 1, in the order in which writes must
/// become durable.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub struct WriteId(pub u64);

/// Identifies a read of a replica from its log, numbered from 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub struct LogReadId(pub u64);

/// The host's id for a read that it wants confirmed. The core never interprets it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub struct ReadId(pub u64);
