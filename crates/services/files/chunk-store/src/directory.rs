//! Opens a store in a directory of the real file system.

use crate::error::{Failure, IndexError};
use crate::{ChunkStore, StoreError, StoreOptions};
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};
use synod_storage::{Disk, LsmEngine, LsmOptions, RealDisk};

const INDEX: &str = "index";

/// The name of an unusable index while it is removed, so that a crash cannot leave half an index.
const DISCARDED_INDEX: &str = "index.old";

/// The block cache of the index: the entries of about 100,000 chunks.
const INDEX_CACHE_BYTES: u64 = 8 << 20;

/// The tables that the index keeps open. Each holds about a million chunks.
const INDEX_OPEN_FILES: usize = 16;

impl ChunkStore {
    /// Opens the store in `directory`, which is created if it does not exist. Rebuilds a missing or
    /// unreadable index from the segments. The caller keeps other processes out of the directory.
    pub fn open_directory(directory: &Path) -> Result<Self, StoreError> {
        let failed = |error| Failure::of_disk("opening", &directory.display().to_string(), &error);
        let disk = RealDisk::open(directory).map_err(failed)?;
        remove_discarded_index(directory).map_err(failed)?;
        match open_with_index(&disk, directory) {
            Err(Failure::Index(IndexError(error))) => {
                tracing::warn!(%error, "discarding the index of the chunks, which is unreadable");
                discard_index(&disk, directory).map_err(failed)?;
                Ok(open_with_index(&disk, directory)?)
            }
            opened => Ok(opened?),
        }
    }
}

fn open_with_index(disk: &RealDisk, directory: &Path) -> Result<ChunkStore, Failure> {
    let options = LsmOptions::new(INDEX_CACHE_BYTES, INDEX_OPEN_FILES);
    let engine = LsmEngine::open(&directory.join(INDEX), &options).map_err(IndexError::from)?;
    ChunkStore::recover(Arc::new(disk.clone()), Arc::new(engine), StoreOptions::default())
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
