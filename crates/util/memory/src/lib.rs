//! A node's memory budget.
//!
//! The [`Budget`] sizes the queues and caches of a node, and one [`Pool`] for the requests and one for the responses of each
//! protocol. `docs/guides/memory.md` has the sizes, and what clients see when a pool is used up.
//!
//! # Invariants
//! - Pools share nothing. So the clients of one protocol cannot stall those of another, and none can stall consensus.
//! - Nothing waits for a pool while it holds a reservation of the same pool that only it can release.
//! - Up to [`FREE_BYTES_MAX`] never wait, so neither do lease renewals and heartbeats.
//!
//! # Tests
//! Those of pools are beside their code. `tests/cluster/test_memory.py` measures real nodes.

mod budget;
mod machine;
mod pool;

pub use budget::{BUDGET_BYTES_MIN, Budget, Memory};
pub use machine::{memory_limit_bytes, resident_bytes};
pub use pool::{FREE_BYTES_MAX, Pool, Reservation, SMALL_BYTES_MAX, WAIT_TIMEOUT};
