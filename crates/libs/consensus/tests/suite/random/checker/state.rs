//! Checks of the replicas' states: who leads, what is committed, which membership is in force.

use super::{Checker, Decided, Watched};
use crate::random::Checked;
use crate::random::disk::{Chosen, Disk, chosen};
use crate::random::host::Store;
use std::collections::BTreeSet;
use synod_consensus::{
    Ballot, Entry, EntryKind, Instant, LogIndex, Membership, Protocol, QuorumSizes, Replica, Role,
    StoreId,
};

/// What is committed is compared as a whole whenever so many positions more are.
const COMPARED_EVERY: u64 = 8;

/// A write is compared with so many of the positions that were decided last.
const REMEMBERED: usize = 16;

/// Whether a commit quorum agrees, counted independently of the tested code.
pub(super) fn commits(membership: &Membership, agrees: impl Fn(StoreId) -> bool) -> bool {
    is_quorum(membership, |sizes| sizes.commit, agrees)
}

fn is_quorum(
    membership: &Membership,
    size: impl Fn(QuorumSizes) -> u8,
    agrees: impl Fn(StoreId) -> bool,
) -> bool {
    let half = |half: &BTreeSet<StoreId>, sizes: Option<QuorumSizes>| {
        let votes = half.iter().filter(|store| agrees(**store)).count();
        sizes.map_or(2 * votes > half.len(), |sizes| votes >= usize::from(size(sizes)))
    };
    half(&membership.voters, membership.quorums)
        && (membership.outgoing.is_empty()
            || half(&membership.outgoing, membership.outgoing_quorums))
}

impl Checker {
    /// A store starts from what is on its disk.
    pub(crate) fn started(&mut self, store: u64, place: &Store, now: Instant) {
        let promised = place.disk.hard_state.promised;
        self.incarnations[store as usize - 1] = place.incarnation;
        let supported = self.watch(store).supported;
        let heard_leader = Some(now);
        *self.watch(store) = Watched { promised, supported, heard_leader, ..Watched::default() };
    }

    /// Its process ended: nobody waits for its answers.
    pub(crate) fn crashed(&mut self, store: u64) {
        self.reads.retain(|_, read| read.store != store);
        let watch = self.watch(store);
        watch.leads = None;
        watch.proposed.clear();
    }

    /// Something happened to a store, and nothing that it wants has been done yet.
    pub(crate) fn observe(&mut self, store: u64, stores: &[Store], now_micros: u64) -> Checked {
        let place = &stores[store as usize - 1];
        let Some(replica) = &place.replica else { return Ok(()) };
        let before = std::mem::replace(&mut self.watch(store).promised, replica.promised());
        if replica.promised() < before {
            return Err(format!("{store} promised {before}, now {}", replica.promised()));
        }
        self.leads(store, stores, now_micros)?;
        self.committed(store, stores, now_micros)?;
        self.in_force(store, replica)
    }

    /// At most one store leads under a ballot, and only once. It has everything that was decided,
    /// and no other store has a lease.
    fn leads(&mut self, store: u64, stores: &[Store], now_micros: u64) -> Checked {
        let place = &stores[store as usize - 1];
        let replica = place.replica.as_ref().expect("it is observed");
        let state = replica.soft_state();
        let leads = Some(state.ballot).filter(|_| state.role == Role::Leader);
        if self.watch(store).leads == leads {
            return Ok(());
        }
        let watch = self.watch(store);
        watch.leads = leads;
        watch.heard.clear();
        watch.leads_in = None;
        watch.proposed.clear();
        let Some(ballot) = leads else { return Ok(()) };
        let order = self.order(ballot);
        let leader = *self.leaders.entry(order).or_insert((store, place.incarnation));
        if leader != (store, place.incarnation) {
            return Err(format!("{} and {store} lead under {ballot}", leader.0));
        }
        let supporters = self.supporters.remove(&ballot).unwrap_or_default();
        let supports = |it: StoreId| it == StoreId(store) || supporters.contains(&it);
        if !is_quorum(replica.membership(), |sizes| sizes.elect, supports) {
            return Err(format!("{store} leads under {ballot} by {supporters:?} alone"));
        }
        self.has_what_is_decided(store, replica)?;
        self.nobody_has_a_lease_but(store, stores, now_micros)
    }

    /// A new leader has what was committed under earlier ballots.
    fn has_what_is_decided(&self, store: u64, replica: &Replica) -> Checked {
        let under = self.order(replica.soft_state().ballot);
        for (index, decided) in self.decided.range(replica.first_in_memory().0..) {
            let stands = replica.entry(LogIndex(*index)).map(chosen);
            if self.order(decided.under) < under && stands.as_ref() != Some(&decided.chosen) {
                let expected = &decided.chosen;
                return Err(format!("{store} leads with {stands:?} at {index}, not {expected:?}"));
            }
        }
        Ok(())
    }

    fn nobody_has_a_lease_but(&self, store: u64, stores: &[Store], now_micros: u64) -> Checked {
        for (other, place) in (1..).zip(stores) {
            let now = place.clock(now_micros);
            let lease = place.replica.as_ref().is_some_and(|it| it.has_lease(now));
            if other != store && lease {
                return Err(format!("{store} decides while {other} has a lease"));
            }
        }
        Ok(())
    }

    /// What a store knows to be committed is what everybody else knows.
    fn committed(&mut self, store: u64, stores: &[Store], now_micros: u64) -> Checked {
        let replica = stores[store as usize - 1].replica.as_ref().expect("it is observed");
        let upto = replica.committed().0;
        let before = std::mem::replace(&mut self.watch(store).committed, LogIndex(upto)).0;
        if upto < before {
            return Err(format!("{store} had committed {before}, now {upto}"));
        }
        let whole = before / COMPARED_EVERY != upto / COMPARED_EVERY;
        let from = if whole { 1 } else { before + 1 };
        for index in from.max(replica.first_in_memory().0)..=upto {
            let stands = chosen(replica.entry(LogIndex(index)).expect("it is in memory"));
            match self.decided.get(&index) {
                Some(decided) if decided.chosen == stands => {}
                Some(decided) => {
                    let expected = &decided.chosen;
                    return Err(format!("{store} has {stands:?} at {index}, not {expected:?}"));
                }
                None => self.decides(store, index, stands, stores, now_micros)?,
            }
        }
        Ok(())
    }

    /// A store is the first to commit a position: as a leader, by a quorum, and alone.
    fn decides(
        &mut self,
        store: u64,
        index: u64,
        value: Chosen,
        stores: &[Store],
        now_micros: u64,
    ) -> Checked {
        let replica = stores[store as usize - 1].replica.as_ref().expect("it is observed");
        let state = replica.soft_state();
        if state.role != Role::Leader {
            return Err(format!("{store} commits {index}, which no leader has"));
        }
        let least = self.counts_from(state.ballot);
        let holds = |it: StoreId| stores[it.0 as usize - 1].disk.holds(index, &value, least);
        if !commits(replica.membership(), holds) {
            return Err(format!("{store} commits {index}, which is not durable on a quorum"));
        }
        self.nobody_has_a_lease_but(store, stores, now_micros)?;
        if value.0 == EntryKind::Membership {
            let membership = Membership::decode(&value.2).expect("it is checked before");
            self.memberships.insert(index, membership);
        }
        self.decided.insert(index, Decided { chosen: value, under: state.ballot });
        Ok(())
    }

    /// The lowest ballot with which an entry counts for `under`. In Multi-Paxos the same value may
    /// also be in a log that has diverged before it; such an entry does not count.
    fn counts_from(&self, under: Ballot) -> Ballot {
        if self.protocol == Protocol::Paxos { under } else { Ballot::ZERO }
    }

    /// Which decided positions are durable here.
    pub(crate) fn holds(&self, disk: &Disk) -> Vec<u64> {
        let recent = self.decided.iter().rev().take(REMEMBERED);
        // What has no origin of its own may stand there again, by another leader.
        let named = recent.filter(|(_, it)| it.chosen.0 == EntryKind::Command);
        let held =
            named.filter(|(index, it)| disk.holds(**index, &it.chosen, self.counts_from(it.under)));
        held.map(|(index, _)| *index).collect()
    }

    /// A write takes nothing away that is decided.
    pub(crate) fn still_holds(&self, store: u64, disk: &Disk, held: Vec<u64>) -> Checked {
        let lost = held.into_iter().find(|index| {
            let decided = &self.decided[index];
            !disk.holds(*index, &decided.chosen, self.counts_from(decided.under))
        });
        lost.map_or(Ok(()), |index| Err(format!("{store} no longer has {index} on its disk")))
    }

    /// A store refused a snapshot up to `index`.
    pub(crate) fn refused(&self, store: u64, index: LogIndex, stores: &[Store]) -> Checked {
        let replica = stores[store as usize - 1].replica.as_ref();
        if replica.is_none_or(|it| it.is_stopped() || it.committed() >= index) {
            return Ok(());
        }
        Err(format!("{store} refuses a snapshot up to {index}, which it lacks"))
    }

    /// The membership in force is the last one of the log, and one at most is not decided.
    fn in_force(&self, store: u64, replica: &Replica) -> Checked {
        let committed = replica.committed().0;
        let open = (committed + 1..=replica.last_index().0).rev();
        let mut open = open
            .filter_map(|index| replica.entry(LogIndex(index)))
            .filter(|entry| entry.kind == EntryKind::Membership);
        let decode = |entry: &Entry| Membership::decode(&entry.payload).expect("it is checked");
        let newest = open.next().map(decode);
        if let Some(second) = open.next().filter(|it| it.index > self.decided()) {
            let at = second.index;
            return Err(format!("{store} changes on though the change at {at} is not decided"));
        }
        let decided = || self.memberships.range(..=committed).next_back().map(|it| it.1.clone());
        let expected = newest.or_else(decided).expect("the initial one is decided");
        let is = replica.membership();
        if *is == expected {
            return Ok(());
        }
        Err(format!("in force at {store} is {is:?}, not {expected:?}"))
    }
}
