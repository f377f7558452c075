//! The reference log: everything that a group has committed, across all stores.
//!
//! Every store passes each entry here that it hands out to be applied. The first store to commit a
//! position determines its entry; every other one must agree. All checks compare the histories of
//! clients with this log.

use crate::membership_tracker::MembershipTracker;
use crate::time::Micros;
use crate::violation::{Property, Violation};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::{
    Ballot, Entry, EntryKind, LogIndex, Membership, Origin, Protocol, Role, StoreId,
};
use synod_group::{Consensus, Group};

/// A committed entry, without the ballot, which may differ between stores.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Chosen {
    /// Origin of the proposal.
    pub origin: Origin,
    /// Type of the payload.
    pub kind: EntryKind,
    /// The payload.
    pub payload: Bytes,
    /// When the first store handed it out.
    pub at: Micros,
    /// The entry was chosen under this ballot or an earlier one.
    pub under: Ballot,
}

/// Number of positions before the last committed one for which durable copies are remembered: more
/// than are ever handed out at once.
const HELD_BEHIND: u64 = 1_000;

/// The reference log of one group.
#[derive(Clone, Debug, Default)]
pub struct ReferenceLog {
    chosen: Vec<Chosen>,
    origins: BTreeSet<Origin>,
    leaders: BTreeMap<Ballot, (StoreId, Micros)>,
    /// Uncommitted entries that stores were seen to hold durably. Multi-Paxos writes positions
    /// again under newer ballots; until that is durable, the previous entry still is.
    held: BTreeMap<(StoreId, LogIndex), Origin>,
    /// The promise of each store, which survives restarts.
    promised: BTreeMap<StoreId, Ballot>,
    /// The highest promise of each store that its log has synced.
    promised_durably: BTreeMap<StoreId, Ballot>,
    /// The memberships of the group.
    pub membership_tracker: MembershipTracker,
    /// Position up to which every commit was checked to have its quorum.
    pub checked: LogIndex,
}

impl ReferenceLog {
    /// Creates the log of a group that was just bootstrapped.
    #[must_use]
    pub fn bootstrapped(membership: Membership) -> Self {
        Self { membership_tracker: MembershipTracker::bootstrapped(membership), ..Self::default() }
    }

    /// Returns all committed entries. Element `i` has the log index `i + 1`.
    #[must_use]
    pub fn chosen(&self) -> &[Chosen] {
        &self.chosen
    }

    /// Returns the last committed position.
    #[must_use]
    pub fn last(&self) -> LogIndex {
        LogIndex(self.chosen.len() as u64)
    }

    /// Records that a store that follows or leads under the ballot `under` hands out an entry to be
    /// applied. Returns whether it is the first to do so.
    pub fn hand_out(
        &mut self,
        store: StoreId,
        entry: &Entry,
        under: Ballot,
        now: Micros,
    ) -> Result<bool, Violation> {
        let place = (entry.index.0 - 1) as usize;
        if let Some(known) = self.chosen.get(place) {
            let same = (known.origin, known.kind, &known.payload)
                == (entry.origin, entry.kind, &entry.payload);
            return if same { Ok(false) } else { Err(differs(store, known, entry, now)) };
        }
        if place != self.chosen.len() {
            let detail = format!("{store:?} hands out {} after {}", entry.index, self.last());
            return Err(Violation { property: Property::StateMachineSafety, at: now, detail });
        }
        if entry.origin != Origin::default() && !self.origins.insert(entry.origin) {
            let detail =
                format!("{:?} is committed a second time at {}", entry.origin, entry.index);
            return Err(Violation { property: Property::ProposalFate, at: now, detail });
        }
        // A batch is handed out before it is checked, so slightly older entries are kept.
        self.held.retain(|(_, index), _| index.plus(HELD_BEHIND) >= entry.index);
        self.chosen.push(Chosen {
            origin: entry.origin,
            kind: entry.kind,
            payload: entry.payload.clone(),
            at: now,
            under,
        });
        Ok(true)
    }

    /// Returns whether a proposal was committed.
    #[must_use]
    pub fn holds(&self, origin: Origin) -> bool {
        self.origins.contains(&origin)
    }

    /// Checks what must hold of a group after every step.
    pub fn observe(&mut self, group: &Group<impl Consensus>, now: Micros) -> Result<(), Violation> {
        let replica = group.replica();
        let store = replica.config().store;
        let soft_state = replica.soft_state();
        if soft_state.role == Role::Leader && !self.leaders.contains_key(&soft_state.ballot) {
            self.new_leader(group, now)?;
        }
        let leader = self.leaders.get(&soft_state.ballot).map(|(leader, _)| *leader);
        if soft_state.role == Role::Leader && leader != Some(store) {
            let detail = format!(
                "{store:?} leads under {}, which belongs to another store",
                soft_state.ballot
            );
            return Err(Violation { property: Property::ElectionSafety, at: now, detail });
        }
        let promised = self.promised.entry(store).or_default();
        if replica.promised() < *promised {
            let detail =
                format!("{store:?} had promised {promised}, and now {}", replica.promised());
            return Err(Violation { property: Property::Monotonic, at: now, detail });
        }
        *promised = replica.promised();
        Ok(())
    }

    /// Records that a store's log has synced an entry.
    pub fn note_held(&mut self, store: StoreId, index: LogIndex, origin: Origin) {
        if index > self.last() {
            self.held.insert((store, index), origin);
        }
    }

    /// Records that a store's log has synced a promise. The store may go down before it learns of
    /// that.
    pub fn note_promised(&mut self, store: StoreId, ballot: Ballot) {
        let promised = self.promised_durably.entry(store).or_default();
        *promised = ballot.max(*promised);
    }

    /// Returns when a leader was first seen under this ballot.
    #[must_use]
    pub fn led_since(&self, ballot: Ballot) -> Option<Micros> {
        self.leaders.get(&ballot).map(|(_, since)| *since)
    }

    /// Returns the durable promise of a store that is down.
    #[must_use]
    pub fn promised_when_down(&self, store: StoreId) -> Ballot {
        self.promised.get(&store).copied().unwrap_or_default()
    }

    /// Returns whether a running store durably holds an entry that is being committed.
    pub fn holds_durably(&self, group: &Group<impl Consensus>, entry: &Entry) -> bool {
        let replica = group.replica();
        // An entry that has left memory is applied, and therefore durable.
        if entry.index < replica.first_in_memory() {
            return true;
        }
        let same = replica.entry(entry.index).is_some_and(|it| it.origin == entry.origin);
        let rewritten = replica.config().protocol == Protocol::Paxos
            && self.held.get(&(replica.config().store, entry.index)) == Some(&entry.origin);
        same && (replica.durable() >= entry.index || rewritten)
    }

    /// Records that a store goes down with the promise `durable` on its disk. No other store knows
    /// of any higher promise.
    pub fn went_down(&mut self, store: StoreId, durable: Ballot) {
        let synced = self.promised_durably.get(&store).copied().unwrap_or_default();
        self.promised.insert(store, durable.max(synced));
    }

    fn new_leader(&mut self, group: &Group<impl Consensus>, now: Micros) -> Result<(), Violation> {
        let replica = group.replica();
        let store = replica.config().store;
        let ballot = replica.soft_state().ballot;
        let rival = self.leaders.iter().find(|(known, _)| known.round == ballot.round);
        let raft = replica.config().protocol == Protocol::Raft;
        if let (true, Some((known, _))) = (raft, rival) {
            let detail = format!("{store:?} leads under {ballot} beside {known}");
            return Err(Violation { property: Property::ElectionSafety, at: now, detail });
        }
        self.leaders.insert(ballot, (store, now));
        self.check_completeness(group, now)
    }

    fn check_completeness(
        &self,
        group: &Group<impl Consensus>,
        now: Micros,
    ) -> Result<(), Violation> {
        let replica = group.replica();
        let store = replica.config().store;
        let ballot = replica.soft_state().ballot;
        let missing = |index: LogIndex| {
            let known = &self.chosen[(index.0 - 1) as usize];
            // A leader that comes too late need not know what a later ballot chose.
            let due = known.under < ballot;
            due && replica.entry(index).is_none_or(|entry| {
                (entry.origin, entry.kind, &entry.payload)
                    != (known.origin, known.kind, &known.payload)
            })
        };
        let first = replica.first_in_memory().0;
        if let Some(index) = (first..=self.last().0).map(LogIndex).find(|index| missing(*index)) {
            let detail =
                format!("{store:?} leads under {ballot} without the committed entry {index}");
            return Err(Violation { property: Property::LeaderCompleteness, at: now, detail });
        }
        Ok(())
    }
}

fn differs(store: StoreId, known: &Chosen, entry: &Entry, now: Micros) -> Violation {
    let detail = format!(
        "{store:?} hands out {:?} {:?} at {}, where {:?} {:?} was committed",
        entry.kind, entry.origin, entry.index, known.kind, known.origin
    );
    Violation { property: Property::StateMachineSafety, at: now, detail }
}

#[cfg(test)]
mod tests;
