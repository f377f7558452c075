//! The simulations that `suite/` has no time for. `SYNOD_SEARCH=whole` raises their budgets, too.

mod busy_groups;
mod canary;
mod crash_everywhere;
mod fencing;
mod groups;
mod injected_faults;
mod injected_lock_faults;
mod injected_membership_faults;
mod locks;
mod log_reads;
mod orders;
mod recovery;
#[path = "../common/seed_search.rs"]
mod seed_search;
mod seeds;
mod transactions;
mod tree;
mod users;
mod workloads;

use synod_testkit::{budget, seeds_from};

/// The allocator of `synod sim`, which is faster than the system's.
#[global_allocator]
static ALLOCATOR: synod_allocator::Allocator = synod_allocator::ALLOCATOR;
