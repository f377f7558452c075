//! Opens a store in a directory of the real file system.

use crate::error::{Failure, IndexError};
use crate::{ChunkStore, StoreError, StoreOptions};
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};
use synod_storage::{Disk, LsmEngine, LsmOptions, RealDisk};

/// The directory of the index.
pub const INDEX: &str = "index";

/// The name of an unusable index while it is removed, so that a crash cannot leave half an index.
const DISCARDED_INDEX: &str = "index.old";

/// The usual block cache of an index: the entries of about 100,000 chunks.
pub const INDEX_CACHE_BYTES: u64 = 8 << 20;

/// The tables that the index keeps open. Each holds about a million chunks.
const INDEX_OPEN_FILES: usize = 16;

impl ChunkStore {
    /// Opens the store in `directory`, which is created if it does not exist. Rebuilds a missing or
    /// unreadable index from the segments. The caller keeps other processes out of the directory.
    pub fn open_directory(directory: &Path) -> Result<Self, StoreError> {
        let disk = RealDisk::open(directory).map_err(|error| unopened(directory, &error))?;
        Self::open_with_index_in(Arc::new(disk), directory, INDEX_CACHE_BYTES)
    }

    /// Like [`ChunkStore::open_directory`], but only the index is in `directory`. The segments are on `segments`.
    pub fn open_with_index_in(
        segments: Arc<dyn Disk>,
        directory: &Path,
        cache_bytes: u64,
    ) -> Result<Self, StoreError> {
        let failed = |error| unopened(directory, &error);
        let disk = RealDisk::open(directory).map_err(failed)?;
        remove_discarded_index(directory).map_err(failed)?;
        let open = || {
            let options = LsmOptions::new(cache_bytes, INDEX_OPEN_FILES);
            let index =
                LsmEngine::open(&directory.join(INDEX), &options).map_err(IndexError::from)?;
            Self::recover(Arc::clone(&segments), Arc::new(index), StoreOptions::default())
        };
        match open() {
            Err(Failure::Index(IndexError(error))) => {
                tracing::warn!(%error, "discarding the index of the chunks, which is unreadable");
                discard_index(&disk, directory).map_err(failed)?;
                Ok(open()?)
            }
            opened => Ok(opened?),
        }
    }
}

fn unopened(directory: &Path, error: &io::Error) -> Failure {
    Failure::of_disk("opening", &directory.display().to_string(), error)
}

fn discard_index(disk: &RealDisk, directory: &Path) -> io::Result<()> {
    disk.rename(INDEX, DISCARDED_INDEX)?;
    disk.sync_directory("")?;
    remove_discarded_index(directory)
}

fn remove_discarded_index(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory.join(DISCARDED_INDEX)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
