//! Runs the [`Lessor`] of a group as its store's leadership comes and goes, without IO.
//!
//! A leader claims the lessor's epoch, becomes lessor once the claim is applied, proposes expiries,
//! and answers questions about lease times. The host reports events, and proposes the commands that
//! [`Keeper::poll`] returns.
//!
//! # Invariants
//! - At most one command of the keeper is in flight.
//! - The keeper answers only while its own epoch is in force, and its leadership is the one that
//!   claimed it.
//! - An answer holds in the state after the last entry that was committed when the question arrived,
//!   whether that entry is applied or not.
//! - A lease does not run out while its renewal waits for an entry to be applied.

use super::unapplied::Unapplied;
use crate::{
    Applied, Command, Fatal, KeySpaceFault, LeaseId, LeaseQuestion, LeaseTime, Lessor, Reader,
    RenewAll, Renewal, Renewals, Reply, TAKE_OVER_MAX,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use synod_consensus::{Ballot, Entry, Instant, LogIndex, Origin, StoreId};

/// The delay before a failed claim is repeated: the group may be electing a leader.
const CLAIM_RETRY: Duration = Duration::from_millis(100);

/// Makes a leading store the lessor, and proposes the expiries of its leases.
#[derive(Clone, Debug)]
pub struct Keeper {
    store: StoreId,
    incarnation: u64,
    lessor: Lessor,
    /// The ballot under which this store leads, if it does.
    leads: Option<Ballot>,
    /// The number of claims in this incarnation.
    claims: u64,
    in_flight: Option<InFlight>,
    claim_not_before: Instant,
    unapplied: Unapplied,
    /// The leases whose renewals wait until an entry is applied, and that entry.
    waiting: BTreeMap<LeaseId, LogIndex>,
    injected_fault: Option<KeySpaceFault>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum InFlight {
    Claim,
    Expiry,
}

impl Keeper {
    /// A keeper of a store that does not lead.
    #[must_use]
    pub fn new(store: StoreId, incarnation: u64) -> Self {
        Self {
            store,
            incarnation,
            lessor: Lessor::new(),
            leads: None,
            claims: 0,
            in_flight: None,
            claim_not_before: Instant::default(),
            unapplied: Unapplied::default(),
            waiting: BTreeMap::new(),
            injected_fault: None,
        }
    }

    /// Sets the injected fault; for the simulator.
    #[must_use]
    pub fn with_fault(self, fault: Option<KeySpaceFault>) -> Self {
        Self { lessor: Lessor::with_fault(fault), injected_fault: fault, ..self }
    }

    /// Reports that this store leads under a ballot, or does not lead.
    pub fn leadership(&mut self, leads: Option<Ballot>) {
        if self.leads != leads {
            self.leads = leads;
            self.lessor.resign();
            self.in_flight = None;
            self.claim_not_before = Instant::default();
        }
    }

    fn claimant(&self) -> Origin {
        Origin { store: self.store, incarnation: self.incarnation, sequence: self.claims }
    }

    /// The command to propose now, if any. The host reports its result to [`Keeper::applied`]
    /// or [`Keeper::failed`].
    pub fn poll(&mut self, now: Instant) -> Option<Command> {
        if self.leads.is_none() || self.in_flight.is_some() {
            return None;
        }
        if self.lessor.epoch().is_none() {
            if now < self.claim_not_before {
                return None;
            }
            self.claims += 1;
            self.in_flight = Some(InFlight::Claim);
            return Some(Command::LessorEpoch { claimant: self.claimant() });
        }
        self.extend_waiting(now);
        let expiry = self.lessor.poll(now)?;
        self.in_flight = Some(InFlight::Expiry);
        Some(expiry)
    }

    /// Reports that the command in flight was refused, or that its result is unknown.
    pub fn failed(&mut self, now: Instant) {
        match self.in_flight.take() {
            Some(InFlight::Expiry) => self.lessor.expiry_done(now),
            Some(InFlight::Claim) => self.claim_not_before = now.after(CLAIM_RETRY),
            None => {}
        }
    }

    /// Reports an applied entry. `own` tells whether it was the command in flight; `reader` is the
    /// state right after the entry.
    pub fn applied(
        &mut self,
        now: Instant,
        applied: &Applied,
        own: bool,
        reader: impl FnOnce() -> Reader,
    ) -> Result<(), Fatal> {
        self.lessor.observe(now, applied);
        if own && self.in_flight == Some(InFlight::Expiry) {
            self.in_flight = None;
            self.lessor.expiry_done(now);
        }
        if let Ok(Reply::LessorEpoch { epoch }) = &applied.result {
            self.epoch_began(now, *epoch, &reader())?;
        }
        Ok(())
    }

    /// Reports that the state contains all entries up to `index`, after their results or a snapshot were reported.
    pub fn applied_through(&mut self, now: Instant, index: LogIndex) {
        self.unapplied.applied_through(index);
        self.extend_waiting(now);
        self.waiting.retain(|_, awaited| *awaited > index);
    }

    /// Gives their full time to the leases whose renewals wait. That promises nothing, and a lease may always last longer.
    fn extend_waiting(&mut self, now: Instant) {
        for lease in self.waiting.keys() {
            self.lessor.renew(now, *lease);
        }
    }

    /// Reports committed entries, in order, that may not be applied yet.
    pub fn preview(&mut self, entries: &[Entry]) {
        if self.injected_fault != Some(KeySpaceFault::IgnoreUnapplied) {
            entries.iter().for_each(|entry| self.unapplied.preview(entry));
        }
    }

    fn epoch_began(&mut self, now: Instant, epoch: u64, reader: &Reader) -> Result<(), Fatal> {
        if self.in_flight == Some(InFlight::Claim) && reader.lessor_claimant() == self.claimant() {
            self.in_flight = None;
            self.lessor.begin_term(now, epoch, reader.grants());
            self.take_over(now, || reader.clone())?;
        }
        Ok(())
    }

    /// Loads more leases, if some are still missing since this store became lessor. `reader` is the
    /// state right after the last applied entry.
    pub fn take_over(
        &mut self,
        now: Instant,
        reader: impl FnOnce() -> Reader,
    ) -> Result<(), Fatal> {
        if let Some(first) = self.lessor.missing_from() {
            self.lessor.take_over(now, &reader().leases_from(first, TAKE_OVER_MAX)?);
        }
        Ok(())
    }

    /// Reports that a snapshot replaced the state, so that nothing known about the old one holds.
    pub fn state_replaced(&mut self, now: Instant) {
        self.lessor.resign();
        self.failed(now);
    }

    /// Answers an encoded question. `None` if this store is not the lessor in force, or cannot tell
    /// yet.
    ///
    /// Call this only when this store's leadership was confirmed at `confirmed_at` or later, with the
    /// commit index `index`. Each entry up to that must be applied, or reported to [`Keeper::preview`].
    pub fn answer(
        &mut self,
        now: Instant,
        confirmed_at: Instant,
        index: LogIndex,
        question: Bytes,
    ) -> Option<Bytes> {
        if let Ok(RenewAll(leases)) = RenewAll::decode(question.clone()) {
            return self.renew_all(confirmed_at, index, &leases);
        }
        let known = match LeaseQuestion::decode(question).ok()? {
            LeaseQuestion::Renew(lease) => match self.renew(confirmed_at, index, lease)? {
                Renewal::Renewed { ttl_seconds } => {
                    Some(LeaseTime { left_seconds: ttl_seconds, granted_seconds: ttl_seconds })
                }
                Renewal::NotFound => None,
                // Whether the lease ends is decided when the expiry is applied: ask again then.
                Renewal::ExpiryProposed | Renewal::NotLessor => return None,
            },
            LeaseQuestion::TimeToLive(lease) if !self.can_tell(lease, index) => return None,
            LeaseQuestion::TimeToLive(lease) => {
                self.lessor.remaining(now, lease).map(|remaining| LeaseTime {
                    left_seconds: remaining.ttl_seconds,
                    granted_seconds: remaining.granted_seconds,
                })
            }
        };
        Some(LeaseTime::encode(known))
    }

    /// Whether the lessor knows a lease as it is after the entry at `index`.
    fn can_tell(&self, lease: LeaseId, index: LogIndex) -> bool {
        self.lessor.has_loaded(lease) && !self.unapplied.may_change(lease, index)
    }

    /// Renews a lease; `None` if the lessor cannot tell yet.
    fn renew(&mut self, confirmed_at: Instant, index: LogIndex, lease: LeaseId) -> Option<Renewal> {
        if self.can_tell(lease, index) {
            return Some(self.lessor.renew(confirmed_at, lease));
        }
        if !self.unapplied.is_applied(index) {
            let awaited = self.waiting.entry(lease).or_insert(index);
            *awaited = index.max(*awaited);
        }
        None
    }

    fn renew_all(
        &mut self,
        confirmed_at: Instant,
        index: LogIndex,
        leases: &[LeaseId],
    ) -> Option<Bytes> {
        let mut renewals = Renewals::default();
        for lease in leases {
            match self.renew(confirmed_at, index, *lease) {
                Some(Renewal::Renewed { .. }) => renewals.renewed.insert(*lease),
                Some(Renewal::NotFound) => renewals.gone.insert(*lease),
                Some(Renewal::NotLessor) => return None,
                Some(Renewal::ExpiryProposed) | None => false,
            };
        }
        Some(renewals.encode())
    }

    /// When to call [`Keeper::poll`] next.
    #[must_use]
    pub fn next_timeout(&self) -> Instant {
        match (self.leads, self.in_flight, self.lessor.epoch()) {
            (None, _, _) | (_, Some(_), _) => Instant::NEVER,
            (Some(_), None, None) => self.claim_not_before,
            (Some(_), None, Some(_)) => self.lessor.next_timeout(),
        }
    }
}

#[cfg(test)]
mod tests;
