//! A data directory whose restore has not ended.
//!
//! Files and the last records are written by a node, so the restore runs one without any port. Until the files are back, a marker keeps other nodes from
//! starting in the directory, and so from serving keys that mention files which are not back. The folder with the
//! downloads from a store has the same effect. It exists from before the first file of the directory until after the last.

use super::{FirstMember, RestoreError, RestoredCluster, check_empty};
use crate::error::StartErrorCause;
use crate::identity::{IDENTITY_FILE, Identity, IdentityFile};
use crate::start::start_node;
use crate::{Node, NodeConfig, StartError};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use synod_catalog::Service;
use synod_memory::Budget;
use synod_storage::{DirectoryLock, RealDisk};

/// The marker, an empty file.
pub(super) const MARKER_FILE: &str = "RESTORING";

/// The folder with the downloads.
pub(super) const DOWNLOADS_DIRECTORY: &str = "RESTORING.downloads";

/// An empty file in that folder: the backup is damaged, so another one may replace what was restored.
const DAMAGED_FILE: &str = "damaged";

/// The memory budget of the node that writes the files. It reads little of what it has written, so larger caches would
/// only fill up.
const NODE_MEMORY_BYTES: u64 = synod_memory::BUDGET_BYTES_MIN;

fn is_restoring(directory: &Path) -> bool {
    directory.join(MARKER_FILE).exists() || directory.join(DOWNLOADS_DIRECTORY).exists()
}

/// Refuses a directory with the marker, or with downloads.
pub(crate) fn check_not_restoring(directory: &Path) -> Result<(), StartErrorCause> {
    if !is_restoring(directory) {
        return Ok(());
    }
    let text = "its restore has not written all files yet: repeat the same `synod backup restore`, which \
                continues. To serve keys first, delete the directory, and restore with --keys-first";
    Err(StartErrorCause::Directory(io::Error::other(text)))
}

fn ignore_absence(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

pub(super) fn create_marker(directory: &Path) -> io::Result<()> {
    File::create(directory.join(MARKER_FILE))?.sync_all()?;
    File::open(directory)?.sync_all()
}

impl FirstMember {
    /// The cluster that an interrupted restore of this member has left; `None` if the directory is empty, or has only what a
    /// restore cannot continue. That is deleted.
    ///
    /// # Errors
    /// The directory has anything else.
    pub fn unfinished(&self) -> Result<Option<RestoredCluster>, RestoreError> {
        let root = &self.data_directory;
        if is_restoring(root)
            && root.join(MARKER_FILE).exists() == self.awaits_files
            && let Some(identity) = self.identity()?
            && let Some(record) = identity.bootstrap
            && record.restored_from == Some(self.restored_from)
            && record.consensus == self.consensus
            && record.member(&self.name).is_some_and(|it| it.peer_url == self.peer_url)
        {
            return Ok(Some(RestoredCluster { cluster: record.cluster, store: identity.store }));
        }
        let downloads = root.join(DOWNLOADS_DIRECTORY);
        let has_no_cluster = downloads.exists() && !root.join(IDENTITY_FILE).exists();
        if has_no_cluster || downloads.join(DAMAGED_FILE).exists() {
            self.keep_only_downloads()?;
        }
        check_empty(root).map(|()| None)
    }

    fn keep_only_downloads(&self) -> Result<(), RestoreError> {
        let root = &self.data_directory;
        let _lock = DirectoryLock::acquire(root).map_err(RestoreError::Lock)?;
        let delete = || {
            for file in fs::read_dir(root)? {
                let file = file?;
                if super::MEANINGLESS_FILES.iter().any(|kept| file.file_name() == *kept) {
                    continue;
                }
                if file.file_type()?.is_dir() {
                    fs::remove_dir_all(file.path())?;
                } else {
                    fs::remove_file(file.path())?;
                }
            }
            ignore_absence(fs::remove_file(root.join(DOWNLOADS_DIRECTORY).join(DAMAGED_FILE)))
        };
        delete().map_err(RestoreError::Directory)
    }

    /// Returns the folder for downloads. Call it after [`FirstMember::unfinished`].
    ///
    /// # Errors
    /// It cannot be created.
    pub fn begin_downloads(&self) -> Result<PathBuf, RestoreError> {
        let root = &self.data_directory;
        RealDisk::open(root).map_err(RestoreError::Directory)?;
        let downloads = root.join(DOWNLOADS_DIRECTORY);
        fs::create_dir_all(&downloads)
            .and_then(|()| File::open(root)?.sync_all())
            .map_err(RestoreError::Directory)?;
        Ok(downloads)
    }

    /// The folder for downloads that an interrupted restore has left in a directory, unless its backup is damaged.
    #[must_use]
    pub fn resumable_downloads(directory: &Path) -> Option<PathBuf> {
        let downloads = directory.join(DOWNLOADS_DIRECTORY);
        (downloads.exists() && !downloads.join(DAMAGED_FILE).exists()).then_some(downloads)
    }

    /// Lets the restore of another backup replace this one, which has met damage.
    pub fn note_damaged_backup(&self) {
        // Without it, the operator has to delete the directory.
        let _ = File::create(self.data_directory.join(DOWNLOADS_DIRECTORY).join(DAMAGED_FILE));
    }

    /// Deletes the folder for downloads, if there is one.
    ///
    /// # Errors
    /// That has failed.
    pub fn end_downloads(&self) -> Result<(), RestoreError> {
        let root = &self.data_directory;
        let removed = fs::remove_dir_all(root.join(DOWNLOADS_DIRECTORY));
        ignore_absence(removed.and_then(|()| File::open(root)?.sync_all()))
            .map_err(RestoreError::Directory)
    }

    /// Starts the member of a directory whose restore has not ended. Nothing can connect to it.
    ///
    /// # Errors
    /// As [`Node::start`].
    pub async fn start_without_ports(
        &self,
        services: &[&'static Service],
    ) -> Result<Node, StartError> {
        let config = NodeConfig {
            consensus: self.consensus,
            initial_cluster: [(self.name.clone(), self.peer_url.clone())].into(),
            peer_urls: vec![self.peer_url.clone()],
            ..NodeConfig::new(&self.name, &self.data_directory, services)
                .within(Budget::of(NODE_MEMORY_BYTES))
        };
        let failed = |cause| StartError { data_directory: self.data_directory.clone(), cause };
        start_node(config, Vec::new()).await.map_err(failed)
    }

    /// Lets nodes start in the directory, once its files are back and the node without ports has stopped.
    ///
    /// # Errors
    /// The directory is in use, or cannot be written.
    pub fn finish(&self) -> Result<(), RestoreError> {
        let root = &self.data_directory;
        let _lock = DirectoryLock::acquire(root).map_err(RestoreError::Lock)?;
        let identity = self.identity()?.ok_or_else(|| RestoreError::NotEmpty(root.clone()))?;
        let disk = RealDisk::open(root).map_err(RestoreError::Directory)?;
        // The first start with peers still has to rule out other restores.
        IdentityFile::create(Arc::new(disk), Identity { installed: false, ..identity })
            .map_err(RestoreError::Identity)?;
        self.end_downloads()?;
        ignore_absence(fs::remove_file(root.join(MARKER_FILE)))
            .and_then(|()| File::open(root)?.sync_all())
            .map_err(RestoreError::Directory)
    }

    fn identity(&self) -> Result<Option<Identity>, RestoreError> {
        let disk = RealDisk::open(&self.data_directory).map_err(RestoreError::Directory)?;
        IdentityFile::peek(&disk).map_err(RestoreError::Identity)
    }
}
