//! The work of a group's leader besides replication: expiring leases and handing out timestamps.
//!
//! A [`Keeper`] combines a [`LeaseKeeper`] and a [`TimestampOracle`]. Its host reports events,
//! proposes the commands that [`Keeper::poll`] returns, and passes on the questions of clients.
//!
//! # Invariants
//! At most one command of the keeper is in flight.

mod question;

pub use question::{LeaseQuestion, LeaseTime, RenewAll, Renewals, TimestampQuestion};

use crate::{
    Applied, Command, Fatal, IntentOwner, KeySpaceFault, LeaseEnd, LeaseKeeper, Reader, Reply,
    TimestampOracle,
};
use bytes::Bytes;
use synod_consensus::{Ballot, Instant, StoreId};

/// Expires leases and hands out timestamps while its store leads the group.
#[derive(Clone, Debug)]
pub struct Keeper {
    leases: LeaseKeeper,
    timestamps: TimestampOracle,
    /// Owners of the intents that blocked the last expiry, until the host takes them.
    blocking_intents: Vec<IntentOwner>,
}

impl Keeper {
    /// A keeper of a store that does not lead.
    #[must_use]
    pub fn new(store: StoreId, incarnation: u64) -> Self {
        Self {
            leases: LeaseKeeper::new(store, incarnation),
            timestamps: TimestampOracle::new(),
            blocking_intents: Vec::new(),
        }
    }

    /// Sets the injected fault; for the simulator.
    #[must_use]
    pub fn with_fault(self, fault: Option<KeySpaceFault>) -> Self {
        Self { leases: self.leases.with_fault(fault), ..self }
    }

    /// Reports that this store leads under a ballot, or does not lead.
    pub fn leadership(&mut self, leads: Option<Ballot>) {
        self.leases.leadership(leads);
        self.timestamps.leadership(leads);
        if leads.is_none() {
            self.blocking_intents.clear();
        }
    }

    /// The command to propose now, if any. The host reports its result to [`Keeper::applied`] or
    /// [`Keeper::failed`].
    pub fn poll(&mut self, now: Instant) -> Option<Command> {
        if self.leases.is_busy() || self.timestamps.is_busy() {
            return None;
        }
        // Timestamps first: requests wait for them.
        self.timestamps.poll(now).or_else(|| self.leases.poll(now))
    }

    /// Reports that the command in flight was refused, or that its result is unknown.
    pub fn failed(&mut self, now: Instant) {
        self.leases.failed(now);
        self.timestamps.failed(now);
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
        let of_leases = own && self.leases.is_busy();
        self.timestamps.applied(now, applied, own && self.timestamps.is_busy());
        if let Ok(Reply::LeaseEnd(LeaseEnd { blocked, .. })) = &applied.result
            && of_leases
        {
            self.blocking_intents.clone_from(blocked);
        }
        self.leases.applied(now, applied, of_leases, reader)
    }

    /// Loads more leases, if some are still missing since this store became lessor. The host calls
    /// it between entries, when it has nothing else to do. `reader` is the state right after the
    /// last entry.
    pub fn take_over(
        &mut self,
        now: Instant,
        reader: impl FnOnce() -> Reader,
    ) -> Result<(), Fatal> {
        self.leases.take_over(now, reader)
    }

    /// Reports that a snapshot replaced the state, so that nothing known about the old one holds.
    pub fn state_replaced(&mut self, now: Instant) {
        self.leases.state_replaced(now);
        self.timestamps.state_replaced();
        self.blocking_intents.clear();
    }

    /// Answers an encoded question. `None` if this store cannot answer, or not yet: ask again.
    ///
    /// Call this only when this store's leadership was confirmed at `confirmed_at` or later, and
    /// its state has caught up with that.
    pub fn answer(
        &mut self,
        now: Instant,
        confirmed_at: Instant,
        question: Bytes,
    ) -> Option<Bytes> {
        match TimestampQuestion::decode(question.clone()) {
            Ok(TimestampQuestion) => self.timestamps.draw(now).map(|drawn| drawn.encode()),
            Err(_) => self.leases.answer(now, confirmed_at, question),
        }
    }

    /// Takes the owners of the intents that blocked the last expiry. The host must resolve these
    /// intents: possibly no request ever runs into them, and then their leases would never end.
    pub fn take_blocking_intents(&mut self) -> Vec<IntentOwner> {
        std::mem::take(&mut self.blocking_intents)
    }

    /// When to call [`Keeper::poll`] next.
    #[must_use]
    pub fn next_timeout(&self) -> Instant {
        if self.leases.is_busy() || self.timestamps.is_busy() {
            return Instant::NEVER;
        }
        self.leases.next_timeout().min(self.timestamps.next_timeout())
    }
}

#[cfg(test)]
mod tests;
