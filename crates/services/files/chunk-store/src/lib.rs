//! The chunks of files on one disk: segments that hold them, and an index that finds them.
//!
//! One thread owns the [`ChunkStore`], and decides when to append, sync and free. Any number of
//! threads read through a [`ChunkReader`]. `docs/format/chunks.md` describes the files.
//!
//! ```
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir()?;
//! use synod_chunk_store::{Blocks, Chunk, ChunkName, ChunkStore, NAME_BYTES};
//!
//! let mut store = ChunkStore::open_directory(directory.path())?;
//! let name = ChunkName([1; NAME_BYTES]);
//! store.append(&Chunk { name, slot: 7, blocks: Blocks::of("hello".into()) })?;
//! store.sync()?;
//!
//! let blocks = store.reader().read(&name, 0, 1)?;
//! assert!(blocks.is_intact());
//! assert_eq!(blocks.data, "hello");
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants
//!
//! - A chunk is visible only once it is durable, and stays until it is freed.
//! - A freed chunk never returns, even if the index is lost.
//! - A read never returns other bytes than were appended with checksums that match them.
//! - A failed write or sync is final, unless the disk was full before anything was stored.
//! - No file names the store or its cluster, so another member can take the directory over.
//!
//! # Boundaries
//! The caller verifies the blocks. Only `directory.rs` uses files without the traits of `synod-storage`.
//!
//! # Tests
//!
//! `tests/suite/`: `crash.rs` (power loss at every operation, and injected faults), `rot.rs` (every
//! byte flipped), `limits.rs` (full disks, file descriptors), `format.rs` (a golden segment), and
//! `store.rs` and `directory.rs` (the interface, on simulated and real disks).

mod buffer;
mod chunk;
mod directory;
mod error;
mod index;
mod options;
mod reader;
mod record;
mod scan;
mod segment;
mod segments;
mod store;

pub use buffer::Buffer;
pub use chunk::{
    BLOCK_BYTES, Blocks, CHUNK_BYTES_MAX, Chunk, ChunkName, IndexEntry, NAME_BYTES, Usage,
};
pub use directory::{INDEX as INDEX_DIRECTORY, INDEX_CACHE_BYTES};
pub use error::{ReadError, StoreError, lacks_descriptors};
pub use options::{SEGMENT_BYTES_DEFAULT, StoreFault, StoreOptions};
pub use reader::ChunkReader;
pub use segment::{DIRECTORY as SEGMENTS_DIRECTORY, FORMAT_VERSION};
pub use segments::OPEN_SEGMENTS_MAX;
pub use store::ChunkStore;
