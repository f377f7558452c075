//! The commands for trying, measuring and testing Synod: `synod dev`, `demo`, `bench`, `tune`, `chaos`, `sim`, `placement` and
//! `replay`. Each module has the flags, the help and the `run` of one command.
//!
//! # Invariants
//! - Nodes are child processes of the running program, so it must be the `synod` binary.
//! - This crate is hardly optimized. Whatever is measured runs in the crates of `crates/lab`, behind functions that are neither
//!   generic nor `async`.
//!
//! # Tests
//! `tests/slow/` of the crate `synod` runs the commands as processes.

#![deny(clippy::print_stderr)]

#[macro_use]
extern crate synod_cli;

pub mod bench;
pub mod chaos;
pub mod demo;
pub mod dev;
pub mod placement;
pub mod replay;
mod result_file;
mod scratch;
pub mod sim;
pub mod tune;
mod workload;
