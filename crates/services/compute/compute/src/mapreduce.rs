//! MapReduce jobs of programs over lines of text, run as physical plans of the engine.
//!
//! The interface is that of Hadoop Streaming; `docs/guides/mapreduce.md` describes it. `driver` runs
//! a checked `job` on the leader. Its `plan` has a `map` task for each split, which sorts what the
//! mapper writes, and a `reduce` task for each part, which merges that. The engine schedules and
//! retries the tasks, and moves blocks of lines between them, but never sees a single line.
//!
//! # Invariants
//!
//! - Every input line contributes to the output and the counters through exactly one mapper run.
//! - The output is complete or absent.
//! - Equal jobs write equal bytes if their programs do.
//! - No program outlives the plan that started it, unless it leaves its process group.
//!
//! # Tests
//!
//! Modules are tested beside their code. `tests/mapreduce/` runs jobs on three engines in one
//! process, and `tests/compute/test_mapreduce.py` compares real nodes with Hadoop.

mod activity;
mod archive;
mod argv;
pub(crate) mod codec;
mod counters;
mod directory;
mod done;
mod driver;
mod environment;
mod failure;
mod feed;
mod inputs;
mod job;
mod keys;
pub mod limits;
mod lines;
mod local_output;
mod magic;
mod map;
mod memory;
mod merge;
mod operator;
mod output;
mod part;
mod partition;
mod pipe;
mod plan;
mod process_group;
mod reduce;
pub(crate) mod request;
mod rows;
mod runs;
mod sample;
mod shuffle;
mod sorter;
mod split;
mod stderr;
mod task;
mod workspace;

pub(crate) use driver::run;
pub(crate) use job::Job;
pub use job::needs_version_3;
pub use output::settle;
