//! Configuration and limits of a replica.

use crate::{ConsensusFault, InvalidMembership, Membership, StoreId};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// The protocol that decides a group's log. Fixed when the group is created.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum Protocol {
    /// Raft (Ongaro's thesis, 2014).
    #[default]
    Raft,
    /// Multi-Paxos with a contiguous log ("Paxos Made Simple", 2001, section 3).
    Paxos,
}

impl Protocol {
    /// Checks that a group of this protocol may have `membership`.
    pub(crate) fn admits(self, membership: &Membership) -> Result<(), InvalidMembership> {
        membership.check()?;
        let of_majorities = membership.quorums.is_none() && membership.outgoing_quorums.is_none();
        if self == Self::Paxos || of_majorities {
            return Ok(());
        }
        let why = "sizes of quorums need Multi-Paxos: Raft elects and commits by majorities";
        Err(InvalidMembership(why))
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Raft => "raft",
            Self::Paxos => "paxos",
        })
    }
}

impl FromStr for Protocol {
    type Err = UnknownProtocol;

    /// Parses `raft` and `paxos`, as [`fmt::Display`] writes them.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "raft" => Ok(Self::Raft),
            "paxos" => Ok(Self::Paxos),
            other => Err(UnknownProtocol(other.to_owned())),
        }
    }
}

/// The text that names no known protocol.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnknownProtocol(pub String);

impl fmt::Display for UnknownProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "unknown consensus protocol '{}': use raft or paxos", self.0)
    }
}

impl std::error::Error for UnknownProtocol {}

/// Configuration of a replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// The store that the replica runs on.
    pub store: StoreId,
    /// The group's protocol.
    pub protocol: Protocol,
    /// A voter campaigns when it has heard from no leader for this long; each time it waits up to
    /// twice as long, at random. A leader that hears from no quorum for this long steps down.
    pub election_timeout: Duration,
    /// How often a leader sends heartbeats; at most a third of `election_timeout`.
    pub heartbeat_interval: Duration,
    /// Seed for random timeouts, drawn once by the host. The same seed and inputs give the same
    /// behaviour.
    pub seed: u64,
    /// Maximum size of the entries in one message, in bytes. A single larger entry is sent alone.
    pub append_bytes_max: usize,
    /// Maximum number of appends per follower that wait for an answer.
    pub inflight_appends_max: usize,
    /// Maximum size of uncommitted proposals, in bytes; above it the leader refuses more.
    pub uncommitted_bytes_max: usize,
    /// Approximate size of the log's newest entries that stay in memory, in bytes. Entries that are
    /// not yet applied always stay; older ones are read through the host when they are needed
    /// ([`crate::Effects::log_reads`]). `usize::MAX`, the usual value, keeps everything in memory.
    pub log_memory_bytes_max: usize,
    /// Leadership priority: at most [`PRIORITY_HIGHEST`], the usual value. A store with a lower one
    /// waits longer before it campaigns, and transfers leadership to a store with a higher one.
    /// Priorities decide who leads, never whether somebody does.
    pub priority: u8,
    /// Enables reads by lease; usually `None`. Every store of a group must have the same value here
    /// and the same `election_timeout`.
    pub lease: Option<LeaseOptions>,
    /// Injected fault, with which tests and the simulator show that they would catch it. Always
    /// `None` elsewhere.
    pub planted_bug: Option<ConsensusFault>,
}

/// [`Config::election_timeout`] of stores on one local network: some hundred round trips, so that a
/// busy leader is not replaced.
pub const ELECTION_TIMEOUT_DEFAULT: Duration = Duration::from_millis(500);

/// [`Config::heartbeat_interval`] of such stores. A leader stays if a few heartbeats are lost.
pub const HEARTBEAT_INTERVAL_DEFAULT: Duration = Duration::from_millis(100);

/// The priority of a store that may lead without reservation. The eight lower ones tell more
/// preferences apart than a group has stores in practice.
pub const PRIORITY_HIGHEST: u8 = 8;

/// Assumptions about clocks, for reads by lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaseOptions {
    /// Maximum deviation of each store's monotonic clock from the true rate, in parts per million.
    /// A crystal keeps within 200; a virtual machine that is paused does not.
    pub drift_ppm: u32,
}

/// Why a configuration is invalid.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct InvalidConfig(pub &'static str);

impl fmt::Display for InvalidConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for InvalidConfig {}

impl Config {
    /// Checks the configuration; [`crate::Replica::new`] accepts no other.
    pub fn check(&self) -> Result<(), InvalidConfig> {
        let wrong = [
            (self.store == StoreId::NONE, "the store id is zero"),
            (self.heartbeat_interval.is_zero(), "the heartbeat interval is zero"),
            (
                self.heartbeat_interval * 3 > self.election_timeout,
                "the heartbeat interval is more than a third of the election timeout",
            ),
            (self.inflight_appends_max == 0, "the maximum number of appends in flight is zero"),
            (self.priority > PRIORITY_HIGHEST, "the priority is above the highest"),
            (
                self.lease.is_some_and(|lease| lease.drift_ppm >= 1_000_000),
                "the clock drift for leases is a million ppm or more",
            ),
        ];
        let found = wrong.into_iter().find(|(is_wrong, _)| *is_wrong);
        found.map_or(Ok(()), |(_, why)| Err(InvalidConfig(why)))
    }

    /// Settings for stores on one local network: an election starts half a second to a second after
    /// the leader's last message.
    #[must_use]
    pub fn local_network(store: StoreId, protocol: Protocol, seed: u64) -> Self {
        Self {
            store,
            protocol,
            election_timeout: ELECTION_TIMEOUT_DEFAULT,
            heartbeat_interval: HEARTBEAT_INTERVAL_DEFAULT,
            seed,
            append_bytes_max: 1 << 20,
            inflight_appends_max: 64,
            uncommitted_bytes_max: 64 << 20,
            log_memory_bytes_max: usize::MAX,
            priority: PRIORITY_HIGHEST,
            lease: None,
            planted_bug: None,
        }
    }
}
