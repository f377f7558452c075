//! Stores backups. A backup is a manifest and parts: one for the cluster's own keys, and one for each key space and each group
//! of a service. A part is a sequence of records in ascending order of their keys.
//!
//! [`repository`] writes every backup, as a point of encrypted chunks. The rest of this crate keeps such points in a directory, and
//! reads the formats that earlier releases have written there. `docs/format/backup.md` has those.
//!
//! - [`BackupDirectory::begin`] adds a backup, and [`BackupDirectory::list`] finds the existing ones.
//! - [`BackupDirectory::newest_cluster`] and [`BackupDirectory::newest_with`] choose one to restore.
//! - [`Backup::records`] reads a part, and [`Backup::file_records`] the buckets and objects.
//! - A [`Verifier`] checks every byte of a backup, and [`BackupDirectory::remove_old`] removes old ones. Neither needs a key.
//!
//! # Invariants of a directory
//! - A manifest is written last, once every new file was read back. So every listed backup was complete.
//! - Nothing that another backup needs is changed or removed.
//! - The last intact backup of a cluster or key space is never removed, and no origin is taken for another.
//! - No clock decides the order of backups, or what is removed.
//! - Memory grows with the number of chunks, not with that of records or objects.
//!
//! # Boundaries
//! It stores records, and does not talk to a cluster. Of their meaning, it knows only the offsets of batches.
//!
//! # Tests
//! `tests/` damages, shortens and removes files. A golden sample shows that old backups stay readable.

mod boundary;
mod choose;
mod chunk;
mod contents;
mod directory;
mod error;
mod files;
mod files_part;
mod local;
mod lock;
mod manifest;
mod manifest_text;
mod name;
mod read;
mod remove;
pub mod repository;
mod survey;
mod time;
mod write;

pub use chunk::ChunkName;
pub use contents::Section;
pub use directory::{Backup, BackupDirectory};
pub use error::BackupError;
pub use files_part::{BlobId, FileBytes, FileRecord, FilesDamage, RepeatedBlobs};
pub use manifest::{
    Cluster, ClusterSettings, FilesPart, KeySpace, Manifest, Missing, Origin, Part, SavedPoint,
    SavedService, Source,
};
pub use read::{Records, Verifier};
pub use remove::Removed;
pub use write::{Created, DirectoryWriter};

/// A record: its key and its value.
pub type Record = (bytes::Bytes, bytes::Bytes);
