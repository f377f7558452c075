//! What change feeds write, without I/O.
//!
//! A feed has one [`Follower`] for each group of its source and each data group of its topic.
//! It reads the history of the [`Source`], and turns the changes for its
//! partitions into one entry of that group: the batches, and the new [`Position`] on condition of the old one.
//!
//! # Invariants
//! - Any node may follow a feed at any time, from any state of the source. Only an entry that continues the stored position has an effect.
//! - A position passes a change only in the entry that appends its message.
//! - A follower whose next change is not in the source's history reports that, and writes nothing.
//!
//! # Tests
//! `tests.rs` runs followers on key spaces without replication, and `synod-sim` under faults.

mod follower;
mod items;
mod messages;
mod position;
mod source;
mod stream;
#[cfg(test)]
mod tests;

pub use follower::{Follower, Interruption, Lane, STEP_BYTES, Step, TopicKeys};
pub use position::Position;
pub use source::Source;
pub use stream::{read_stream, split_source, stream_label, stream_source};
