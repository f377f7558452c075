//! The lessor: tracks until when each lease lasts, and proposes expiries.
//!
//! That a lease exists is replicated; when it was last renewed is not, so that renewals cost no log
//! entry. A store becomes lessor by committing an epoch of its own ([`Command::LessorEpoch`]). Its
//! expiries carry that epoch, and are refused once another one has begun. The clocks of stores and
//! clients must run at about the same rate; their readings may differ.
//!
//! # Invariants
//! - No lease is proposed for expiry before its full time to live has passed since the last renewal
//!   that any lessor granted. A new lessor gives every lease its full time from when its epoch is
//!   applied, which is later than anything that its predecessor can have confirmed.
//! - A lease is never renewed once its expiry was proposed, whatever became of the proposal.
//! - A lingering lease is never renewed. Its end is not proposed before its full linger time has
//!   passed since it began to linger, or since this store became lessor.

mod term;

use crate::{Applied, Command, KeySpaceFault, LeaseEnd, LeaseId, LeaseInfo, Reply};
use std::time::Duration;
use synod_consensus::Instant;
use term::LessorTerm;

/// The largest number of leases in one expiry. Other entries wait while it is applied: some
/// milliseconds if each lease has a key.
pub const EXPIRE_BATCH_MAX: usize = 100;

/// The pause after an expiry of that many leases, in milliseconds. Without it, other requests would
/// hardly be served until thousands of leases have ended. 5,000 leases can end in a second.
const FULL_BATCH_PAUSE_MS: u64 = 20;

/// The number of leases that a new lessor takes over at a time. This takes a few milliseconds, for
/// which the next entry waits.
pub const TAKE_OVER_MAX: usize = 4_096;

/// The delay before a failed expiry is proposed again, in milliseconds, so that a group that cannot
/// commit is not flooded.
const RETRY_DELAY_MS: u64 = 500;

/// Tracks the deadlines of leases while its store is the lessor; empty otherwise.
#[derive(Clone, Debug, Default)]
pub struct Lessor {
    term: Option<LessorTerm>,
    injected_fault: Option<KeySpaceFault>,
}

/// What a lease waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// Its renewal, or running out at this time.
    Lives(Instant),
    /// Its end, or the start of its lingering: the expiry was proposed.
    RanOut,
    /// The end of its lingering, at this time.
    Lingers(Instant),
    /// Its end, which was proposed after it had lingered.
    Lingered,
}

impl Phase {
    fn deadline(self) -> Option<Instant> {
        match self {
            Self::Lives(deadline) | Self::Lingers(deadline) => Some(deadline),
            Self::RanOut | Self::Lingered => None,
        }
    }

    /// The phase after the expiry is proposed.
    fn proposed(self) -> Self {
        match self {
            Self::Lives(_) | Self::RanOut => Self::RanOut,
            Self::Lingers(_) | Self::Lingered => Self::Lingered,
        }
    }
}

/// The result of a renewal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Renewal {
    /// The lease was renewed.
    Renewed {
        /// How long the lease now lasts, in seconds.
        ttl_seconds: i64,
    },
    /// The lease does not exist, or only lingers.
    NotFound,
    /// The lease ran out, and its expiry was proposed. Once that is applied, the lease no longer
    /// exists for clients.
    ExpiryProposed,
    /// This store is not the lessor.
    NotLessor,
}

/// How long a lease still lasts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Remaining {
    /// Whole seconds left; 0 once the lease ran out.
    pub ttl_seconds: i64,
    /// The time to live that each renewal grants, in seconds.
    pub granted_seconds: i64,
}

impl Lessor {
    /// An inactive lessor: its store is not the lessor of the group.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// An inactive lessor with an injected fault; for the simulator.
    #[must_use]
    pub fn with_fault(fault: Option<KeySpaceFault>) -> Self {
        Self { injected_fault: fault, ..Self::default() }
    }

    /// Makes this store the lessor: its own epoch was applied. `leases` and `granted_through` are
    /// the state ([`crate::Reader::leases`], [`crate::Reader::grants`]) right after that entry.
    pub fn become_lessor(
        &mut self,
        now: Instant,
        epoch: u64,
        granted_through: u64,
        leases: &[LeaseInfo],
    ) {
        let mut term = LessorTerm::new(now, epoch);
        for info in leases {
            term.hold(now, info);
        }
        term.granted_through = granted_through;
        self.term = Some(term);
    }

    /// Makes this store the lessor before its leases are loaded. [`Lessor::take_over`] adds them,
    /// while entries are applied and observed in between. Until all are loaded, no expiry is
    /// proposed.
    pub fn begin_term(&mut self, now: Instant, epoch: u64, granted_through: u64) {
        self.become_lessor(now, epoch, granted_through, &[]);
        if let Some(term) = &mut self.term {
            term.missing_from = Some(LeaseId(i64::MIN));
        }
    }

    /// The first lease that may not be loaded yet; `None` once all are, or if this store is not the
    /// lessor.
    #[must_use]
    pub fn missing_from(&self) -> Option<LeaseId> {
        self.term.as_ref()?.missing_from
    }

    /// Adds the leases that [`crate::Reader::leases_from`] returns from [`Lessor::missing_from`]
    /// on, in the state after the last observed entry. Fewer than [`TAKE_OVER_MAX`] mean that there
    /// are no more. Each lease has its full time from now on.
    pub fn take_over(&mut self, now: Instant, leases: &[LeaseInfo]) {
        let Some(term) = &mut self.term else { return };
        leases.iter().for_each(|info| term.hold(now, info));
        let last = leases.last().filter(|_| leases.len() >= TAKE_OVER_MAX);
        term.missing_from = last.and_then(|info| info.lease.0.checked_add(1)).map(LeaseId);
    }

    /// Whether the lessor can tell if this lease exists.
    #[must_use]
    pub fn has_loaded(&self, lease: LeaseId) -> bool {
        self.term.as_ref().is_some_and(|term| term.has_loaded(lease))
    }

    /// Ends the term: leadership was lost, or is no longer certain.
    pub fn resign(&mut self) {
        self.term = None;
    }

    /// The epoch of this store's term, if it is the lessor.
    #[must_use]
    pub fn epoch(&self) -> Option<u64> {
        self.term.as_ref().map(|term| term.epoch)
    }

    /// Reports the result of every entry, in order, from the one after the epoch's own.
    pub fn observe(&mut self, now: Instant, applied: &Applied) {
        let hurries = self.injected_fault == Some(KeySpaceFault::HurryLingering);
        let Some(term) = &mut self.term else { return };
        match &applied.result {
            Ok(Reply::LeaseGrant { lease, ttl_seconds, linger_seconds, grant }) => {
                term.granted_through = *grant;
                let (lease, ttl_seconds, linger_seconds) = (*lease, *ttl_seconds, *linger_seconds);
                let info = LeaseInfo {
                    lease,
                    ttl_seconds,
                    linger_seconds,
                    grant: *grant,
                    lingering: false,
                };
                term.hold(now, &info);
            }
            Ok(Reply::SessionsAttached(attached)) => {
                for info in attached.iter().filter_map(|(lease, attached)| attached.lease(*lease)) {
                    term.granted_through = term.granted_through.max(info.grant);
                    term.hold(now, &info);
                }
            }
            Ok(Reply::LeaseEnd(LeaseEnd { ended, lingering, postponed, .. })) => {
                ended.iter().for_each(|lease| term.forget(*lease));
                lingering.iter().for_each(|lease| term.linger(now, *lease, hurries));
                term.postponed |= postponed;
            }
            Ok(Reply::LessorEpoch { epoch }) if *epoch != term.epoch => self.resign(),
            _ => {}
        }
    }

    /// Renews a lease. `confirmed` is an instant at which this store was certainly the leader, not
    /// before the client asked: for example, the start of a confirmed read.
    pub fn renew(&mut self, confirmed: Instant, lease: LeaseId) -> Renewal {
        let Some(term) = &mut self.term else { return Renewal::NotLessor };
        let Some(held) = term.leases.get(&lease).copied() else { return Renewal::NotFound };
        let renews_lingering = self.injected_fault == Some(KeySpaceFault::RenewLingering);
        match held.phase {
            Phase::Lingers(deadline) if renews_lingering => {
                term.renew(lease, held, deadline, confirmed)
            }
            Phase::Lingers(_) | Phase::Lingered => Renewal::NotFound,
            Phase::RanOut => Renewal::ExpiryProposed,
            Phase::Lives(deadline) => term.renew(lease, held, deadline, confirmed),
        }
    }

    /// How long a lease still lasts; `None` if it does not exist or lingers, or if this store is
    /// not the lessor.
    #[must_use]
    pub fn remaining(&self, now: Instant, lease: LeaseId) -> Option<Remaining> {
        let held = self.term.as_ref()?.leases.get(&lease)?;
        let left = match held.phase {
            Phase::Lives(deadline) => deadline.since(now),
            Phase::RanOut => Duration::ZERO,
            Phase::Lingers(_) | Phase::Lingered => return None,
        };
        let ttl_seconds = i64::try_from(left.as_secs()).unwrap_or(i64::MAX);
        Some(Remaining { ttl_seconds, granted_seconds: held.ttl_seconds })
    }

    /// The next expiry to propose, if one is due. Returns no other one until
    /// [`Lessor::expiry_done`] is called.
    pub fn poll(&mut self, now: Instant) -> Option<Command> {
        let term = self.term.as_mut()?;
        if term.proposed.is_some() || now < term.not_before || term.missing_from.is_some() {
            return None;
        }
        let (leases, lingered) = term.take_due(now);
        if leases.is_empty() && lingered.is_empty() {
            return None;
        }
        let proposed = [&leases[..], &lingered[..]].concat();
        term.is_full_batch = proposed.len() >= EXPIRE_BATCH_MAX;
        term.proposed = Some(proposed);
        term.postponed = false;
        let (epoch, granted_through) = (term.epoch, term.granted_through);
        Some(Command::LeaseExpire { epoch, granted_through, leases, lingered })
    }

    /// Reports that the last expiry from [`Lessor::poll`] is finished: applied (and seen by
    /// [`Lessor::observe`]), refused, or unknown forever.
    ///
    /// Leases that still exist are proposed again after a pause, which does no harm if they end in
    /// the meantime. The pause is short if only the limits of one expiry kept them from ending.
    pub fn expiry_done(&mut self, now: Instant) {
        let Some(term) = &mut self.term else { return };
        let Some(leases) = term.proposed.take() else { return };
        term.overdue.extend(leases.into_iter().filter(|lease| term.leases.contains_key(lease)));
        let has_failed = !term.overdue.is_empty() && !term.postponed;
        if has_failed || term.is_full_batch {
            let pause_ms = if has_failed { RETRY_DELAY_MS } else { FULL_BATCH_PAUSE_MS };
            term.not_before = now.after(Duration::from_millis(pause_ms));
        }
    }

    /// When to call [`Lessor::poll`] next; [`Instant::NEVER`] while nothing can become due by time
    /// alone.
    #[must_use]
    pub fn next_timeout(&self) -> Instant {
        match &self.term {
            Some(term) if term.proposed.is_none() => term.next_due(),
            _ => Instant::NEVER,
        }
    }
}

#[cfg(test)]
mod tests;
