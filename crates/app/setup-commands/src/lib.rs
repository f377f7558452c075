//! `synod init` and `synod join`: set a machine up as a node with TLS and authentication. [`restore`] does the same for a
//! data directory that was restored from a backup.
//!
//! # Invariants
//! - Flags, directories and ports are checked before the first file is written.
//! - A directory with data, and an existing configuration, are never changed.
//! - An interrupted `init` or `join` can be repeated.
//! - A token's secret goes only to a server whose certificate the token's CA has signed, or a CA of `--certs`.
//!
//! # Tests
//! `tests/cluster/test_setup.py` and `tests/docs/test_production.py` of the system tests run the commands.
//! `tests/restored_machine.rs` covers the CAs after a restore.

#![deny(clippy::print_stderr)]

#[macro_use]
extern crate synod_cli;

mod address;
mod directories;
pub mod init;
mod install;
pub mod join;
mod launch;
mod machine;
mod own_certificates;
mod progress;
pub mod restore;
mod summary;

pub use machine::{Machine, MachineFlags};
pub use own_certificates::OwnCertificates;
pub use summary::{Summary, TOKEN_LIFETIME};

use std::fmt::Display;
use synod_cli::problem::Problem;

/// A failure after the first file was written.
fn incomplete(error: impl Display) -> Problem {
    Problem::Incomplete(error.to_string())
}
