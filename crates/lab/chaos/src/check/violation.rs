//! Broken guarantees, and the words for their evidence.

use crate::{Operation, Request, Topology, Version, Watch, key_name};
use std::fmt::{self, Display, Formatter};

/// The ways in which a run can fail.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Rule {
    /// An acknowledged write is not in the cluster's history.
    LostWrite,
    /// One revision has two different changes.
    DivergentRevision,
    /// One write has two revisions.
    DuplicateWrite,
    /// A write that was refused, or whose comparison failed, took effect.
    RefusedWriteApplied,
    /// A key has a change that no request asked for.
    ForeignChange,
    /// A read has an older revision than a request that ended before it began.
    StaleRead,
    /// A write has no newer revision than a request that ended before it began.
    ReorderedWrite,
    /// A read differs from the keys at its revision.
    WrongRead,
    /// A compare-and-swap took the wrong branch.
    WrongComparison,
    /// A watch repeated an event, or went back.
    WatchOutOfOrder,
    /// A watch skipped an event.
    WatchGap,
    /// A node ended without being killed.
    NodeEnded,
    /// A node did not serve again after the last fault.
    NoRecovery,
}

impl Rule {
    /// Returns the name in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::LostWrite => "lost-write",
            Self::DivergentRevision => "divergent-revision",
            Self::DuplicateWrite => "duplicate-write",
            Self::RefusedWriteApplied => "refused-write-applied",
            Self::ForeignChange => "foreign-change",
            Self::StaleRead => "stale-read",
            Self::ReorderedWrite => "reordered-write",
            Self::WrongRead => "wrong-read",
            Self::WrongComparison => "wrong-comparison",
            Self::WatchOutOfOrder => "watch-out-of-order",
            Self::WatchGap => "watch-gap",
            Self::NodeEnded => "node-ended",
            Self::NoRecovery => "no-recovery",
        }
    }

    /// Returns a violation of this rule.
    #[must_use]
    pub fn broken(self, evidence: String) -> Violation {
        Violation { rule: self, evidence }
    }
}

/// A broken guarantee.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// Which one.
    pub rule: Rule,
    /// What clients saw.
    pub evidence: String,
}

impl Display for Version {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let (key, revision) = (key_name(self.key), self.revision);
        match self.value {
            Some(value) => write!(out, "{key}={value} of revision {revision}"),
            None => write!(out, "{key} deleted or unreadable at revision {revision}"),
        }
    }
}

impl Display for Operation {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self.request {
            Request::Put { key, value } => write!(out, "the put {}={value}", key_name(key)),
            Request::CompareAndSwap { key, value, .. } => {
                write!(out, "the compare-and-swap {}={value}", key_name(key))
            }
            Request::Get { key } => write!(out, "the get of {}", key_name(key)),
            Request::Range => write!(out, "the read of all keys"),
        }?;
        let (began, ended) = (self.began.as_secs_f64(), self.ended.as_secs_f64());
        write!(out, " through {} ({began:.3} to {ended:.3} s)", Topology::node_name(self.node))
    }
}

impl Display for Watch {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "the watch at {} from revision {}", Topology::node_name(self.node), self.from)
    }
}
