//! The rule that decides which claims hold, and what the others wait for.
//!
//! # Invariants
//! Only older claims count. So no later claim can end a grant, and a claim waits only for claims
//! that existed before it.

use crate::Revision;
use crate::{Claim, Mode};
use bytes::Bytes;

/// Whether a claim holds, in one state of the key space.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Standing {
    /// The claim holds, and will until it is deleted.
    Holds,
    /// The claim waits.
    Waits(Behind),
    /// The claim does not exist: it was released, its session ended, or its key belongs to a later
    /// claim.
    Gone,
}

/// What to wait for before the queue is worth checking again.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Behind {
    /// The deletion of this claim, the nearest older one that conflicts.
    Claim(Bytes),
    /// This many deletions among the lock's claims, since all permits are taken.
    Releases(usize),
}

/// The standing of the claim with this key and generation among all `claims` of its lock, which may
/// be in any order.
#[must_use]
pub fn standing(claims: &[Claim], key: &[u8], generation: Revision) -> Standing {
    let own = claims.iter().find(|claim| claim.key == key && claim.generation == generation);
    let Some(own) = own else { return Standing::Gone };
    let older = || claims.iter().filter(|claim| claim.place() < own.place());
    let in_the_way = older().filter(|claim| !shares(own.mode, claim.mode));
    if let Some(nearest) = in_the_way.max_by_key(|claim| claim.place()) {
        return Standing::Waits(Behind::Claim(nearest.key.clone()));
    }
    match own.mode {
        Mode::Permits(count) => wait_for_permit(older().count(), count.get() as usize),
        Mode::Exclusive | Mode::Shared => Standing::Holds,
    }
}

/// Whether claims of both modes may hold at the same time.
fn shares(own: Mode, other: Mode) -> bool {
    own == other && own != Mode::Exclusive
}

fn wait_for_permit(older: usize, permits: usize) -> Standing {
    match (older + 1).checked_sub(permits) {
        None | Some(0) => Standing::Holds,
        Some(releases) => Standing::Waits(Behind::Releases(releases)),
    }
}
