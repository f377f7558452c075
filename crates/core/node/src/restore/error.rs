//! Why a cluster cannot be created from a backup.

use crate::identity::IdentityError;
use std::error::Error;
use std::fmt;
use std::io;
use std::path::PathBuf;
use synod_catalog::KeySpaceRefusal;
use synod_codec::DecodeError;
use synod_group::limits::PAYLOAD_BYTES_MAX;
use synod_mvcc::{HistoryError, ImportError};
use synod_storage::LockError;

/// Why a cluster cannot be created from a backup. No node will start in the data directory.
#[derive(Debug)]
pub enum RestoreError {
    /// The directory has files.
    NotEmpty(PathBuf),
    /// The directory has no member, but chunks of files.
    HasChunks(PathBuf),
    /// The directory cannot be created or read.
    Directory(io::Error),
    /// Another process uses the directory.
    Lock(LockError),
    /// The name or the URL of the member is too long.
    Member(DecodeError),
    /// The log cannot be written.
    Log(String),
    /// The engine cannot be written.
    Engine(String),
    /// The identity cannot be written.
    Identity(IdentityError),
    /// The backup cannot be read.
    Source(Box<dyn Error + Send + Sync>),
    /// The records of the backup are no key space that this release can read.
    State(ImportError),
    /// The history has an event that the key space cannot have.
    History(HistoryError),
    /// A value is larger than nodes can send to each other.
    ValueTooLarge {
        /// The key.
        key: String,
        /// The length of the value, in bytes.
        bytes: usize,
    },
    /// The backup has a key space of this name that no cluster can have.
    KeySpace(String, KeySpaceRefusal),
}

impl RestoreError {
    pub(crate) fn engine(error: impl fmt::Display) -> Self {
        Self::Engine(error.to_string())
    }
}

impl From<ImportError> for RestoreError {
    fn from(error: ImportError) -> Self {
        match error {
            ImportError::Fatal(fatal) => Self::engine(fatal),
            error => Self::State(error),
        }
    }
}

impl From<HistoryError> for RestoreError {
    fn from(error: HistoryError) -> Self {
        match error {
            HistoryError::Import(error) => error.into(),
            error => Self::History(error),
        }
    }
}

impl fmt::Display for RestoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotEmpty(path) => write!(
                f,
                "{} has files, and a restore never changes existing data: choose another --data-dir",
                path.display()
            ),
            Self::HasChunks(path) => write!(
                f,
                "{} has chunks of files, which the restored cluster would delete: choose another \
                 --data-dir, or move them away",
                path.display()
            ),
            Self::Directory(error) => write!(f, "cannot use the data directory: {error}"),
            Self::Lock(error) => write!(f, "{error}"),
            Self::Member(error) => {
                write!(f, "the new member cannot have this name or URL: {error}")
            }
            Self::Log(error) => write!(f, "cannot write the log: {error}"),
            Self::Engine(error) => write!(f, "cannot write the data: {error}"),
            Self::Identity(error) => write!(f, "{error}"),
            Self::Source(error) => write!(f, "{error}"),
            Self::State(error) => write!(
                f,
                "the backup has no state that this release can read ({error}): use the release that \
                 wrote it, or another backup"
            ),
            Self::History(error) => write!(f, "the history cannot be restored: {error}"),
            Self::ValueTooLarge { key, bytes } => write!(
                f,
                "the value of {key} has {bytes} bytes, but {PAYLOAD_BYTES_MAX} with the key is the most \
                 that Synod stores: store it in several keys"
            ),
            Self::KeySpace(name, why) => {
                write!(f, "the key space {name} cannot be restored: {why}")
            }
        }
    }
}

impl Error for RestoreError {}
