//! What the checks need to know of a store, computed once for each of its states.

use super::intern::fingerprint;
use super::store::Store;
use synod_consensus::{Ballot, Entry, EntryKind, LogIndex, Membership, Role, StoreId};

/// One entry of a log in memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Stands {
    pub(crate) ballot: Ballot,
    pub(crate) value: u128,
    pub(crate) is_membership: bool,
}

/// See the module documentation. Logs begin at position 1: nothing is compacted here.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub(crate) store: StoreId,
    /// The ballot that it leads under.
    pub(crate) leads: Option<Ballot>,
    /// The ballot that it campaigns, prepares or leads under.
    pub(crate) asks_under: Option<Ballot>,
    /// The ballot of the leader that it follows, or is.
    pub(crate) ballot: Ballot,
    pub(crate) committed: usize,
    pub(crate) promised_on_disk: Ballot,
    pub(crate) log: Vec<Stands>,
    pub(crate) on_disk: Vec<u128>,
    pub(crate) membership: Membership,
    /// Writes that are not durable yet.
    pub(crate) writes: usize,
    pub(crate) next_timeout_is_due: bool,
}

impl Facts {
    pub(crate) fn of(store: &Store) -> Self {
        let replica = &store.replica;
        let state = replica.soft_state();
        let stands = |at| {
            let entry = replica.entry(LogIndex(at)).expect("nothing is compacted");
            let is_membership = entry.kind == EntryKind::Membership;
            Stands { ballot: entry.ballot, value: value(entry), is_membership }
        };
        Self {
            store: replica.config().store,
            leads: (state.role == Role::Leader).then_some(state.ballot),
            asks_under: matches!(state.role, Role::Candidate | Role::Leader)
                .then_some(state.ballot),
            ballot: state.ballot,
            committed: replica.committed().0 as usize,
            promised_on_disk: store.disk.hard_state.promised,
            log: (1..=replica.last_index().0).map(stands).collect(),
            on_disk: store.disk.entries.iter().map(value).collect(),
            membership: replica.membership().clone(),
            writes: store.queue.len(),
            next_timeout_is_due: replica.next_timeout() <= store.now,
        }
    }
}

/// What is decided when an entry is: its ballot is not part of it, since it changes when another
/// leader proposes the entry again.
fn value(entry: &Entry) -> u128 {
    fingerprint(&(entry.kind, entry.origin, &entry.payload))
}
