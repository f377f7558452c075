//! The timestamps that order cross-group transactions.
//!
//! The log of group 0 reserves windows of milliseconds (`apply.rs`), and its leader hands out the
//! timestamps of its window from memory (`oracle.rs`).

mod apply;
mod codec;
mod layout;
mod oracle;
mod read;
mod reference_model;
mod timestamp;

pub(crate) use apply::reserve;
pub(crate) use codec::{read_command, write_command};
pub(crate) use layout::KINDS;
pub use oracle::{TIMESTAMP_WINDOW_MS, TimestampOracle};
pub use timestamp::Timestamp;
