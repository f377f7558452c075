//! A claim: one entry in a lock's queue.

use crate::Mode;
use crate::{LeaseId, Revision};
use bytes::Bytes;

/// A claim, as stored in the key space.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Claim {
    /// The claim's key.
    pub key: Bytes,
    /// Which other claims may hold at the same time.
    pub mode: Mode,
    /// The revision that created the claim. No later claim of any lock has the same one.
    pub generation: Revision,
    /// The lease of the claim's session: when it ends, the claim is deleted. [`LeaseId::NONE`] if
    /// only a delete removes the claim.
    pub lease: LeaseId,
}

impl Claim {
    /// The claim's sort key: older claims sort first. Claims that one transaction created are
    /// ordered by their keys, so that no two are equal.
    #[must_use]
    pub fn place(&self) -> (Revision, &[u8]) {
        (self.generation, &self.key)
    }
}
