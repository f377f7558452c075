//! Simulated networks of nodes that gossip.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod network;
mod properties;
