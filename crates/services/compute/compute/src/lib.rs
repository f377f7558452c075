//! SQL and MapReduce on DataFusion and Ballista, inside the nodes of a cluster.
//!
//! An [`Engine`] runs beside each node. It always executes tasks, and it runs the scheduler while
//! the node leads group 0. Engines reach each other through [`synod_access::Peers`], over the
//! connections between nodes, so computing opens no port of its own. [`wire`] defines the messages
//! of clients and nodes.
//!
//! Jobs read and write files through [`storage`], which checks the rights of their user. An attempt of a job lives in the
//! scheduler that runs it, and is lost with it; the records of `jobs` in group 0 let the next leader run it again.
//!
//! # Layers
//!
//! A module uses only those above it, and those before it in its row.
//!
//! | modules | job |
//! |---|---|
//! | [`wire`], [`limits`], [`error`], `config`, `caller` | messages and settings |
//! | [`time`], [`text`], [`json`], [`spreadsheet`] | values |
//! | `network`, [`storage`], `topics` | other engines, files and messages |
//! | `session` | how DataFusion plans and runs |
//! | `scheduler`, `scope` | Ballista's scheduler on the leader, and what one attempt of a request has of it |
//! | `tables`, `executor` | reading files as tables, and running tasks on each node |
//! | [`sql`], [`mapreduce`], [`codec`] | the two kinds of requests, and their operators |
//! | [`jobs`] | records, attempts and cancellation |
//! | [`gateway`], `server`, [`engine`] | requests of clients and nodes; start and stop |
//!
//! # Invariants
//!
//! - Every buffer, pool, queue and wait has a limit in [`limits`].
//! - A stopped engine leaves no thread, task or child process behind.
//! - No other crate uses Ballista, or any part of DataFusion except its re-exports of Arrow and of the tokenizer.
//!
//! # Boundaries
//! - An answer is complete or an error. After the loss of a node, MapReduce repeats only the lost tasks
//!   (`mapreduce/ledger.rs`). A query does that in the cases of `scheduler/recovery.rs`, and restarts in all others.
//! - A job reads one version of each file, and its output appears by one rename or not at all.
//! - The leader checks the user's rights, and tasks act as their node. So sessions have none of DataFusion's own ways to
//!   open a path.
//!
//! # Tests
//!
//! `tests/cluster.rs` runs three engines in one process, `tests/loss.rs` kills nodes and leaders,
//! `tests/storage.rs` uses the files of a real node, and `tests/traps/` demonstrates unexpected behaviour of Ballista 55.
//! The system tests in `tests/compute/` check real clusters beside DuckDB and Hadoop.

// The futures of requests and jobs nest more deeply than the compiler's default allows.
#![recursion_limit = "256"]
#![cfg(feature = "engine")]

mod caller;
pub mod codec;
mod config;
pub mod engine;
pub mod error;
mod executor;
pub mod gateway;
pub mod jobs;
pub mod json;
pub mod limits;
pub mod mapreduce;
mod nested;
mod network;
pub mod numeric;
mod scheduler;
mod scope;
mod server;
mod session;
pub mod spreadsheet;
pub mod sql;
pub mod storage;
mod tables;
pub mod text;
pub mod time;
mod topics;
pub mod wire;

pub use config::EngineConfig;
pub use engine::{Engine, NodeServices};

#[test]
fn the_modules_import_each_other_in_no_cycle() {
    synod_testkit::module_cycles::assert_none();
}
