//! Checks of a leader's obligations: it gives each read an outcome, limits uncommitted proposals,
//! and steps down without a quorum or a disk.

use super::messages::ELECTION_TIMEOUT;
use super::state::commits;
use super::{Asked, Checker};
use crate::random::Checked;
use crate::random::host::Store;
use synod_consensus::{
    ENTRY_OVERHEAD_BYTES, Instant, LogIndex, ReadId, ReadOutcome, Replica, Role, StoreId,
};

fn replica(stores: &[Store], store: u64) -> Option<&Replica> {
    stores[store as usize - 1].replica.as_ref()
}

impl Checker {
    /// Somebody asks a store, which must tell what is committed anywhere by now.
    pub(crate) fn asks(&mut self, store: u64, id: ReadId, stores: &[Store]) {
        let Some(replica) = replica(stores, store) else { return };
        let state = replica.soft_state();
        if state.role == Role::Leader {
            let incarnation = stores[store as usize - 1].incarnation;
            let (under, least) = (state.ballot, self.decided());
            self.reads.insert(id, Asked { store, incarnation, under, least });
        }
    }

    /// The store did not take the read.
    pub(crate) fn not_asked(&mut self, id: ReadId) {
        self.reads.remove(&id);
    }

    /// A read ended.
    pub(crate) fn read_ended(&mut self, store: u64, outcome: ReadOutcome) -> Checked {
        let (id, sees) = match outcome {
            ReadOutcome::Ready { id, index } => (id, Some(index)),
            ReadOutcome::Failed { id } => (id, None),
        };
        let Some(asked) = self.reads.remove(&id) else {
            return Err(format!("a read at {store} ends that nobody waits for"));
        };
        let least = asked.least;
        match sees {
            Some(index) if index < least => {
                Err(format!("a read at {store} sees {index}, {least} was committed"))
            }
            _ => Ok(()),
        }
    }

    /// A store that does not lead any more owes nobody an answer.
    pub(crate) fn owes_no_read(&self, store: u64, stores: &[Store]) -> Checked {
        let place = &stores[store as usize - 1];
        let Some(replica) = &place.replica else { return Ok(()) };
        let state = replica.soft_state();
        let owed = |it: &&Asked| {
            it.store == store
                && it.incarnation == place.incarnation
                && (state.role != Role::Leader || state.ballot != it.under)
        };
        match self.reads.values().find(owed) {
            Some(_) => Err(format!("{store} steps down and forgets a read")),
            None => Ok(()),
        }
    }

    /// What a leader's proposals weigh that are not committed.
    pub(crate) fn waiting_bytes(&self, store: u64, stores: &[Store]) -> usize {
        let Some(replica) = replica(stores, store) else { return 0 };
        let committed = replica.committed();
        let proposed = &self.watched[store as usize - 1].proposed;
        proposed.iter().filter(|(at, _)| *at > committed).map(|(_, weight)| weight).sum()
    }

    /// A leader took a proposal.
    pub(crate) fn proposed(&mut self, store: u64, at: LogIndex, payload_bytes: usize) {
        self.watch(store).proposed.push((at, payload_bytes + ENTRY_OVERHEAD_BYTES));
    }

    /// A store's timers ran: a leader without a quorum or a disk must have stepped down. It notices
    /// that no quorum answers within two election timeouts, counted from the last change of its
    /// membership; and it leaves a stalled disk within one, counted from when it could first see it:
    /// a store that stood still sees it late.
    pub(crate) fn ticked(&mut self, store: u64, stores: &[Store], now: Instant) -> Checked {
        let Some(replica) = replica(stores, store) else { return Ok(()) };
        let watch = self.watch(store);
        if watch.leads.is_none() {
            return Ok(());
        }
        let membership = replica.membership();
        if watch.leads_in.as_ref().is_none_or(|(_, it)| it != membership) {
            watch.leads_in = Some((now, membership.clone()));
        }
        let settled_at = watch.leads_in.as_ref().map_or(now, |(since, _)| *since);
        watch.heard.retain(|store, _| membership.stores().any(|it| it == *store));
        for other in membership.stores() {
            watch.heard.entry(other).or_insert(now);
        }
        let late = |since: Instant| now.since(since.max(settled_at)) >= 2 * ELECTION_TIMEOUT;
        let answers = |it: StoreId| it == StoreId(store) || !late(watch.heard[&it]);
        if !commits(membership, answers) {
            return Err(format!("{store} leads on though no quorum answers"));
        }
        let oldest = stores[store as usize - 1].disk.queue.front().map(|write| write.since);
        let stalls = oldest.filter(|since| now.since(*since) >= ELECTION_TIMEOUT);
        let seen_before = watch.stall_seen.filter(|(since, _)| Some(*since) == stalls);
        watch.stall_seen = seen_before.or(stalls.map(|since| (since, now)));
        let seen_for = |(_, seen): (Instant, Instant)| now.since(seen.max(settled_at));
        if watch.stall_seen.is_some_and(|it| seen_for(it) >= ELECTION_TIMEOUT) {
            return Err(format!("{store} leads on though its disk does not answer"));
        }
        Ok(())
    }
}
