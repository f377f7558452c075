//! Simulations of whole clusters, with and without injected faults.
//!
//! Searches have a small fixed budget by default, so that the tests take minutes on a slow machine.
//! With `SYNOD_SEARCH=whole`, `cargo test --release -p synod-sim --test '*'` searches as far as
//! each test says. `tests/run --tier huge` does that, too.

mod cost;
mod determinism;
mod files;
mod injected_transaction_faults;
mod regressions;
#[path = "../common/seed_search.rs"]
mod seed_search;
mod seeds;
mod streams;
mod tables;
mod transaction_costs;
mod transaction_steps;

use synod_testkit::{budget, seeds_from};

/// The allocator of `synod sim`, which is faster than the system's.
#[global_allocator]
static ALLOCATOR: synod_allocator::Allocator = synod_allocator::ALLOCATOR;
