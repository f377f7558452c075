//! Queues of claims, on which locks and elections are built, read from the key space.
//!
//! [`synod_lock`] defines claims, and which of them hold. A [`ClaimQueue`] is a lock's claims in
//! one state, a [`CachedQueue`] follows newer states, and a [`Waiter`] follows one claim until it
//! holds. Nothing here writes: ordinary commands put and delete claims. `docs/guides/locks.md` describes
//! the design and its reasons.
//!
//! # Invariants
//! A grant is reported only from a state in which its claim exists.

mod cached;
mod claims;
mod waiter;

pub use cached::CachedQueue;
pub use claims::{ClaimQueue, SequencerStanding};
pub use synod_lock::{
    Behind, Claim, LockName, Mode, PERMITS_MAX, Sequencer, SequencerError, Standing, standing,
};
pub use waiter::{ClaimStatus, QueueFault, Waiter};
