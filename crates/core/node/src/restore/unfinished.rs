//! A restored data directory that still waits for its files.
//!
//! Files are written by a node, so the restore runs one without any port. Until it is done, a marker keeps other nodes from
//! starting in the directory, and so from serving keys that mention files which are not back.

use super::{FirstMember, RestoreError, RestoredCluster, check_empty};
use crate::error::StartErrorCause;
use crate::identity::{Identity, IdentityFile};
use crate::start::start_node;
use crate::{Node, NodeConfig, StartError};
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;
use synod_catalog::Service;
use synod_storage::{DirectoryLock, RealDisk};

/// The marker, an empty file.
pub(super) const MARKER_FILE: &str = "RESTORING";

/// Refuses a directory with the marker.
pub(crate) fn check_not_restoring(directory: &Path) -> Result<(), StartErrorCause> {
    if !directory.join(MARKER_FILE).exists() {
        return Ok(());
    }
    let text = "its restore has not written all files yet: repeat the same `synod backup restore`, which \
                continues. To serve keys first, delete the directory, and restore with --keys-first";
    Err(StartErrorCause::Directory(io::Error::other(text)))
}

pub(super) fn create_marker(directory: &Path) -> io::Result<()> {
    File::create(directory.join(MARKER_FILE))?.sync_all()?;
    File::open(directory)?.sync_all()
}

impl FirstMember {
    /// The cluster that an interrupted restore of this member has left; `None` if the directory is empty.
    ///
    /// # Errors
    /// The directory has anything else.
    pub fn unfinished(&self) -> Result<Option<RestoredCluster>, RestoreError> {
        let root = &self.data_directory;
        if root.join(MARKER_FILE).exists()
            && let Some(identity) = self.identity()?
            && let Some(record) = identity.bootstrap
            && record.restored_from == Some(self.restored_from)
            && record.consensus == self.consensus
            && record.member(&self.name).is_some_and(|it| it.peer_url == self.peer_url)
        {
            return Ok(Some(RestoredCluster { cluster: record.cluster, store: identity.store }));
        }
        check_empty(root).map(|()| None)
    }

    /// Starts the member of a directory that waits for its files. Nothing can connect to it.
    ///
    /// # Errors
    /// As [`Node::start`].
    pub async fn start_for_files(&self, services: &[&'static Service]) -> Result<Node, StartError> {
        let config = NodeConfig {
            consensus: self.consensus,
            initial_cluster: [(self.name.clone(), self.peer_url.clone())].into(),
            peer_urls: vec![self.peer_url.clone()],
            ..NodeConfig::new(&self.name, &self.data_directory, services)
        };
        let failed = |cause| StartError { data_directory: self.data_directory.clone(), cause };
        start_node(config, Vec::new()).await.map_err(failed)
    }

    /// Lets nodes start in the directory, once its files are back and its node has stopped.
    ///
    /// # Errors
    /// The directory is in use, or cannot be written.
    pub fn finish_files(&self) -> Result<(), RestoreError> {
        let root = &self.data_directory;
        let _lock = DirectoryLock::acquire(root).map_err(RestoreError::Lock)?;
        let identity = self.identity()?.ok_or_else(|| RestoreError::NotEmpty(root.clone()))?;
        let disk = RealDisk::open(root).map_err(RestoreError::Directory)?;
        // The first start with peers still has to rule out other restores.
        IdentityFile::create(Arc::new(disk), Identity { installed: false, ..identity })
            .map_err(RestoreError::Identity)?;
        fs::remove_file(root.join(MARKER_FILE))
            .and_then(|()| File::open(root)?.sync_all())
            .map_err(RestoreError::Directory)
    }

    fn identity(&self) -> Result<Option<Identity>, RestoreError> {
        let disk = RealDisk::open(&self.data_directory).map_err(RestoreError::Directory)?;
        IdentityFile::peek(&disk).map_err(RestoreError::Identity)
    }
}
