//! The commit across services: keys of several key spaces, znodes, files, messages and items change together, or not at all. This crate
//! serves it as Synod's own Transactions service, with reads of one moment.
//!
//! 1. `plan.rs` checks the request. Each [`Participant`] takes its own conditions and operations into a [`ServicePlan`], and the rest is
//!    split by key space.
//! 2. `commit.rs` asks each plan for its *shares*: what the commit writes in each group, and what must still hold there.
//! 3. [`synod_access::Access::commit`] checks the rights, and commits all shares by two phases.
//! 4. If another client has changed what a plan has read, the commit returns to step 2.
//!
//! # Invariants
//! - A commit that ends with an error has written nothing, unless the error says that the outcome is unknown.
//! - An id is deleted only after its period, by the confirmed cluster time.
//! - This crate knows no service but as a participant.
//!
//! # Tests
//! `routes/transactions.rs` of `synod-etcd-server` has the rights, and the toy service of the binary is a participant.
//! `tests/slow/commit_ids.rs` of `synod-sim-nodes` has the expiry of ids. `tests/transactions/` commits while nodes are killed.

mod calls;
mod commit;
pub mod errors;
mod expiry;
mod limits;
mod participant;
mod plan;
mod read;

pub use calls::add_calls;
pub use expiry::{IdLifetime, expire_ids};
pub use participant::{
    Abort, Committing, ConditionNumbers, Participant, Participants, ServicePlan,
};
pub use read::Read;
