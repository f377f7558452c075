//! Stores backups in a directory. A backup is a manifest and parts: one for the cluster's own keys, and one for each
//! key space and each group of a service. A part is a sequence of records in ascending order of their keys. `docs/format/backup.md` has the format.
//!
//! - [`BackupDirectory::begin`] writes a backup, and [`BackupDirectory::list`] finds the existing ones.
//! - [`BackupDirectory::newest_cluster`] and [`BackupDirectory::newest_with`] choose one to restore.
//! - [`Backup::records`] reads a part, and a [`Verifier`] checks every byte of a backup.
//! - [`BackupWriter::files`] adds the buckets and objects of a cluster, and [`Backup::file_records`] reads them.
//! - [`BackupDirectory::remove_old`] removes backups that are no longer needed.
//! - [`repository`] keeps encrypted, incremental backups in an S3 store instead. They are read as a [`Backup`], too.
//!
//! The records are cut into chunks where their keys say so. So a change leaves most chunks as they
//! are, and a chunk that an earlier backup has is not stored again.
//!
//! # Invariants
//! - A manifest is written last, once every new chunk was read back. So every listed backup was complete.
//! - Nothing that another backup needs is changed or removed. A chunk found damaged is replaced by the
//!   same content.
//! - The last intact backup of a cluster or key space is never removed, and no origin is taken for another.
//! - No clock decides the order of backups, or what is removed.
//! - Memory is bounded by the size of a chunk, however large the parts are. For files it grows with the number of objects.
//!
//! # Boundaries
//! It stores records, and does not talk to a cluster. Of their meaning, it knows only the offsets of batches.
//!
//! # Tests
//! `tests/` damages, shortens and removes files. A golden sample shows that old backups stay readable.

mod boundary;
mod choose;
mod chunk;
mod directory;
mod error;
mod files;
mod files_part;
mod lock;
mod manifest;
mod manifest_text;
mod name;
mod read;
mod remove;
pub mod repository;
mod time;
mod write;

pub use chunk::ChunkName;
pub use directory::{Backup, BackupDirectory};
pub use error::BackupError;
pub use files_part::{
    BlobId, FileBytes, FileRecord, FilesDamage, FilesWriter, ObjectWriter, RepeatedBlobs,
};
pub use manifest::{
    Cluster, ClusterSettings, FilesPart, KeySpace, Manifest, Missing, Origin, Part, SavedService,
    Source,
};
pub use read::{Records, Verifier};
pub use remove::Removed;
pub use write::{BackupWriter, PartWriter};

/// A record: its key and its value.
pub type Record = (bytes::Bytes, bytes::Bytes);
