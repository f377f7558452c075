//! For how long a node has been without a leader.

use std::time::Duration;
use synod_consensus::Instant;

/// What a node knows of a leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Leader {
    /// It has known none since it started.
    #[default]
    Awaited,
    /// It knows one.
    Known,
    /// It has known none since then.
    Lost(Instant),
}

impl Leader {
    pub(crate) fn observe(&mut self, is_known: bool, now: Instant) {
        *self = match *self {
            _ if is_known => Self::Known,
            Self::Known => Self::Lost(now),
            unchanged => unchanged,
        };
    }

    /// Whether there is none, and has been none for longer than an election may take.
    pub(crate) fn is_missing(self, now: Instant, election: Duration) -> bool {
        match self {
            Self::Awaited => true,
            Self::Known => false,
            Self::Lost(since) => now.since(since) > election,
        }
    }
}
