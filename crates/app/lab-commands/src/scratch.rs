//! Scratch clusters: real processes on free loopback ports, whose data lasts as long as one command.
//!
//! All functions block, and may be called with or without a runtime.
//!
//! # Invariants
//! Only files that this process created are deleted. No process and no data is left after an error, a
//! panic or a signal that asks to end. After SIGKILL, the nodes end and their data stays.

mod cluster;
mod directory;
mod flags;
mod ports;
mod processes;

pub(crate) use cluster::ScratchCluster;
pub(crate) use directory::ScratchDirectory;
pub(crate) use flags::ScratchFlags;
