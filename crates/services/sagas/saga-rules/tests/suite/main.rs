//! Tests of the rules of transactions.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod common;
mod rules;
mod schedule;
mod simulation;
