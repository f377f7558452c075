//! What clients sent and saw. Pure.
//!
//! Every write has a value of its own and no key is deleted, so a value names the request that wrote it.

use serde::Serialize;
use std::time::Duration;

/// A revision of the key space.
pub type Revision = i64;

/// The number of keys: few, so that requests contend for them.
pub const KEYS: usize = 8;

/// The prefix of all keys of the load.
pub const KEY_PREFIX: &str = "synod-chaos/";

/// Returns the name of a key.
#[must_use]
pub fn key_name(key: usize) -> String {
    format!("{KEY_PREFIX}{key}")
}

/// All requests and watches of a run.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize)]
pub struct History {
    /// The requests, in any order.
    pub operations: Vec<Operation>,
    /// One for each stream of a watch.
    pub watches: Vec<Watch>,
}

/// A request and its outcome. Times count from the start of the run, on one monotonic clock.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Operation {
    /// The node that got the request.
    pub node: usize,
    /// A time before the request was sent.
    pub began: Duration,
    /// A time after the response arrived, or the client gave up.
    pub ended: Duration,
    /// What the client asked for.
    pub request: Request,
    /// What it learned.
    pub outcome: Outcome,
}

/// A linearizable request.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs)]
pub enum Request {
    /// Writes a key.
    Put { key: usize, value: u64 },
    /// Writes a key if its last change has the revision `expected`, 0 for none. Otherwise reads it.
    CompareAndSwap { key: usize, expected: Revision, value: u64 },
    /// Reads a key.
    Get { key: usize },
    /// Reads all keys.
    Range,
}

/// The end of a request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The write has created this revision.
    Written(Revision),
    /// Nothing was written, and these of the requested keys existed at this revision.
    Read(Revision, Vec<Version>),
    /// The request was certainly not executed.
    Refused,
    /// The request may have been executed, or may be at any later time.
    Unknown,
}

/// A key as one revision left it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct Version {
    /// The key.
    pub key: usize,
    /// The revision of the change.
    pub revision: Revision,
    /// `None` for a deletion, or for bytes that are no value of the load.
    pub value: Option<u64>,
}

/// One stream of a watch of all keys.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Watch {
    /// The node that served it.
    pub node: usize,
    /// The first revision that it asked for.
    pub from: Revision,
    /// The events, in the order of their arrival.
    pub events: Vec<Version>,
}

impl Request {
    /// Returns the key and the value, if the request may write.
    #[must_use]
    pub fn write(&self) -> Option<(usize, u64)> {
        match *self {
            Self::Put { key, value } | Self::CompareAndSwap { key, value, .. } => {
                Some((key, value))
            }
            Self::Get { .. } | Self::Range => None,
        }
    }

    /// Returns the keys that the request names.
    #[must_use]
    pub fn keys(&self) -> std::ops::Range<usize> {
        match *self {
            Self::Put { key, .. } | Self::CompareAndSwap { key, .. } | Self::Get { key } => {
                key..key + 1
            }
            Self::Range => 0..KEYS,
        }
    }
}

impl Outcome {
    /// Returns the revision of the response, if there was one.
    #[must_use]
    pub fn revision(&self) -> Option<Revision> {
        match self {
            Self::Written(revision) | Self::Read(revision, _) => Some(*revision),
            Self::Refused | Self::Unknown => None,
        }
    }
}

impl Operation {
    /// Returns the version that the request has created, if the cluster acknowledged one.
    #[must_use]
    pub fn acknowledged(&self) -> Option<Version> {
        let ((key, value), Outcome::Written(revision)) = (self.request.write()?, &self.outcome)
        else {
            return None;
        };
        Some(Version { key, revision: *revision, value: Some(value) })
    }

    /// Returns the versions that the request has read.
    #[must_use]
    pub fn versions_read(&self) -> &[Version] {
        match &self.outcome {
            Outcome::Read(_, versions) => versions,
            Outcome::Written(_) | Outcome::Refused | Outcome::Unknown => &[],
        }
    }

    /// Returns the time that the client waited.
    #[must_use]
    pub fn latency(&self) -> Duration {
        self.ended.saturating_sub(self.began)
    }
}
