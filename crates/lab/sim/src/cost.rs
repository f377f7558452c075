//! Exact cost of operations in a healthy cluster of three stores: messages, bytes, syncs and round
//! trips.
//!
//! The production code runs in a simulation without faults, in which a message takes one unit of
//! time and disks take almost none. A request is sent to an idle group, and everything that follows
//! is counted until the group is idle again. `tests/suite/cost.rs` fails if the result differs from
//! the table in `docs/internals/costs.md`.
//!
//! # Invariants
//! - Only the effects of the request are counted, so a figure changes only if the code changes.

mod copies;
mod measure;
mod operation;
mod table;

pub(crate) use copies::CopyCounter;
pub use measure::{Cost, Idle, idle_cost, operation_cost};
pub use operation::{Operation, Receiver};
pub use table::tables;
