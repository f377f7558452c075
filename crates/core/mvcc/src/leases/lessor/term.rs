//! One term of a lessor: what each lease waits for, ordered by deadline.

use super::{EXPIRE_BATCH_MAX, Phase, Renewal};
use crate::{LeaseId, LeaseInfo};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use synod_consensus::Instant;

/// What a lessor knows during its term.
#[derive(Clone, Debug)]
pub(super) struct LessorTerm {
    pub(super) epoch: u64,
    /// The number of the last observed grant.
    pub(super) granted_through: u64,
    pub(super) leases: BTreeMap<LeaseId, Held>,
    /// Leases whose expiry was not proposed yet, by deadline.
    deadlines: BTreeSet<(Instant, LeaseId)>,
    /// Leases that an earlier expiry did not end, and that must be proposed again.
    pub(super) overdue: BTreeSet<LeaseId>,
    /// The leases of the expiry in flight.
    pub(super) proposed: Option<Vec<LeaseId>>,
    /// The expiry in flight has as many leases as one may have.
    pub(super) is_full_batch: bool,
    /// The expiry in flight reached its limit of deleted keys, so that the next may follow soon.
    pub(super) postponed: bool,
    /// The earliest time of the next proposal.
    pub(super) not_before: Instant,
    /// Leases from this one on may not be loaded yet.
    pub(super) missing_from: Option<LeaseId>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Held {
    pub(super) ttl_seconds: i64,
    pub(super) linger_seconds: u32,
    pub(super) phase: Phase,
}

/// The time `seconds` after `from`.
pub(super) fn end_of(from: Instant, seconds: i64) -> Instant {
    from.after(Duration::from_secs(u64::try_from(seconds).unwrap_or(0)))
}

impl LessorTerm {
    pub(super) fn new(now: Instant, epoch: u64) -> Self {
        Self {
            epoch,
            granted_through: 0,
            leases: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            overdue: BTreeSet::new(),
            proposed: None,
            is_full_batch: false,
            postponed: false,
            not_before: now,
            missing_from: None,
        }
    }

    /// Adds a lease with its full time to live, or its full linger time, from now on.
    pub(super) fn hold(&mut self, now: Instant, info: &LeaseInfo) {
        self.forget(info.lease);
        let phase = if info.lingering {
            Phase::Lingers(end_of(now, info.linger_seconds.into()))
        } else {
            Phase::Lives(end_of(now, info.ttl_seconds))
        };
        let LeaseInfo { ttl_seconds, linger_seconds, .. } = *info;
        self.set(info.lease, Held { ttl_seconds, linger_seconds, phase });
    }

    /// Whether this lease is loaded, if it exists.
    pub(super) fn has_loaded(&self, lease: LeaseId) -> bool {
        self.missing_from.is_none_or(|missing| lease < missing)
    }

    /// Lets a lease linger from now on. With `hurries`, an injected fault, its linger time is 0.
    pub(super) fn linger(&mut self, now: Instant, lease: LeaseId, hurries: bool) {
        let Some(held) = self.leases.get(&lease).copied() else { return };
        self.forget(lease);
        let seconds = if hurries { 0 } else { held.linger_seconds };
        let phase = Phase::Lingers(end_of(now, seconds.into()));
        self.set(lease, Held { phase, ..held });
    }

    /// Renews a lease that lasts until `deadline`.
    pub(super) fn renew(
        &mut self,
        lease: LeaseId,
        held: Held,
        deadline: Instant,
        confirmed: Instant,
    ) -> Renewal {
        // Confirmations may arrive out of order; a deadline never moves back.
        let renewed = deadline.max(end_of(confirmed, held.ttl_seconds));
        self.set(lease, Held { phase: Phase::Lives(renewed), ..held });
        Renewal::Renewed { ttl_seconds: held.ttl_seconds }
    }

    pub(super) fn set(&mut self, lease: LeaseId, held: Held) {
        if let Some(old) = self.leases.insert(lease, held).and_then(|held| held.phase.deadline()) {
            self.deadlines.remove(&(old, lease));
        }
        if let Some(deadline) = held.phase.deadline() {
            self.deadlines.insert((deadline, lease));
        }
    }

    pub(super) fn forget(&mut self, lease: LeaseId) {
        if let Some(old) = self.leases.remove(&lease).and_then(|held| held.phase.deadline()) {
            self.deadlines.remove(&(old, lease));
        }
        self.overdue.remove(&lease);
        // A lease that is granted again under the same id must not inherit the expiry.
        if let Some(proposed) = &mut self.proposed {
            proposed.retain(|other| *other != lease);
        }
    }

    /// Takes up to a batch of due leases, ascending: those that ran out, and those that have
    /// lingered long enough. They can no longer be renewed.
    pub(super) fn take_due(&mut self, now: Instant) -> (Vec<LeaseId>, Vec<LeaseId>) {
        let mut due = BTreeSet::new();
        while due.len() < EXPIRE_BATCH_MAX {
            let Some(lease) = self.take_one_due(now) else { break };
            due.insert(lease);
        }
        due.into_iter().partition(|lease| self.leases[lease].phase == Phase::RanOut)
    }

    fn take_one_due(&mut self, now: Instant) -> Option<LeaseId> {
        if let Some(lease) = self.overdue.pop_first() {
            return Some(lease);
        }
        let (deadline, lease) = *self.deadlines.first()?;
        if deadline > now {
            return None;
        }
        self.deadlines.pop_first();
        let held = self.leases.get_mut(&lease).expect("every deadline belongs to a known lease");
        held.phase = held.phase.proposed();
        Some(lease)
    }

    pub(super) fn next_due(&self) -> Instant {
        if self.missing_from.is_some() {
            return Instant::default();
        }
        let deadline = match self.deadlines.first() {
            _ if !self.overdue.is_empty() => Instant::default(),
            Some((deadline, _)) => *deadline,
            None => Instant::NEVER,
        };
        deadline.max(self.not_before)
    }
}
