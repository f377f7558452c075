//! Runs the service on real nodes in one process.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod common;
mod late;
mod objects;
mod repair;
mod tree;
