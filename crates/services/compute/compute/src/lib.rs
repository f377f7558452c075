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
//! # Invariants
//!
//! - Every buffer, pool, queue and wait has a limit in [`limits`].
//! - A stopped engine leaves no thread, task or child process behind.
//! - No other crate uses Ballista, or any part of DataFusion except its re-export of Arrow.
//!
//! # Boundaries
//! - An answer is complete or an error. A job that lost a node is restarted, never recovered; `job.rs` gives the reason.
//! - A job reads one version of each file, and its output appears by one rename or not at all.
//! - The leader checks the user's rights, and tasks act as their node. So sessions have none of DataFusion's own ways to
//!   open a path.
//!
//! # Tests
//!
//! `tests/cluster.rs` runs three engines in one process, `tests/loss.rs` kills nodes and leaders,
//! `tests/storage.rs` uses the files of a real node, and `tests/traps/` demonstrates unexpected behaviour of Ballista 55.
//! `tests/compute/` checks real clusters beside DuckDB and Hadoop.

#![cfg(feature = "engine")]

mod answer_writer;
mod assign;
mod bounded;
mod caller;
mod cancel;
mod cleanup;
pub mod codec;
mod config;
mod connect;
mod corrections;
mod dial;
pub mod engine;
pub mod error;
mod executor;
pub mod gateway;
mod guard;
mod job;
pub mod jobs;
mod last_answers;
mod leader_term;
mod leadership;
pub mod limits;
pub mod mapreduce;
mod mapreduce_request;
mod memory_pool;
mod poll;
mod poll_only;
mod pool;
mod presence;
pub mod reply_stream;
mod resources;
mod results;
mod scope;
mod server;
mod session;
mod sockets;
pub mod sql;
pub mod storage;
mod tables;
mod tasks;
mod wake;
pub mod wire;

pub use config::EngineConfig;
pub use engine::{Engine, NodeServices};

#[test]
fn the_modules_import_each_other_in_no_cycle() {
    synod_testkit::module_cycles::assert_none(env!("CARGO_MANIFEST_DIR"));
}
