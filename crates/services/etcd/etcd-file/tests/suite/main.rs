//! Reads what the crate, and an etcd, would write.
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

mod member;
mod round_trip;
