//! Distributed locks without IO: claims, which of them hold, sequencers, and client sessions.
//!
//! The key space (`synod-mvcc`), the client (`synod-client`) and the simulator share this code, so
//! that all follow the same rules. [`LockName`] builds the keys of claims, [`Mode`] parses them,
//! [`standing()`] decides which claims hold, and a [`Sequencer`] names a grant. These are pure
//! functions; [`Session`] is a small state machine that tracks how long a holder may rely on its
//! lease. Nothing here does IO or reads a clock.
//!
//! `docs/guides/locks.md` describes the design and its reasons. The recipe is etcd's; sequencers and
//! sessions follow Chubby (Burrows 2006, sections 2.4 and 2.8).
//!
//! # Invariants
//! - Whether a claim holds depends on the claims alone, and only older claims count. So a claim
//!   that holds keeps holding until it is deleted.
//! - Two claims that hold at the same time are both shared, or both among N permits.
//! - A session is never [`State::Safe`] once the cluster may have ended it.

mod claim;
mod mode;
mod name;
mod percent;
mod sequencer;
pub mod session;
mod standing;
mod types;

pub use claim::Claim;
pub use mode::{Mode, PERMITS_MAX};
pub use name::LockName;
pub use sequencer::{Sequencer, SequencerError};
pub use session::{End, Session, SessionBug, State};
pub use standing::{Behind, Standing, standing};
pub use types::{KEY_BYTES_MAX, LeaseId, Revision};
