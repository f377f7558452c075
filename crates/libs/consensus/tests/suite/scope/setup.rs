//! The configuration of a scope: members, settings of stores, and how often each event may happen.

use std::time::Duration;
use synod_consensus::{
    Change, Config, ConsensusFault, LeaseOptions, Membership, Protocol, QuorumSizes, StoreId,
};

/// No scope has more stores: a state names each store and its inbox.
pub(crate) const STORES_MAX: usize = 4;

/// How clocks run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Clocks {
    /// Independent clocks: any store's timer may expire at any moment, and a store that receives a
    /// pre-vote request has not heard from a leader for long. Time is then not part of a state.
    Apart,
    /// All show the same time, which passes in steps of one election timeout. Needed for leases.
    Common,
}

/// How often what is not forced by the protocol may happen.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Budget {
    /// A store's timer runs out: a leader steps down, another store campaigns.
    pub(crate) timeouts: u8,
    /// A store loses what is not durable, and starts again.
    pub(crate) crashes: u8,
    pub(crate) proposals: u8,
    pub(crate) reads: u8,
    pub(crate) changes: u8,
    pub(crate) transfers: u8,
    /// A leader sends heartbeats, or promotes a learner.
    pub(crate) heartbeats: u8,
    /// With clocks in common: an election timeout passes for all.
    pub(crate) waits: u8,
}

/// As often as one likes: where it leads to no new states without end.
pub(crate) const UNLIMITED: u8 = u8::MAX;

/// See the module documentation.
#[derive(Clone, Debug)]
pub(crate) struct Setup {
    pub(crate) protocol: Protocol,
    pub(crate) stores: usize,
    pub(crate) initial_membership: Membership,
    pub(crate) bug: Option<ConsensusFault>,
    /// Stores whose writes become durable when the search says so; others' do at once.
    pub(crate) slow: Vec<u64>,
    pub(crate) clocks: Clocks,
    pub(crate) budget: Budget,
    /// The changes that a leader may propose, one after the other.
    pub(crate) changes: Vec<Change>,
    /// Who may be handed the leadership.
    pub(crate) targets: Vec<u64>,
    /// Whose timers may run out.
    pub(crate) impatient: Vec<u64>,
    pub(crate) lease: bool,
}

impl Setup {
    /// A group of `stores` voters with quick disks, to which nothing happens yet.
    pub(crate) fn new(protocol: Protocol, stores: usize) -> Self {
        assert!(stores <= STORES_MAX, "a state has no room for more");
        let all: Vec<u64> = (1..=stores as u64).collect();
        Self {
            protocol,
            stores,
            initial_membership: Membership::of_voters(all.iter().copied().map(StoreId)),
            bug: None,
            slow: Vec::new(),
            clocks: Clocks::Apart,
            budget: Budget::default(),
            changes: Vec::new(),
            targets: Vec::new(),
            impatient: all,
            lease: false,
        }
    }

    /// Other sizes of quorums from the beginning.
    pub(crate) fn with_quorums(mut self, elect: u8, commit: u8) -> Self {
        self.initial_membership.quorums = Some(QuorumSizes { elect, commit });
        self
    }

    /// The settings of a store. With an election timeout of one microsecond, timeouts always have
    /// that length. So time is a small whole number, no generator is part of a state, and a
    /// heartbeat is due whenever a leader checks. Messages have one entry, so that logs are sent in
    /// chunks, and one append is unanswered at a time.
    pub(crate) fn config(&self, store: u64) -> Config {
        Config {
            election_timeout: Duration::from_micros(1),
            heartbeat_interval: Duration::from_nanos(300),
            append_bytes_max: 1,
            inflight_appends_max: 1,
            lease: self.lease.then_some(LeaseOptions { drift_ppm: 0 }),
            planted_bug: self.bug,
            ..Config::local_network(StoreId(store), self.protocol, store)
        }
    }
}
