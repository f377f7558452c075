//! The client commands through which bulk data flows: `synod files`, `produce` and `consume`.
//!
//! Unlike `synod-client-commands`, which lists them, this crate is fully optimized. `produce` and `consume` use Kafka's protocol.
//!
//! # Invariants
//! This crate depends on no server crate, and not on `synod-mvcc`.
//!
//! # Tests
//! `slow/files_commands.rs` and `suite/streams.rs` in `tests/` of the crate `synod` run the commands against nodes.

#![deny(clippy::print_stderr)]

#[macro_use]
extern crate synod_cli;

pub mod brokers;
pub mod consume;
pub mod files;
mod message_json;
pub mod produce;
