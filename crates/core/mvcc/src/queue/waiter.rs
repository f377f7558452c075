//! Follows one claim until it holds.
//!
//! # Invariants
//! - A grant is reported only after a check of the queue, never because of a deletion alone.
//! - The queue is checked again only after the deletion that the last check named, or after that of
//!   the claim itself.

use super::{Behind, CachedQueue, LockName, Sequencer, SequencerError, Standing};
use crate::{ReadError, Reader, Revision};
use bytes::Bytes;

/// The result of a check.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum ClaimStatus {
    /// The claim holds, and its session is alive.
    Granted(Sequencer),
    /// The claim waits. Pass every deletion after [`Waiter::checked_at`] to
    /// [`Waiter::observe_deletion`].
    Waits,
    /// The claim is gone, or its session is: it will never hold.
    Lost,
}

/// Faults that a correct checker must find. They are run-time switches, so that the tested binary
/// is the one that ships; only the simulator and the tests set one.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum QueueFault {
    /// A woken waiter reports a grant without a check, as etcd's clients did until 2022.
    NoRecheck,
    /// Any deletion in the queue wakes all its waiters.
    WakeOnAnyDeletion,
}

/// Follows one claim. The host checks the claim, reports deletions, and checks again on request.
#[derive(Clone, Debug)]
pub struct Waiter {
    lock: LockName,
    sequencer: Sequencer,
    behind: Option<Behind>,
    checked_at: Revision,
    woken: bool,
    injected_fault: Option<QueueFault>,
}

impl Waiter {
    /// Follows the claim of `lock` with this key and generation.
    ///
    /// # Errors
    /// If the key is not one that [`LockName::claim_key`] makes.
    pub fn new(lock: LockName, key: Bytes, generation: Revision) -> Result<Self, SequencerError> {
        let mode = lock.mode_of(&key).ok_or(SequencerError::BadClaim)?;
        let lease = crate::LeaseId::NONE;
        let sequencer = Sequencer::of(&super::Claim { key, mode, generation, lease })?;
        if sequencer.lock() != lock {
            return Err(SequencerError::BadClaim);
        }
        let checked_at = generation;
        Ok(Self { lock, sequencer, behind: None, checked_at, woken: false, injected_fault: None })
    }

    /// Sets the injected fault.
    #[must_use]
    pub fn with_fault(mut self, fault: Option<QueueFault>) -> Self {
        self.injected_fault = fault;
        self
    }

    /// Checks the claim in a state that is not older than [`Waiter::checked_at`]. After a wait the
    /// state should be linearizable: an older one may show a grant that is already over.
    pub fn check(&mut self, reader: &Reader) -> Result<ClaimStatus, ReadError> {
        let known = CachedQueue::read(reader, self.lock.clone())?;
        self.check_with(&known, reader)
    }

    /// Checks the claim in a queue that is already known: that of this lock, in the state of
    /// `reader`.
    ///
    /// # Panics
    /// If the queue is of another lock or another state.
    pub fn check_with(
        &mut self,
        known: &CachedQueue,
        reader: &Reader,
    ) -> Result<ClaimStatus, ReadError> {
        assert!(*known.lock() == self.lock, "the queue is another lock's");
        assert!(known.revision() == reader.revision(), "the queue is of another state");
        if self.woken && self.injected_fault == Some(QueueFault::NoRecheck) {
            return Ok(ClaimStatus::Granted(self.sequencer.clone()));
        }
        let queue = known.queue();
        self.checked_at = reader.revision();
        self.woken = false;
        self.behind = None;
        let own = queue.claims.iter().find(|claim| claim.key == self.sequencer.claim());
        let lives = match own {
            Some(own) => reader.session_lives(own.lease)?,
            None => false,
        };
        Ok(match queue.standing(&self.sequencer) {
            Standing::Gone => ClaimStatus::Lost,
            _ if !lives => ClaimStatus::Lost,
            Standing::Holds => ClaimStatus::Granted(self.sequencer.clone()),
            Standing::Waits(behind) => {
                self.behind = Some(behind);
                ClaimStatus::Waits
            }
        })
    }

    /// Reports a deletion. Returns whether to check the claim again. Deletions may be reported more
    /// than once, but must be in order.
    pub fn observe_deletion(&mut self, key: &[u8], deleted_at: Revision) -> bool {
        if deleted_at <= self.checked_at || !key.starts_with(self.lock.prefix()) {
            return false;
        }
        self.woken |= self.wakes(key);
        self.woken
    }

    fn wakes(&mut self, key: &[u8]) -> bool {
        if key == self.sequencer.claim() {
            return self.injected_fault != Some(QueueFault::NoRecheck);
        }
        if self.injected_fault == Some(QueueFault::WakeOnAnyDeletion) {
            return true;
        }
        match &mut self.behind {
            Some(Behind::Claim(behind)) => behind == key,
            Some(Behind::Releases(releases)) => {
                *releases = releases.saturating_sub(1);
                *releases == 0
            }
            None => false,
        }
    }

    /// The revision of the last check. Deletions up to it no longer matter.
    #[must_use]
    pub fn checked_at(&self) -> Revision {
        self.checked_at
    }

    /// The sequencer of the claim, should it be granted.
    #[must_use]
    pub fn sequencer(&self) -> &Sequencer {
        &self.sequencer
    }

    /// The lock.
    #[must_use]
    pub fn lock(&self) -> &LockName {
        &self.lock
    }
}
