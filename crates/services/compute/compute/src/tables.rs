//! Files as tables.
//!
//! A quoted name, a call such as `read_csv(…)` and CREATE EXTERNAL TABLE each become a [`Request`]. The leader resolves its
//! locations with the user's rights, and takes the columns from a sample of the files. A scan then prunes files by their
//! [`partitions`], and reads the rest with DataFusion's readers ([`columnar`]) or our own ([`text`]).
//!
//! # Invariants
//! - Input that contradicts what the sample showed is an error with URL and line, never another value.
//! - Each guess about a file is printed as a notice that names the option that overrides it.
//!
//! # Tests
//! `text/tests.rs` reads saved forms of a table, and random tables in random splits. `tests/compute/test_tables.py` compares real
//! nodes with DuckDB.

mod call;
mod catalog;
mod columnar;
mod delta;
mod format;
mod limits;
mod logs;
mod notices;
mod open;
mod options;
mod partitions;
mod request;
mod table;
mod text;

pub(crate) use call::{call, named};
pub(crate) use catalog::register;
pub(crate) use columnar::adapt_readers;
pub(crate) use table::{InputSize, input_size};
pub(crate) use text::TextScanExec;
