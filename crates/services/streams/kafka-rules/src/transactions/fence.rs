//! Keeps a late request from acting on a later transaction.
//!
//! A request names its producer and epoch, but not its transaction. So this must not happen:
//! 1. A producer sends `EndTxn` to the coordinator, whose machine is paused.
//! 2. The producer times out, ends the transaction at the next coordinator, and begins another one.
//! 3. The first machine wakes, finds the request in its socket, and ends the new transaction.

use crate::groups::Coordinator;
use crate::groups::keys::CLAIM;
use crate::service_keys::written_at;
use synod_mvcc::{Compare, ReadError, Reader, Revision};

/// The conditions under which a node serves one request. Both are revisions of the service group.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Fence {
    /// The node's claim as the coordinator.
    pub claim: Revision,
    /// A revision that the node had applied before the request reached it.
    pub arrived_after: Revision,
}

impl Fence {
    /// Whether the request may act on a record that was last changed at `changed`.
    pub(super) fn holds(self, state: &Reader, changed: Revision) -> Result<bool, ReadError> {
        if Coordinator::newest_claim(state)? != self.claim {
            return Ok(false);
        }
        // A node that has woken may have become the coordinator again before it serves the request.
        let may_predate_claim = self.arrived_after < self.claim;
        Ok(!may_predate_claim || changed <= self.arrived_after)
    }

    /// Fails a command once another coordinator has begun.
    pub(super) fn compare(self) -> Compare {
        written_at(CLAIM, self.claim)
    }
}
