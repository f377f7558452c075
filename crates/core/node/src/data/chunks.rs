//! Keeps a directory with chunks of files from becoming that of a new cluster, which knows no files and would free them all.

use crate::error::StartErrorCause;
use crate::identity::{IDENTITY_FILE, IdentityError};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use synod_group_host::paths::{CHUNKS_DIRECTORY, LOG_DIRECTORY};

/// What the root of an empty file system has.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";

/// Whether a data directory has chunks. Their directory may be the mount point of an empty disk.
pub(crate) fn has_chunks(root: &Path) -> io::Result<bool> {
    match fs::read_dir(root.join(CHUNKS_DIRECTORY)) {
        Ok(mut files) => Ok(files.any(|it| !it.is_ok_and(|it| it.file_name() == LOST_AND_FOUND))),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// Checks the data directory of a node that is about to be among the founders of a cluster.
pub(crate) fn check_may_found(root: &Path) -> Result<(), StartErrorCause> {
    match has_chunks(root).map_err(StartErrorCause::Directory)? {
        true if has_lost_identity(root) => {
            Err(StartErrorCause::Identity(IdentityError::DataWithoutIdentity))
        }
        true => Err(StartErrorCause::ChunksWouldBeFreed),
        false => Ok(()),
    }
}

fn has_lost_identity(root: &Path) -> bool {
    let has_log = fs::read_dir(root.join(LOG_DIRECTORY)).is_ok_and(|mut it| it.next().is_some());
    has_log && !root.join(IDENTITY_FILE).exists()
}
