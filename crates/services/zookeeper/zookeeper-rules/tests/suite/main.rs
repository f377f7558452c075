//! Conversations and the hub on a key space in memory, step by step.
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

mod order;
mod rig;
mod sessions;
