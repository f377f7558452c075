//! The rules of a topic's partitions, without a protocol and without storage.
//!
//! A [`Batch`] is what a producer sends and a consumer receives. A [`Partition`] gives it its offsets, and a [`Producer`]
//! recognizes one that was sent twice or out of order.
//!
//! # Invariants
//! - A partition gives consecutive offsets, and none twice. Only compaction leaves gaps.
//! - The batches of an idempotent producer are appended in the order of their sequences, each once.
//! - No batch joins a transaction after its marker.
//!
//! # Tests
//! Unit tests are beside each module. `synod-mvcc` compares the stored partitions with a reference model.

mod batch;
mod ids;
mod partition;
mod producer;

pub use batch::{BATCH_HEADER_BYTES, Batch, BatchRecipe, InvalidBatch, RECORDS_MAX};
pub use ids::{PartitionId, TopicId};
pub use partition::{CleanSection, Partition, Place};
pub use producer::{Admission, OutOfSequence, Producer, Sequence, Serial, Transaction};
