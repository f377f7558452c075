//! Workload generator: operations and their arrival times, drawn from a seed.
//!
//! A [`Workload`] is parsed from TOML (`docs/guides/bench.md` describes its fields) or taken from
//! [`presets`]. [`Operations`] draws the operations, [`Arrivals`] their times. This crate sends
//! nothing: `synod-bench` carries out operations over sockets, and `synod-sim` in simulated
//! clusters, with the same draws.
//!
//! # Invariants
//! - Equal workloads and seeds give equal operations in the same order.
//! - Every key begins with [`KEY_PREFIX`], so that no other keys are touched.
//!
//! # Tests
//! `tests/` compares distributions with their formulas. Other tests are beside their modules.

mod arrivals;
mod keys;
mod operation;
pub mod presets;
mod random;
mod sizes;
mod workload;
mod zipf;

pub use arrivals::{Arrivals, Spacing};
pub use keys::{Distribution, KEY_PREFIX, KEYS_MAX, key_name};
pub use operation::{Kind, Operation, Operations};
pub use random::Random;
pub use sizes::{SizeRange, Sizes};
pub use workload::{Workload, WorkloadError};
pub use zipf::Zipf;
