//! Where one disk of a store keeps its chunks.

use super::GuardedDisk;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use synod_chunk_store::{ChunkStore, StoreError};
use synod_storage::{Disk, RealDisk, Space};

#[derive(Debug)]
pub(crate) enum Medium {
    /// A directory on the file system of the log, which the first chunk creates. The node cannot outlive that disk.
    Directory(PathBuf),
    /// A disk that may fail or hang by itself.
    Guarded {
        segments: Arc<GuardedDisk>,
        /// The directory that has the index.
        index: PathBuf,
        /// Whether neither the log nor the operating system needs its space.
        is_dedicated: bool,
    },
}

impl Medium {
    /// Whether there is a store to open at the start.
    pub(super) fn has_store(&self) -> bool {
        match self {
            Self::Directory(directory) => directory.exists(),
            Self::Guarded { .. } => true,
        }
    }

    pub(super) fn open_or_create_store(&self, cache_bytes: u64) -> Result<ChunkStore, StoreError> {
        match self {
            Self::Directory(directory) => {
                let segments = RealDisk::open(directory)
                    .map_err(|error| StoreError::Failed(format!("opening it failed: {error}")))?;
                ChunkStore::open_with_index_in(Arc::new(segments), directory, cache_bytes)
            }
            Self::Guarded { segments, index, .. } => {
                ChunkStore::open_with_index_in(segments.clone(), index, cache_bytes)
            }
        }
    }

    /// The space of the disk on which the store would be created.
    pub(super) fn space_without_store(&self) -> io::Result<Space> {
        match self {
            Self::Directory(directory) => {
                Space::of(directory.parent().ok_or(io::ErrorKind::NotFound)?)
            }
            Self::Guarded { segments, .. } => segments.space(),
        }
    }
}
