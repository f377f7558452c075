//! Errors of the writer and of readers.

use rustix::io::Errno;
use std::{fmt, io};
use synod_storage::EngineError;

/// Why a change of the store failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StoreError {
    /// The disk or its quota is full, or no file descriptor is left for a new segment. The chunk
    /// was not stored, and the store continues.
    #[error(
        "the chunk was not stored, because the disk is full or no file descriptor is left; delete \
         files or add space"
    )]
    Full,
    /// A final failure: the store must be opened again.
    #[error("the chunk store failed: {0}")]
    Failed(String),
}

/// Why a read failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ReadError {
    /// The store does not have the chunk.
    #[error("the store does not have the chunk")]
    Missing,
    /// The record is unreadable, its header fails its checksum, or it lacks the requested blocks.
    #[error("the chunk is damaged: {0}")]
    Damaged(String),
    /// The process has no file descriptor for the segment. The chunk may be intact: retry later.
    #[error("the chunk cannot be read now: {0}")]
    Unavailable(String),
    /// The index failed.
    #[error("the chunk store failed: {0}")]
    Failed(String),
}

/// A failure of the engine, or a value in it that the store did not write.
#[derive(Debug)]
pub(crate) struct IndexError(pub(crate) String);

impl fmt::Display for IndexError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "its index is unusable ({}); a damaged index is rebuilt from the segments when it is next \
             opened, and so is one whose directory you remove",
            self.0
        )
    }
}

impl From<EngineError> for IndexError {
    fn from(error: EngineError) -> Self {
        Self(error.0)
    }
}

impl From<IndexError> for ReadError {
    fn from(error: IndexError) -> Self {
        Self::Failed(error.to_string())
    }
}

/// A [`StoreError`] that still tells whether a new index would help.
#[derive(Debug)]
pub(crate) enum Failure {
    Full,
    Index(IndexError),
    Other(String),
}

impl Failure {
    /// Describes the failure of an operation on a file.
    pub(crate) fn of_disk(operation: &str, path: &str, error: &io::Error) -> Self {
        Self::Other(format!("{operation} {path} failed: {error}"))
    }

    /// Refuses what another release has written.
    pub(crate) fn of_version(what: &str, version: u32) -> Self {
        Self::Other(format!(
            "{what} has format version {version}, but this release reads only version {}; start \
             the node with the release that wrote it, or a newer one",
            crate::FORMAT_VERSION
        ))
    }
}

impl From<IndexError> for Failure {
    fn from(error: IndexError) -> Self {
        Self::Index(error)
    }
}

impl From<Failure> for StoreError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Full => Self::Full,
            Failure::Index(error) => Self::Failed(error.to_string()),
            Failure::Other(reason) => Self::Failed(reason),
        }
    }
}

pub(crate) fn lacks_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Whether an error says that the process or the system has no file descriptor left, which is no fault of a disk.
#[must_use]
pub fn lacks_descriptors(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}
