//! Runs the scripts in `tests/scripts`, which contain commands for a group and their expected
//! output.
//!
//! A script begins with comments (`#`), then `protocol raft`, `paxos` or `both`. Blocks follow: one
//! command per line, `----`, and the output of the commands, up to an empty line. If the protocols
//! differ, a script for both has two outputs, `---- raft` and `---- paxos`. `commands.rs` lists the
//! commands. After every command the runner checks that the whole group is still safe (`check.rs`).

mod check;
mod commands;
mod disk;
mod expect;
mod faults;
mod network;
mod parse;
pub(crate) mod print;
mod runner;
mod setup;
mod steps;
pub(crate) mod world;

pub(crate) use runner::run;
