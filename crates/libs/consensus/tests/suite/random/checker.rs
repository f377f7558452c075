//! Checks after every step that no guarantee is broken.
//!
//! The checks trust no replica: they remember what was decided first and what was sent, and read
//! the disks.

mod leader;
mod messages;
mod state;

use super::disk::Chosen;
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::{Ballot, Instant, LogIndex, Membership, Protocol, ReadId, StoreId};

/// The entry that was decided at a position, and the leader's ballot under which it was first
/// committed.
struct Decided {
    chosen: Chosen,
    under: Ballot,
}

/// A read that has no outcome yet.
struct Asked {
    store: u64,
    incarnation: u64,
    under: Ballot,
    /// What was committed anywhere when it was asked.
    least: LogIndex,
}

/// What is remembered of one store.
#[derive(Default)]
struct Watched {
    /// As last seen in this incarnation.
    promised: Ballot,
    committed: LogIndex,
    /// The ballot that it leads under, and since when each store was not heard, by its clock.
    leads: Option<Ballot>,
    heard: BTreeMap<StoreId, Instant>,
    /// Which membership it leads in, and since when.
    leads_in: Option<(Instant, Membership)>,
    /// Since when its oldest write has not been durable, and when its timers first ran after that had
    /// lasted an election timeout.
    stall_seen: Option<(Instant, Instant)>,
    /// When it last heard its leader.
    heard_leader: Option<Instant>,
    /// The highest ballot that it supported, in all incarnations.
    supported: Ballot,
    /// Where its proposals of this leadership stand, and what they weigh.
    proposed: Vec<(LogIndex, usize)>,
    /// While it handles a pre-vote request: what it had promised before, and whether it must
    /// refuse.
    promised_before_pre_vote: Option<Ballot>,
    is_protecting: bool,
}

/// See the module documentation.
pub(crate) struct Checker {
    protocol: Protocol,
    decided: BTreeMap<u64, Decided>,
    /// The memberships that are decided, by their positions.
    memberships: BTreeMap<u64, Membership>,
    /// Who led under a ballot, in which incarnation.
    leaders: BTreeMap<Ballot, (u64, u64)>,
    /// Who campaigned under a ballot, in which incarnation.
    campaigns: BTreeMap<Ballot, (u64, u64)>,
    /// Who supported a campaign.
    supporters: BTreeMap<Ballot, BTreeSet<StoreId>>,
    /// Raft: whom each store's vote in a term went to.
    votes: BTreeMap<(u64, u64), StoreId>,
    reads: BTreeMap<ReadId, Asked>,
    watched: Vec<Watched>,
    /// The current incarnation of each store.
    incarnations: Vec<u64>,
}

impl Checker {
    /// Only the initial membership is decided.
    pub(crate) fn new(protocol: Protocol, initial_membership: Membership, stores: usize) -> Self {
        Self {
            protocol,
            decided: BTreeMap::new(),
            memberships: BTreeMap::from([(0, initial_membership)]),
            leaders: BTreeMap::new(),
            campaigns: BTreeMap::new(),
            supporters: BTreeMap::new(),
            votes: BTreeMap::new(),
            reads: BTreeMap::new(),
            watched: (0..stores).map(|_| Watched::default()).collect(),
            incarnations: vec![0; stores],
        }
    }

    /// The last position that anyone committed.
    pub(crate) fn decided(&self) -> LogIndex {
        LogIndex(self.decided.keys().next_back().copied().unwrap_or(0))
    }

    fn watch(&mut self, store: u64) -> &mut Watched {
        &mut self.watched[store as usize - 1]
    }

    /// What orders leaderships: in Raft terms alone.
    fn order(&self, ballot: Ballot) -> Ballot {
        match self.protocol {
            Protocol::Raft => Ballot::new(ballot.round, StoreId::NONE),
            Protocol::Paxos => ballot,
        }
    }
}
