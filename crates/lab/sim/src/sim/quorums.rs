//! Checks of quorums after every step, in the memberships in force and both halves of joint ones: a
//! quorum elected the leader; committed entries are durable on a quorum; while a store may read by
//! lease, no other commits; a leader whose disk stalls steps down.

use super::{Checked, Sim, index_of};
use crate::core::Core;
use crate::membership_tracker::{Purpose, is_quorum, memberships_from};
use crate::network::StoreIndex;
use crate::violation::{Property, Violation};
use synod_consensus::{
    Ballot, Entry, EntryKind, GroupId, LogIndex, Membership, Protocol, Role, StoreId,
};
use synod_group::Consensus;

/// Number of election timeouts after which a leader whose disk has stalled must have stepped down:
/// it waits for one, and lets a successor take half of one. They count from when the store began to
/// lead, if that is later, because votes may reach a candidate whose disk has stalled since it
/// requested them.
const STALLED_ELECTION_TIMEOUTS: u32 = 2;

impl Sim {
    fn replica(&self, place: StoreIndex, group: GroupId) -> Option<&Core> {
        let process = self.stores[place].process.as_ref()?;
        Some(process.members.get(&group)?.group().replica())
    }

    /// Checks that a store that leads since this step has the promises of a quorum. Lost stores
    /// count as having promised.
    pub(super) fn check_election(&self, place: StoreIndex, group: GroupId) -> Checked {
        if self.is_disbanding(group) {
            return Ok(());
        }
        let Some(replica) = self.replica(place, group) else { return Ok(()) };
        let ballot = replica.soft_state().ballot;
        let memberships = memberships_from(replica, own_first(replica));
        let Some(membership) = memberships.first() else { return Ok(()) };
        let supports = |store: StoreId| {
            self.stores[index_of(store)].is_lost
                || reaches(self.scenario.protocol, self.promised(store, group), ballot)
        };
        if is_quorum(membership, Purpose::Elect, supports) {
            return Ok(());
        }
        let stores = membership.stores().map(|it| (it, self.promised(it, group)));
        let promised: Vec<_> = stores.collect();
        let detail = format!(
            "store {} leads under {ballot} without a quorum of {membership:?}: {promised:?}",
            place + 1
        );
        Err(Violation { property: Property::ElectionSafety, at: self.now, detail })
    }

    fn promised(&self, store: StoreId, group: GroupId) -> Ballot {
        let down = || self.reference_logs[&group].promised_when_down(store);
        self.replica(index_of(store), group).map_or_else(down, |it| it.promised_on_disk())
    }

    /// Checks that newly committed entries are on the disks of a quorum. Stores that are down count
    /// as having them.
    pub(super) fn check_commits(&mut self, place: StoreIndex, group: GroupId) -> Checked {
        let Some(replica) = self.replica(place, group) else { return Ok(()) };
        let (ballot, committed) = (replica.soft_state().ballot, replica.committed());
        let checked = self.reference_logs[&group].checked;
        let after = replica.membership().clone();
        let before = self.counted_in.insert((place, group), (ballot, after.clone()));
        if committed <= checked {
            return Ok(());
        }
        let Some(replica) = self.replica(place, group) else { return Ok(()) };
        let from = checked.next().max(replica.first_in_memory());
        let memberships = match before {
            // Most steps do not change the membership.
            Some((known, before)) if known == ballot && before == after => vec![after],
            Some((known, before)) if known == ballot => {
                let mut all = memberships_from(replica, from);
                all.push(before);
                all
            }
            _ => memberships_from(replica, from),
        };
        let entries = (from.0..=committed.0).filter_map(|it| replica.entry(LogIndex(it)).cloned());
        let entries: Vec<Entry> = entries.collect();
        let held = entries.iter().try_for_each(|it| self.check_on_quorum(group, it, &memberships));
        let alone = self.check_leases(group, ballot);
        let reference_log =
            self.reference_logs.get_mut(&group).expect("every group has a reference log");
        entries.iter().for_each(|entry| reference_log.membership_tracker.committed(entry));
        reference_log.checked = committed;
        held.and(alone)
    }

    fn check_on_quorum(&self, group: GroupId, entry: &Entry, in_force: &[Membership]) -> Checked {
        let reference_log = &self.reference_logs[&group];
        let holds = |store: StoreId| {
            let process = self.stores[index_of(store)].process.as_ref();
            process.is_none_or(|it| {
                let member = it.members.get(&group);
                member.is_some_and(|it| reference_log.holds_durably(it.group(), entry))
            })
        };
        let is_durable = |it: &Membership| is_quorum(it, Purpose::Commit, holds);
        if self.is_disbanding(group) || in_force.iter().any(is_durable) {
            return Ok(());
        }
        let held = |place: StoreIndex| {
            let replica = self.replica(place, group)?;
            let stands = replica.entry(entry.index).map(|it| (it.ballot, it.origin));
            Some((stands, replica.durable()))
        };
        let held: Vec<_> = (0..self.stores.len()).map(held).collect();
        let detail = format!(
            "{} of {:?} is committed without a quorum of any of {in_force:?}: {held:?}",
            entry.index, entry.origin
        );
        Err(Violation { property: Property::CommittedOnQuorum, at: self.now, detail })
    }

    /// Checks that no other store commits while one may read by lease.
    fn check_leases(&self, group: GroupId, committing: Ballot) -> Checked {
        if self.scenario.lease_drift_ppm.is_none() {
            return Ok(());
        }
        for store in &self.stores {
            let Some(replica) = self.replica(index_of(store.id), group) else { continue };
            let ballot = replica.soft_state().ballot;
            if ballot != committing && replica.has_lease(store.now(self.now)) {
                let detail = format!(
                    "{:?} may read by lease under {ballot}, but {committing} commits",
                    store.id
                );
                return Err(Violation { property: Property::LeaderLease, at: self.now, detail });
            }
        }
        Ok(())
    }

    /// Checks that a leader whose disk has stalled steps down.
    pub(super) fn check_stalled(&self, place: StoreIndex, group: GroupId) -> Checked {
        let Some(process) = &self.stores[place].process else { return Ok(()) };
        let Some(replica) = self.replica(place, group) else { return Ok(()) };
        let Some(syncing) = &process.syncing else { return Ok(()) };
        let store = &self.stores[place];
        let led_since = self.reference_logs[&group].led_since(replica.soft_state().ballot);
        // A process that was paused may first examine its disk.
        let awake_since = store.paused_until.min(self.now).max(led_since.unwrap_or_default());
        let watches_since = syncing.since.max(store.now(awake_since));
        let waited = store.now(self.now).since(watches_since);
        let time_limit = self.scenario.election_timeout * STALLED_ELECTION_TIMEOUTS;
        let leads = replica.soft_state().role == Role::Leader;
        if !leads || !syncing.upto.contains_key(&group) || waited < time_limit {
            return Ok(());
        }
        let detail =
            format!("store {} leads though its disk has stalled for {waited:?}", place + 1);
        Err(Violation { property: Property::StalledLeader, at: self.now, detail })
    }
}

/// Returns the position of a leader's own first entry: the last empty one. If it has left memory,
/// it is applied, and its exact position does not matter.
fn own_first(replica: &Core) -> LogIndex {
    let in_memory = replica.first_in_memory();
    let held = (in_memory.0..=replica.last_index().0).rev().map(LogIndex);
    let is_own = |it: &LogIndex| replica.entry(*it).is_some_and(|it| it.kind == EntryKind::Noop);
    let applied = (in_memory > replica.first_index()).then(|| in_memory.previous());
    let elsewhere = applied.unwrap_or(replica.last_index().next());
    held.into_iter().find(is_own).unwrap_or(elsewhere)
}

/// Returns whether a promise supports a ballot. In Raft, a vote within a term is given to one store
/// only; a higher term is no contradiction, since the store may have reached it later.
fn reaches(protocol: Protocol, promised: Ballot, ballot: Ballot) -> bool {
    match protocol {
        Protocol::Raft => promised == ballot || promised.round > ballot.round,
        Protocol::Paxos => promised >= ballot,
    }
}
