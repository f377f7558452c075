//! Creates the data directory of a new cluster whose key spaces begin with the states of a backup.
//!
//! The cluster has one member and a new id. Further members join it as they join any other.
//!
//! # Invariants
//! - Nothing is written to a directory that has files.
//! - The identity is written last. Until then there is a log without an identity, with which no node
//!   starts.
//! - The log begins after an entry that the state contains. So members that join receive the state, and
//!   never apply the log to an empty one.

mod accounts;
mod error;
mod history;
mod inventories;
mod service;
mod state;
mod unfinished;

pub(crate) use accounts::account_commands;
pub use error::RestoreError;
pub use history::History;
pub use inventories::Inventories;
pub use service::RestoredService;
pub(crate) use state::import_state;
pub use state::{DetachedState, RestoredKeySpace, RestoredRecord, RestoredState};
pub(crate) use unfinished::check_not_restoring;

use crate::bootstrap::{BootstrapMember, BootstrapRecord, RestoredFrom};
use crate::cluster_version::ClusterVersion;
use crate::data::{LOST_AND_FOUND, has_chunks};
use crate::identity::{IDENTITY_FILE, Identity, IdentityFile};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use synod_access::ClusterKind;
use synod_auth::{Accounts, Realm};
use synod_catalog::set_restore_pending;
use synod_consensus::{Ballot, GroupId, LogIndex, Protocol, SnapshotMeta, StoreId};
use synod_group_host::paths::{ENGINE_DIRECTORY, GROUPS_DIRECTORY, LOG_DIRECTORY};
use synod_group_host::{Engines, random};
use synod_mvcc::{Command, KeySpace, Put};
use synod_pacer::Pacer;
use synod_storage::{
    DirectoryLock, Disk, Generation, Log, LogIdentity, LogOptions, LsmOptions, RealDisk, Record,
};
use synod_transport::ClusterId;

/// The generation of the restored state.
const GENERATION: Generation = 1;

/// Files that an empty directory may have: that of a file system, that of a lock, and a restore's own.
const MEANINGLESS_FILES: [&str; 3] = [LOST_AND_FOUND, "LOCK", unfinished::DOWNLOADS_DIRECTORY];

/// The first member of a new cluster.
#[derive(Clone, Debug)]
pub struct FirstMember {
    /// The node's name.
    pub name: String,
    /// The data directory, which must be empty or missing.
    pub data_directory: PathBuf,
    /// The consensus protocol of the cluster.
    pub consensus: Protocol,
    /// Where other nodes will reach the node.
    pub peer_url: String,
    /// The users, roles and rights of the cluster.
    pub accounts: Accounts,
    /// The backup, by which other restores of it are recognized.
    pub restored_from: RestoredFrom,
    /// Whether files follow. No node starts in the directory then until [`FirstMember::finish`].
    pub awaits_files: bool,
    /// Whether the cluster begins without files that the old one had. It reports a pending restore then.
    pub lacks_files: bool,
    /// Further keys of group 0, with their values.
    pub records: Vec<(Bytes, Bytes)>,
    /// The version whose defaults the original had, if the backup says so. Otherwise the backup may have what only the defaults
    /// of older releases keep.
    pub defaults_version: Option<u32>,
    /// Gets the inventory of each state as it was imported.
    pub inventories: Option<Inventories>,
}

/// A directory that is being filled.
struct Filling {
    store: StoreId,
    engines: Engines,
    meta: KeySpace,
    /// The last entry that the state of each group contains, except for group 0.
    applied: BTreeMap<GroupId, LogIndex>,
    inventories: Option<Inventories>,
}

/// A cluster that was created from a backup.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RestoredCluster {
    /// The id of the new cluster.
    pub cluster: ClusterId,
    /// The id of its member.
    pub store: StoreId,
}

impl FirstMember {
    /// Creates the data directory with the states that `import` writes. After an error the
    /// directory is empty again.
    fn create(
        &self,
        import: impl FnOnce(&mut Filling) -> Result<(), RestoreError>,
    ) -> Result<RestoredCluster, RestoreError> {
        let root = &self.data_directory;
        check_empty(root)?;
        let record = self.bootstrap_record()?;
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(root).map_err(RestoreError::Directory)?);
        let _lock = DirectoryLock::acquire(root).map_err(RestoreError::Lock)?;
        // Another process may have filled it before the lock was taken.
        check_empty(root)?;
        let created = self.fill(disk, record, import);
        if created.is_err() {
            for directory in [LOG_DIRECTORY, ENGINE_DIRECTORY, GROUPS_DIRECTORY] {
                // Without an identity, what remains is refused by every node.
                let _ = fs::remove_dir_all(root.join(directory));
            }
            let _ = fs::remove_file(root.join(unfinished::MARKER_FILE));
        }
        created
    }

    fn fill(
        &self,
        disk: Arc<dyn Disk>,
        bootstrap: BootstrapRecord,
        import: impl FnOnce(&mut Filling) -> Result<(), RestoreError>,
    ) -> Result<RestoredCluster, RestoreError> {
        let (cluster, store) = (bootstrap.cluster, bootstrap.members[0].store);
        let log_identity =
            LogIdentity { store, seed: random::draw().map_err(RestoreError::Directory)? };
        let options = LogOptions::default();
        let (mut log, _) = Log::open(Arc::clone(&disk), LOG_DIRECTORY, options, log_identity)
            .map_err(|error| RestoreError::Log(error.to_string()))?;
        let engines = Engines::open(&self.data_directory, LsmOptions::default(), Pacer::default())
            .map_err(|failure| RestoreError::engine(failure.error))?;
        engines.allow_blobs();
        engines.allow_extents();
        let engine = engines.of(GroupId::META).map_err(RestoreError::engine)?;
        let meta = KeySpace::open(Arc::clone(&engine), GroupId::META, GENERATION)
            .map_err(RestoreError::engine)?;
        let mut filling = Filling {
            store,
            engines,
            meta,
            applied: BTreeMap::new(),
            inventories: self.inventories.clone(),
        };
        import(&mut filling)?;
        filling.write_accounts(Realm::Cluster, &self.accounts)?;
        for (key, value) in self.records.iter().cloned() {
            history::apply(&mut filling.meta, &Command::Put(Put { key, value, ..Put::default() }))?;
        }
        if self.lacks_files {
            history::apply(&mut filling.meta, &set_restore_pending(true))?;
        }
        filling.applied.insert(GroupId::META, filling.meta.applied());
        engine.flush().map_err(RestoreError::engine)?;
        let first = |(group, index)| {
            let membership = bootstrap.membership();
            let meta = SnapshotMeta { index, ballot: Ballot::ZERO, membership };
            Record::Install(group, meta, GENERATION)
        };
        let records = filling.applied.into_iter().map(first).collect::<Vec<_>>();
        log.append(&records)
            .and_then(|_| log.sync())
            .map_err(|error| RestoreError::Log(error.to_string()))?;
        if self.awaits_files {
            unfinished::create_marker(&self.data_directory).map_err(RestoreError::Directory)?;
        }
        let identity = Identity {
            store,
            incarnation: 1,
            consensus: self.consensus,
            name: self.name.clone(),
            cluster_version: bootstrap.cluster_version,
            bootstrap: Some(bootstrap),
            // Until the node has made sure that no listed peer is another restore.
            installed: false,
            starts: Vec::new(),
        };
        IdentityFile::create(disk, identity).map_err(RestoreError::Identity)?;
        Ok(RestoredCluster { cluster, store })
    }

    fn bootstrap_record(&self) -> Result<BootstrapRecord, RestoreError> {
        let draw = || random::draw().map_err(RestoreError::Directory);
        let record = BootstrapRecord {
            cluster: ClusterId(draw()?),
            consensus: self.consensus,
            members: vec![BootstrapMember {
                name: self.name.clone(),
                store: StoreId(draw()?),
                peer_url: self.peer_url.clone(),
            }],
            cluster_version: ClusterVersion::NEWEST,
            // The lost cluster may still run elsewhere, as the source of a copy.
            continues: ClusterId::NONE,
            absent: Vec::new(),
            restored_from: Some(self.restored_from),
            kind: self.defaults_version.map_or(ClusterKind::Upgraded, ClusterKind::Continued),
        };
        // What cannot be decoded must not be written.
        BootstrapRecord::decode(record.encode()).map_err(RestoreError::Member)
    }
}

fn check_empty(directory: &Path) -> Result<(), RestoreError> {
    let has_member = directory.join(IDENTITY_FILE).exists();
    if !has_member && has_chunks(directory).map_err(RestoreError::Directory)? {
        return Err(RestoreError::HasChunks(directory.to_owned()));
    }
    let files = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        files => files.map_err(RestoreError::Directory)?,
    };
    for file in files {
        let name = file.map_err(RestoreError::Directory)?.file_name();
        if !MEANINGLESS_FILES.iter().any(|known| name == *known) {
            return Err(RestoreError::NotEmpty(directory.to_owned()));
        }
    }
    Ok(())
}
