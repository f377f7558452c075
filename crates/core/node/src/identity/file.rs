//! The identity file on a disk.

use super::{Identity, IdentityFormatError};
use crate::bootstrap::BootstrapRecord;
use crate::cluster_version::ClusterVersion;
use bytes::Bytes;
use std::fmt;
use std::io;
use std::sync::Arc;
use synod_consensus::{Protocol, StoreId};
use synod_storage::{Disk, DiskFile};
use synod_transport::limits::STARTS_MAX;

/// The file's name, in the data directory.
pub const IDENTITY_FILE: &str = "IDENTITY";

/// The file in which new content is prepared before it replaces the identity.
const PREPARED_FILE: &str = "IDENTITY.new";

/// The log's directory. If it holds files, there must be an identity.
const LOG_DIRECTORY: &str = synod_group_host::paths::LOG_DIRECTORY;

/// Larger than any identity: a bootstrap record of 64 members, each with a name and a URL.
const FILE_BYTES_MAX: u64 = 128 << 10;

/// Why a data directory cannot be used by this node. The directory is unchanged, except after
/// [`IdentityError::Io`]: then it holds the old identity or the new one.
#[derive(Debug)]
pub enum IdentityError {
    /// The disk refused an operation.
    Io {
        /// The operation.
        operation: &'static str,
        /// The error of the operating system.
        error: io::Error,
    },
    /// The file cannot be read as an identity.
    Format(IdentityFormatError),
    /// There is data, but no identity.
    DataWithoutIdentity,
    /// The directory belongs to a node of another name.
    OtherName {
        /// The name in the identity.
        was: String,
        /// The configured name.
        now: String,
    },
    /// The directory was created with another consensus protocol.
    OtherConsensus {
        /// The protocol in the identity.
        was: Protocol,
        /// The configured protocol.
        now: Protocol,
    },
}

impl fmt::Display for IdentityError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io { operation, error } => {
                write!(f, "cannot {operation} {IDENTITY_FILE}: {error}")
            }
            Self::Format(IdentityFormatError::Version(found)) => write!(
                f,
                "{IDENTITY_FILE} has format version {found}, which this release cannot read: use \
                 the release that wrote it, or another --data-dir"
            ),
            Self::Format(IdentityFormatError::ClusterVersion(found)) => write!(
                f,
                "it belongs to a cluster of version {found}, which this release does not know: use \
                 the release that the other nodes run"
            ),
            Self::Format(error) => write!(
                f,
                "{IDENTITY_FILE} cannot be read: {error}. Only this file identifies the store: \
                 restore it, or replace this member by one with a new name and an empty --data-dir"
            ),
            Self::DataWithoutIdentity => write!(
                f,
                "there is a log but no {IDENTITY_FILE}: the directory is incomplete. If `synod backup \
                 restore` was interrupted, empty the directory and repeat it. Otherwise restore the \
                 file, or choose another --data-dir"
            ),
            Self::OtherName { was, now } => write!(
                f,
                "it belongs to node {was}, not {now}: start it with --name {was}, or choose \
                 another --data-dir"
            ),
            Self::OtherConsensus { was, now } => write!(
                f,
                "it was created with --consensus {was}, not {now}: a cluster keeps its protocol. \
                 Start it with --consensus {was}, or choose another --data-dir"
            ),
        }
    }
}

impl std::error::Error for IdentityError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Io { error, .. } => Some(error),
            Self::Format(error) => Some(error),
            Self::DataWithoutIdentity | Self::OtherName { .. } | Self::OtherConsensus { .. } => {
                None
            }
        }
    }
}

/// The current identity, and the file that stores it.
#[derive(Debug)]
pub struct IdentityFile {
    disk: Arc<dyn Disk>,
    identity: Identity,
}

impl IdentityFile {
    /// Reads a directory's identity without changing it; `None` if the directory was never used.
    ///
    /// # Errors
    /// See [`IdentityError`].
    pub fn peek(disk: &dyn Disk) -> Result<Option<Identity>, IdentityError> {
        let file = match disk.open(IDENTITY_FILE) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(IdentityError::Io { operation: "open", error }),
        };
        let raw = read_whole(file.as_ref())
            .map_err(|error| IdentityError::Io { operation: "read", error })?;
        Identity::decode(raw).map(Some).map_err(IdentityError::Format)
    }

    /// Starts a new incarnation of the directory's store, durably. `store_draw` is drawn at random for
    /// each start, and identifies it. It is also the store id of a directory that was never used.
    ///
    /// # Errors
    /// See [`IdentityError`].
    pub fn start(
        disk: Arc<dyn Disk>,
        name: &str,
        consensus: Protocol,
        store_draw: StoreId,
    ) -> Result<Self, IdentityError> {
        let mut identity = match Self::peek(disk.as_ref())? {
            Some(identity) => next_incarnation(identity, name, consensus)?,
            None => first_incarnation(disk.as_ref(), name, consensus, store_draw)?,
        };
        identity.starts.insert(0, store_draw.0);
        identity.starts.truncate(STARTS_MAX);
        let file = Self { disk, identity };
        file.save()?;
        Ok(file)
    }

    /// Writes the identity of a directory that has none, durably.
    ///
    /// # Errors
    /// The disk refused an operation.
    pub fn create(disk: Arc<dyn Disk>, identity: Identity) -> Result<Self, IdentityError> {
        let file = Self { disk, identity };
        file.save()?;
        Ok(file)
    }

    /// The current identity.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Writes the bootstrap record into the identity, durably. The cluster has at least the version
    /// that it began with.
    ///
    /// # Errors
    /// The disk refused an operation. The directory belongs to the cluster, or still to none.
    ///
    /// # Panics
    /// If the directory belongs to another cluster.
    pub fn save_bootstrap_record(&mut self, record: &BootstrapRecord) -> Result<(), IdentityError> {
        let known = self.identity.bootstrap.get_or_insert_with(|| record.clone());
        assert_eq!(known, record, "a store belongs to one cluster for life");
        let version = &mut self.identity.cluster_version;
        *version = record.cluster_version.max(*version);
        self.save()
    }

    /// Makes the directory that of member `store` of a running cluster, durably.
    ///
    /// # Errors
    /// The disk refused an operation. The directory belongs to the cluster, or still to none.
    ///
    /// # Panics
    /// If the directory belongs to a cluster.
    pub fn save_joined(
        &mut self,
        store: StoreId,
        record: &BootstrapRecord,
        version: ClusterVersion,
    ) -> Result<(), IdentityError> {
        assert!(self.identity.bootstrap.is_none(), "a store belongs to one cluster for life");
        self.identity.store = store;
        self.identity.cluster_version = version;
        self.save_bootstrap_record(record)
    }

    /// Notes in the identity, durably, that the log has the first records of the groups.
    ///
    /// # Errors
    /// The disk refused an operation. The note may be there or not.
    pub fn save_installed(&mut self) -> Result<(), IdentityError> {
        assert!(self.identity.bootstrap.is_some(), "only a bootstrapped cluster has groups");
        self.identity.installed = true;
        self.save()
    }

    /// Writes the cluster's version into the identity, durably. Releases that do not support it
    /// refuse the directory from then on.
    ///
    /// # Errors
    /// The disk refused an operation. The identity has the version or not.
    pub fn save_cluster_version(&mut self, version: ClusterVersion) -> Result<(), IdentityError> {
        assert!(version >= self.identity.cluster_version, "a cluster's version never falls");
        self.identity.cluster_version = version;
        self.save()
    }

    /// Makes the store the only member of a cluster that continues its lost one, durably. Its next
    /// start makes it the only voter of every group.
    ///
    /// # Errors
    /// The disk refused an operation. The directory belongs to one of the two clusters.
    pub fn save_continued(&mut self, record: BootstrapRecord) -> Result<(), IdentityError> {
        self.identity.cluster_version = record.cluster_version;
        self.identity.bootstrap = Some(record);
        self.identity.installed = false;
        self.save()
    }

    fn save(&self) -> Result<(), IdentityError> {
        replace(self.disk.as_ref(), &self.identity.encode())
    }
}

fn next_incarnation(
    mut identity: Identity,
    name: &str,
    consensus: Protocol,
) -> Result<Identity, IdentityError> {
    if identity.name != name {
        return Err(IdentityError::OtherName { was: identity.name, now: name.to_owned() });
    }
    if identity.consensus != consensus {
        return Err(IdentityError::OtherConsensus { was: identity.consensus, now: consensus });
    }
    identity.incarnation += 1;
    Ok(identity)
}

fn first_incarnation(
    disk: &dyn Disk,
    name: &str,
    consensus: Protocol,
    store: StoreId,
) -> Result<Identity, IdentityError> {
    assert_ne!(store, StoreId::NONE, "the host draws until it is not zero");
    if disk.list(LOG_DIRECTORY).is_ok_and(|files| !files.is_empty()) {
        return Err(IdentityError::DataWithoutIdentity);
    }
    Ok(Identity {
        store,
        incarnation: 1,
        consensus,
        name: name.to_owned(),
        bootstrap: None,
        installed: false,
        cluster_version: ClusterVersion::V1,
        starts: Vec::new(),
    })
}

fn read_whole(file: &dyn DiskFile) -> io::Result<Bytes> {
    let length = file.length()?.min(FILE_BYTES_MAX);
    file.read_at(0, usize::try_from(length).expect("the limit fits"))
}

/// Replaces the file by a rename, so that it is the old one or the new one at any moment.
fn replace(disk: &dyn Disk, content: &[u8]) -> Result<(), IdentityError> {
    let io = |operation| move |error| IdentityError::Io { operation, error };
    match disk.remove(PREPARED_FILE) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return Err(io("remove the old draft of")(error));
        }
        _ => {}
    }
    let file = disk.create(PREPARED_FILE).map_err(io("prepare"))?;
    file.write_at(0, content).map_err(io("write"))?;
    file.sync_data().map_err(io("sync"))?;
    disk.rename(PREPARED_FILE, IDENTITY_FILE).map_err(io("replace"))?;
    disk.sync_directory("").map_err(io("sync the directory of"))
}

#[cfg(test)]
#[path = "file_tests.rs"]
mod tests;
