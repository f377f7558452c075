//! The rules of a topic's partitions, without a protocol and without storage.
//!
//! A [`Batch`] is what a producer sends and a consumer receives. A [`Partition`] gives it its offsets, and a [`Producer`]
//! recognizes one that was sent twice or out of order.
//!
//! # Invariants
//! - The offsets of a partition have no gaps, and none is given twice.
//! - The batches of an idempotent producer are appended in the order of their sequences, each once.
//!
//! # Tests
//! Unit tests are beside each module. `synod-mvcc` compares the stored partitions with a reference model.

mod batch;
mod ids;
mod partition;
mod producer;

pub use batch::{BATCH_HEADER_BYTES, Batch, BatchRecipe, InvalidBatch, RECORDS_MAX};
pub use ids::{PartitionId, TopicId};
pub use partition::{Partition, Place};
pub use producer::{Admission, OutOfSequence, Producer, Sequence};
