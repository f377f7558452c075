//! SQL and MapReduce on clusters of real processes: on every node, by the command line, and while
//! nodes are killed.
//!
//! Every result is compared with one that the test computes directly. No test relies on sleeping:
//! jobs have enough work to take long, and kills wait until a job reports some progress.

#![allow(unreachable_pub, reason = "nothing is reachable from without a test")]
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

#[path = "../suite/common/mod.rs"]
mod common;

mod data;
mod jobs;
mod leader_loss;
mod mapreduce;
mod node_loss;
mod requests;
mod sql;
