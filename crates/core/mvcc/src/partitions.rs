//! The partitions of topics: batches at consecutive offsets, and the sequences of their producers.
//!
//! They take no revisions and have no history. `docs/internals/streams.md` has the design.
//!
//! # Invariants
//! - Every offset from the end of a partition's clean section to its end is in exactly one stored batch. Below, there may be gaps,
//!   but the last offset always has a batch.
//! - A batch with an offset never changes. Compaction writes others, which belong to the generation.
//! - Appended batches lie outside of generations, because every replica has the same ones. The engine may hold more than a state
//!   knows: garbage below a start, and beyond an end what a snapshot has brought. No read returns those.

mod apply;
mod codec;
mod command;
mod garbage;
mod holdings;
mod layout;
mod read;
mod recent;
mod reference_model;
mod saved;

pub(crate) use apply::PartitionChanges;
pub(crate) use codec::{read_command, write_command};
pub use command::{
    Append, AppendOutcome, AppendRefusal, Compaction, DatedBatch, Marker, PartitionCommand,
    PartitionReply,
};
pub(crate) use garbage::{BatchGarbage, live_ranges};
pub(crate) use holdings::{Holdings, PartRequest};
pub use layout::AbortedTransaction;
pub(crate) use layout::{KINDS, is_batch};
pub use read::StoredBatch;
pub(crate) use recent::RecentChanges;
pub(crate) use reference_model::PartitionModel;
pub use saved::SavedBatches;
