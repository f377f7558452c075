//! MapReduce: jobs on engines in one process.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

#[path = "../common/mod.rs"]
mod common;

mod cluster;
mod failures;
mod files;
mod processes;
mod recovery;
mod results;
mod support;
