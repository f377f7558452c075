//! Errors of backups. Each names the file.

use crate::directory::MANIFEST_BYTES_MAX;
use std::io;
use std::path::PathBuf;
use synod_codec::DecodeError;

/// Why a backup cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The operating system refused an operation on a file.
    #[error("cannot {operation} {path}: {error}")]
    Io {
        /// The operation, such as "read".
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The reason.
        #[source]
        error: io::Error,
    },
    /// A file is not what was written.
    #[error("{path} is damaged: {how}")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// How that was noticed.
        how: String,
    },
    /// A manifest has a format that this release cannot read.
    #[error(
        "{path} has a format that this release cannot read: use the release that wrote it, or a \
         newer one"
    )]
    OtherFormat {
        /// The manifest.
        path: PathBuf,
    },
    /// A manifest lists more chunks than can be read into memory.
    #[error("{path} exceeds {} MiB, so it is no manifest of Synod", MANIFEST_BYTES_MAX >> 20)]
    TooLarge {
        /// The manifest.
        path: PathBuf,
    },
    /// There is no backup in this directory, or none of this name.
    #[error(
        "{path} does not exist; `synod backup list DIRECTORY` shows the complete backups of a \
         directory"
    )]
    NotFound {
        /// The directory, or the manifest that is missing.
        path: PathBuf,
    },
    /// No backup in this directory has the key space.
    #[error(
        "no backup in {path} has a key space {name}: `synod backup list` shows what each has. If one \
         shows only the number of a group, name it with --backup"
    )]
    NoKeySpace {
        /// The directory.
        path: PathBuf,
        /// The name of the key space.
        name: String,
    },
    /// A directory has points, but no manifest.
    #[error(
        "{path} has the data of backups, but no .backup file: if it is a copy, complete it. If you need none of them, \
         delete its folder repository/"
    )]
    NoManifests {
        /// The directory.
        path: PathBuf,
    },
    /// No backup in this directory has files.
    #[error("no backup in {path} has files")]
    NoFiles {
        /// The directory.
        path: PathBuf,
    },
    /// The newest backup cannot be chosen, because there are backups of unrelated origins.
    #[error("{path} has backups of different origins, such as {} and {}: choose one of `synod \
         backup list` with --backup NAME", origins[0], origins[1])]
    SeveralOrigins {
        /// The directory.
        path: PathBuf,
        /// Two of them, each with one of its backups.
        origins: [String; 2],
    },
    /// A backup is written while old ones are removed, or the other way round.
    #[error("another process writes or removes backups in {path}: try again when it has ended")]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// The records to be written are not in ascending order.
    #[error("the records did not arrive in order; repeat the backup")]
    OutOfOrder,
    /// A store refuses a request, or does not respond.
    #[error("cannot {operation} {path}: {cause}")]
    Store {
        /// The operation, such as "read".
        operation: &'static str,
        /// The object or folder.
        path: PathBuf,
        /// The reason.
        cause: String,
    },
    /// A backup in a directory is encrypted, and there is no key.
    #[error(
        "{path} is encrypted with the recovery key {needed:016x}: give it with --recovery-key-file or \
         SYNOD_RECOVERY_KEY. `synod init`, `backup schedule` or `backup new-key` has printed it"
    )]
    NeedsKey {
        /// The manifest.
        path: PathBuf,
        /// The id of its key.
        needed: u64,
    },
    /// The cluster has lost the object with this name.
    #[error(
        "no member has an intact copy of {0:?}, and the last backup does not have it. `synod files lost` lists all \
         such objects: delete them, or go on without them with --skip-lost-files"
    )]
    Lost(String),
    /// A point is encrypted with another recovery key.
    #[error(
        "{path} needs the recovery key with the id {needed:016x}, but this key has the id {given:016x}"
    )]
    OtherKey {
        /// The point.
        path: PathBuf,
        /// The id of its key.
        needed: u64,
        /// The id of the key that was tried.
        given: u64,
    },
    /// A store has no point of this name or time.
    #[error("{path} has {}", no_point(oldest.as_deref()))]
    NoPoint {
        /// The location.
        path: PathBuf,
        /// The oldest one that it has.
        oldest: Option<String>,
    },
    /// The newest point of a cluster is from a writer that began after this one.
    #[error(
        "{path} has backups from a later state of this cluster (term {term}). If this is a copy of its disks, schedule another location"
    )]
    LaterWriter {
        /// The cluster's folder.
        path: PathBuf,
        /// The term of that writer.
        term: u32,
    },
    /// The newest point of a cluster is from another copy of it, which may still run.
    #[error(
        "this cluster has not made the newest backup in {path}: its machines were reverted or cloned. Backups \
         resume once no other copy has written there for two intervals. If this is the live copy, \
         `synod backup schedule` resumes them at once"
    )]
    ForeignPoint {
        /// The cluster's folder.
        path: PathBuf,
    },
    /// Another copy of the cluster writes to its folder, and was there first.
    #[error(
        "another copy of this cluster, such as a clone of its machines, writes backups to {path}. If this is \
         the live one, stop the other, and run `synod backup schedule` again. Otherwise run `synod backup \
         unschedule`"
    )]
    Contested {
        /// The cluster's folder.
        path: PathBuf,
    },
    /// Bytes that are as they were written cannot be understood.
    #[error("the backup cannot be understood ({0}): use the release that wrote it, or a newer one")]
    Malformed(DecodeError),
    /// The cluster cannot supply what is to be saved, for this reason.
    #[error("{0}")]
    Source(String),
}

impl From<DecodeError> for BackupError {
    fn from(error: DecodeError) -> Self {
        Self::Malformed(error)
    }
}

fn no_point(oldest: Option<&str>) -> String {
    match oldest {
        None => "no backups: check the bucket and the prefix".to_owned(),
        Some(oldest) => {
            format!("no such backup. The oldest is {oldest}; `synod backup list` shows all")
        }
    }
}
