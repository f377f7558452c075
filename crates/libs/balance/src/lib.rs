//! Which server gets the next request.
//!
//! A [`Balancer`] has a [`Policy`] and a list of servers. The host asks it for a server before each request, and tells it how the
//! request ended. From that alone, a balancer learns which servers are slow or broken: it needs no health checks.
//!
//! - Servers that fail several times in a row, or take much longer than the others, get no requests for a while.
//! - An error never makes a server look fast or idle.
//! - A server that is new or comes back gets few requests at first, so that its caches fill.
//!
//! Three more types protect servers from too many requests: [`Admission`] refuses those that would be answered too late,
//! [`Budget`] limits repetitions, and [`Patience`] says when it is worth to ask a second server.
//!
//! # Invariants
//! - If there is a server, there is an answer, even if all seem to be broken.
//! - Equal seeds and equal input give equal answers.
//!
//! # Tests
//! Beside each module. `tests/queues.rs` simulates servers with queues, one of which is slow; `tests/shares.rs` checks
//! the share of each server under every policy.

mod admission;
mod balancer;
mod budget;
mod errors;
mod latency;
mod median;
mod patience;
mod policy;
mod server;

pub use admission::Admission;
pub use balancer::Balancer;
pub use budget::Budget;
pub use patience::Patience;
pub use policy::{Policy, UnknownPolicy};
pub use server::{Health, Server};
