//! The single writer of a store.

mod append;
mod free;
mod recover;

use crate::error::Failure;
use crate::index::Index;
use crate::record::Record;
use crate::segment::DIRECTORY;
use crate::segments::Segments;
use crate::{CHUNK_BYTES_MAX, Chunk, ChunkName, ChunkReader, StoreError, StoreFault, StoreOptions};
use append::Head;
use std::sync::Arc;
use synod_storage::{Disk, Engine};

/// Limits the memory of the index between the flushes for new segments and freed chunks.
const UNFLUSHED_BYTES_MAX: u64 = 8 << 20;

/// Appends and frees the chunks of one disk. After [`StoreError::Failed`], every call fails.
#[derive(Debug)]
pub struct ChunkStore {
    index: Arc<Index>,
    segments: Arc<Segments>,
    options: StoreOptions,
    /// The segment that takes appends. The first append after a start creates one.
    head: Option<Head>,
    /// The highest number that a segment has had.
    last_number: u64,
    /// Records that are marked as being freed, and not erased yet.
    marks: Vec<Record>,
    failure: Option<StoreError>,
}

impl ChunkStore {
    /// Opens the store whose segments are in the directory `segments` of `disk`. Adds to `index` the
    /// records that it lacks, which rebuilds an empty one, and completes interrupted frees.
    pub fn open(
        disk: Arc<dyn Disk>,
        index: Arc<dyn Engine>,
        options: StoreOptions,
    ) -> Result<Self, StoreError> {
        Ok(Self::recover(disk, index, options)?)
    }

    /// Returns a reader, which stays usable as long as it exists.
    #[must_use]
    pub fn reader(&self) -> ChunkReader {
        ChunkReader { index: Arc::clone(&self.index), segments: Arc::clone(&self.segments) }
    }

    /// Writes a chunk, unless the store has it or it was appended already. It is durable and visible
    /// after the next [`ChunkStore::sync`], which a full segment and [`ChunkStore::free`] imply.
    ///
    /// The caller has checked [`Blocks::is_intact`](crate::Blocks::is_intact) and [`CHUNK_BYTES_MAX`].
    pub fn append(&mut self, chunk: &Chunk) -> Result<(), StoreError> {
        self.change(|store| {
            check_shape(chunk)?;
            store.append_chunk(chunk)
        })
    }

    /// Makes all appended chunks durable with one `fdatasync`, and then visible to readers.
    pub fn sync(&mut self) -> Result<(), StoreError> {
        self.change(Self::sync_head)
    }

    /// Frees chunks durably, and ignores unknown names. Costs one flush of the index, and one sync of
    /// each segment that had some of them. If a segment cannot be opened for lack of file descriptors,
    /// its chunks are gone, but keep their space until the next call or start.
    pub fn free(&mut self, names: &[ChunkName]) -> Result<(), StoreError> {
        self.change(|store| store.free_chunks(names))
    }

    /// Lets go of the open segments, after [some have lost bytes](ChunkReader::has_lost_bytes). Otherwise appends might go to a
    /// file that has no name any more.
    pub fn begin_anew(&mut self) -> Result<(), StoreError> {
        self.change(|store| {
            store.sync_head()?;
            store.head = None;
            store.segments.close_cached();
            store
                .segments
                .ensure_directory()
                .map_err(|it| Failure::of_disk("creating", DIRECTORY, &it))
        })
    }

    /// Notes where the periodic verification of all chunks continues. Durable with the next flush of
    /// the index.
    pub fn set_bookmark(&mut self, name: Option<ChunkName>) -> Result<(), StoreError> {
        self.change(|store| {
            store.index.set_bookmark(name)?;
            store.limit_index_memory()
        })
    }

    /// Syncs and flushes the index, so that the next start rereads no record.
    pub fn close(mut self) -> Result<(), StoreError> {
        self.change(|store| {
            store.sync_head()?;
            store.flush_index()
        })
    }

    /// Runs a change unless the store has failed, and remembers a final failure.
    fn change(
        &mut self,
        change: impl FnOnce(&mut Self) -> Result<(), Failure>,
    ) -> Result<(), StoreError> {
        self.failure.clone().map_or(Ok(()), Err)?;
        let result = change(self).map_err(StoreError::from);
        if let Err(failure @ StoreError::Failed(_)) = &result {
            self.failure = Some(failure.clone());
        }
        result
    }

    fn flush_index(&self) -> Result<(), Failure> {
        // A flush without file descriptors would be final. Reopening segments costs far less than it.
        self.segments.close_cached();
        Ok(self.index.flush()?)
    }

    fn limit_index_memory(&self) -> Result<(), Failure> {
        if self.index.unflushed_bytes() > UNFLUSHED_BYTES_MAX { self.flush_index() } else { Ok(()) }
    }

    fn injects(&self, fault: StoreFault) -> bool {
        self.options.fault == Some(fault)
    }
}

/// Refuses a chunk whose record could not be read again.
fn check_shape(Chunk { name, blocks, .. }: &Chunk) -> Result<(), Failure> {
    if blocks.is_well_formed() && blocks.data.len() <= CHUNK_BYTES_MAX {
        return Ok(());
    }
    Err(Failure::Other(format!(
        "chunk {name} has {} bytes and {} checksums, but needs 1 to {CHUNK_BYTES_MAX} bytes and a \
         checksum for each block; this is a bug: report it",
        blocks.data.len(),
        blocks.checksums.len()
    )))
}
