//! Real nodes on the simulated operating system: a seeded search for faults. `docs/internals/simulated-nodes.md` is its manual.
//!
//! A seed draws a [`Plan`]: a cluster, some workloads, and episodes of faults and procedures. [`run`] starts the nodes as
//! `synod start` does, talks to them over their real protocols, and checks the promises. [`search`] gives each seed a process.
//! With [`scripted`], a test decides the steps instead.
//!
//! # Invariants
//! - A plan and a build determine a run. Printing the log changes nothing.
//! - The checks of the search use only what clients and operators can see.
//! - A broken promise is a panic, as is a failed assertion of a node. Any panic ends the process.
//!
//! # Tests
//! `checks/` has wrong histories that each check must refuse. `tests/` has pinned seeds, the scripted tests of all servers, and the
//! costs of requests.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

#[macro_use]
mod promise;
#[macro_use]
mod clients;

mod chance;
mod checks;

mod cluster;
mod episode;
mod failure;
mod faults;
mod leaks;
mod log;
mod operator;
mod payload;
mod plan;
mod procedures;
mod run;
pub mod scripted;
pub mod search;
mod session;
mod workloads;
mod world;

pub use plan::Plan;
pub use run::{Summary, run};
