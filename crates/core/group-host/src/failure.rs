//! Maps the outcomes of a group to failures of requests. Defines the reasons why a node stops.

use std::fmt;
use synod_access::{Failure, Refused, Unknown};
use synod_group::{ControlRefused, Outcome, RefusedReason, UnknownReason};

/// The failure of a request that a group ended without an answer.
pub(crate) fn failure_of(outcome: Outcome) -> Failure {
    match outcome {
        Outcome::Refused(reason) => refused(reason),
        Outcome::Unknown(reason) => unknown(reason),
        // A group gives neither where it is not expected. No caller may take it for a success.
        Outcome::ReadReady | Outcome::Done => Failure::Unknown(Unknown::ConnectionLost),
    }
}

/// The failure of a leadership transfer.
pub(crate) fn transfer_failure_of(outcome: Outcome) -> Failure {
    match outcome {
        Outcome::Refused(RefusedReason::Control(ControlRefused::NotVoter)) => {
            Failure::Refused(Refused::BadTransferee)
        }
        Outcome::Refused(RefusedReason::LeaderChanged) => Failure::Refused(Refused::NotLeader),
        Outcome::Unknown(UnknownReason::TimedOut) => Failure::Unknown(Unknown::TransferTimeout),
        other => failure_of(other),
    }
}

fn refused(reason: RefusedReason) -> Failure {
    Failure::Refused(match reason {
        RefusedReason::NoLeader => Refused::NoLeader,
        // Another entry stands where the command would have: it certainly was not carried out.
        RefusedReason::LeaderChanged | RefusedReason::Superseded => Refused::LeaderChanged,
        RefusedReason::Overloaded => Refused::TooManyRequests,
        // The state of the group does not allow an operator's request now.
        RefusedReason::Control(_) => Refused::LeaderChanged,
        RefusedReason::TooLarge => Refused::TooLarge,
        RefusedReason::Stopped => Refused::Stopped,
        // Only reads and questions end so; they change nothing.
        RefusedReason::TimedOut => return Failure::Unknown(Unknown::Timeout),
    })
}

fn unknown(reason: UnknownReason) -> Failure {
    Failure::Unknown(match reason {
        UnknownReason::TimedOut => Unknown::Timeout,
        UnknownReason::LeaderChanged | UnknownReason::BehindSnapshot => Unknown::LeaderLost,
        UnknownReason::Stopped => Unknown::ConnectionLost,
    })
}

/// Why a node no longer runs. All reasons but [`StopReason::Requested`] need an operator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StopReason {
    /// A stop was requested.
    Requested,
    /// Its disk refused a write or a sync. Everything acknowledged is safe.
    Disk(String),
    /// Its state cannot be read or continued.
    State(String),
    /// The cluster refuses it; the text says why.
    Bootstrap(String),
    /// One of its replicas differs from the majority; the text says what to do.
    Quarantined(String),
    /// It was removed from the cluster.
    Removed,
    /// The cluster was upgraded to this version, which the node's release does not know.
    Outdated(u32),
    /// One of its own threads or tasks panicked: a bug.
    Panicked(&'static str),
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Requested => write!(f, "stopped on request"),
            Self::Disk(text) => write!(
                f,
                "stopped, because the disk failed: {text}. Everything acknowledged is safe; start \
                 the node again once the disk has room and works"
            ),
            Self::State(text) => write!(
                f,
                "stopped, because the state cannot be continued: {text}. The other nodes are not \
                 affected; keep this data directory for a bug report"
            ),
            Self::Bootstrap(error) => write!(f, "stopped, because the cluster refused it: {error}"),
            Self::Quarantined(text) => write!(f, "stopped, because {text}"),
            // The scripts of Bitnami's image look for the words from "the member" to "cluster".
            Self::Removed => write!(
                f,
                "stopped, because the member has been permanently removed from the cluster. To let \
                 this machine take part again, add a new member (`synod member add`), and start it \
                 with an empty --data-dir, but keep chunks/ unless it has handed its files over"
            ),
            Self::Outdated(version) => write!(
                f,
                "stopped, because the cluster was upgraded to version {version}, which this release \
                 does not know: start the node with the release that the other nodes run"
            ),
            Self::Panicked(thread) => {
                write!(
                    f,
                    "stopped, because a part of it panicked ({thread}): this is a bug. Start the node \
                     again, and keep its log for a bug report"
                )
            }
        }
    }
}
