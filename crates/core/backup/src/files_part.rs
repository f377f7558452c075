//! The files of a backup: an index with a record for each bucket and object, and chunks with the bytes of the objects.
//!
//! The records are opaque here. An object's bytes are the first ones of its blob, which only grows. So a record refers to the
//! chunks in which an earlier backup, or another record of this one, has stored them.

mod pack;
mod read;
mod record;
mod repeated;

pub(crate) use pack::{Packer, Sink};
pub use read::{FileBytes, FilesDamage};
pub use record::FileRecord;
pub(crate) use record::{Content, Extent, first_bytes};
pub use repeated::RepeatedBlobs;

/// Identifies the bytes of an object within its cluster.
pub type BlobId = [u8; 16];

/// Objects below this size share chunks of about this size, in bytes: each chunk costs a file and a sync. A shared chunk stays
/// while any of its objects is needed, so it is small.
pub(crate) const SHARED_CHUNK_BYTES: u64 = 1 << 20;

/// The size of the chunks of a larger object, in bytes. It limits the memory of a backup and of a restore.
const OWN_CHUNK_BYTES: usize = 8 << 20;
