//! Reads a lock's queue in one state.

use super::{Claim, LockName, Mode, Sequencer, Standing, standing};
use crate::{KeyValue, LeaseId, Range, ReadError, Reader, Revision, SortBy};
use bytes::Bytes;

/// A lock's claims in one state, the oldest first.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClaimQueue {
    /// All claims, ordered by [`Claim::place`].
    pub claims: Vec<Claim>,
}

/// Whether a sequencer is valid in one state.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum SequencerStanding {
    /// Its claim holds, and its session is alive.
    Valid,
    /// Its claim exists but waits: it was never granted.
    Waiting,
    /// Its claim exists, but its session has ended. No other claim is granted before the lock-delay
    /// is over.
    Lingering,
    /// Its claim is gone, and another one holds.
    Superseded,
    /// Its claim is gone, and no other one holds.
    Ended,
}

impl ClaimQueue {
    /// The queue of all claims of a lock, given in any order.
    pub fn of(claims: impl IntoIterator<Item = Claim>) -> Self {
        let mut claims: Vec<Claim> = claims.into_iter().collect();
        claims.sort_by(|one, other| one.place().cmp(&other.place()));
        Self { claims }
    }

    /// The standing of the claim with this sequencer.
    #[must_use]
    pub fn standing(&self, sequencer: &Sequencer) -> Standing {
        standing(&self.claims, sequencer.claim(), sequencer.generation())
    }

    /// The claims that hold: the first, and those directly after it that may hold with it.
    pub fn holders(&self) -> impl Iterator<Item = &Claim> {
        let first = self.claims.first().map(|claim| claim.mode);
        let at_once = match first {
            None | Some(Mode::Exclusive) => 1,
            Some(Mode::Shared) => usize::MAX,
            Some(Mode::Permits(count)) => count.get() as usize,
        };
        self.claims.iter().take_while(move |claim| Some(claim.mode) == first).take(at_once)
    }

    /// Whether a claim with this key and mode holds, or would if it were made now.
    #[must_use]
    pub fn admits(&self, key: &[u8], mode: Mode) -> bool {
        if let Some(own) = self.claims.iter().find(|claim| claim.key == key) {
            return standing(&self.claims, key, own.generation) == Standing::Holds;
        }
        let lease = LeaseId::NONE;
        let generation = Revision(i64::MAX);
        let claim = Claim { key: Bytes::copy_from_slice(key), mode, generation, lease };
        let claims = [self.claims.as_slice(), &[claim]].concat();
        standing(&claims, key, generation) == Standing::Holds
    }
}

/// Turns a stored key into a claim; `None` if the key is not of this lock.
fn claim_of(lock: &LockName, kv: &KeyValue) -> Option<Claim> {
    lock.claim_of(&kv.key, kv.create_revision, kv.lease)
}

impl Reader {
    /// The queue of a lock. Refused if a cross-group transaction may be changing it.
    pub fn queue(&self, lock: &LockName) -> Result<ClaimQueue, ReadError> {
        let mut range = Range::of(lock.range().into());
        range.keys_only = true;
        range.sort_by = SortBy::Create;
        let keys = self.range(&range)?.keys;
        Ok(ClaimQueue { claims: keys.iter().filter_map(|kv| claim_of(lock, kv)).collect() })
    }

    /// Whether a session may still hold locks: not once its lease is gone or lingers. A claim
    /// without a lease needs no session.
    pub fn session_lives(&self, lease: LeaseId) -> Result<bool, ReadError> {
        Ok(lease == LeaseId::NONE || self.lease(lease)?.is_some_and(|lease| !lease.lingering))
    }

    /// Checks a sequencer. To decide whether a request may proceed, the state must be linearizable.
    pub fn check_sequencer(&self, sequencer: &Sequencer) -> Result<SequencerStanding, ReadError> {
        let queue = self.queue(&sequencer.lock())?;
        match queue.standing(sequencer) {
            Standing::Gone if queue.claims.is_empty() => Ok(SequencerStanding::Ended),
            Standing::Gone => Ok(SequencerStanding::Superseded),
            Standing::Waits(_) => Ok(SequencerStanding::Waiting),
            Standing::Holds => {
                let own = queue.claims.iter().find(|claim| claim.key == sequencer.claim());
                let lease = own.map_or(LeaseId::NONE, |claim| claim.lease);
                Ok(match self.session_lives(lease)? {
                    true => SequencerStanding::Valid,
                    false => SequencerStanding::Lingering,
                })
            }
        }
    }
}
