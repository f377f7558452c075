//! Creates the data directory of a new cluster whose key space begins with the state of a backup.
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
mod state;

pub use error::RestoreError;
pub use history::History;
pub use state::RestoredRecord;

use crate::bootstrap::{BootstrapMember, BootstrapRecord};
use crate::cluster_version::ClusterVersion;
use crate::identity::{Identity, IdentityFile};
use crate::paths::{ENGINE_DIRECTORY, LOG_DIRECTORY};
use crate::random;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use synod_auth::Accounts;
use synod_consensus::{Ballot, GroupId, LogIndex, Protocol, SnapshotMeta, StoreId};
use synod_storage::{
    DirectoryLock, Disk, Engine, Generation, Log, LogIdentity, LogOptions, LsmEngine, LsmOptions,
    RealDisk, Record,
};
use synod_transport::ClusterId;

/// The generation of the restored state.
const GENERATION: Generation = 1;

/// Files that an empty directory may have: that of a file system, and that of a lock.
const MEANINGLESS_FILES: [&str; 2] = ["lost+found", "LOCK"];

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
    /// Creates the data directory with the state that `import` writes to the engine. After an error the
    /// directory is empty again.
    fn create(
        &self,
        import: impl FnOnce(&Arc<dyn Engine>) -> Result<LogIndex, RestoreError>,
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
            for directory in [LOG_DIRECTORY, ENGINE_DIRECTORY] {
                // Without an identity, what remains is refused by every node.
                let _ = fs::remove_dir_all(root.join(directory));
            }
        }
        created
    }

    fn fill(
        &self,
        disk: Arc<dyn Disk>,
        bootstrap: BootstrapRecord,
        import: impl FnOnce(&Arc<dyn Engine>) -> Result<LogIndex, RestoreError>,
    ) -> Result<RestoredCluster, RestoreError> {
        let (cluster, store) = (bootstrap.cluster, bootstrap.members[0].store);
        let log_identity =
            LogIdentity { store, seed: random::draw().map_err(RestoreError::Directory)? };
        let options = LogOptions::default();
        let (mut log, _) = Log::open(Arc::clone(&disk), LOG_DIRECTORY, options, log_identity)
            .map_err(|error| RestoreError::Log(error.to_string()))?;
        let engine = self.data_directory.join(ENGINE_DIRECTORY);
        let engine = LsmEngine::open(&engine, &LsmOptions::default());
        let engine: Arc<dyn Engine> = Arc::new(engine.map_err(RestoreError::engine)?);
        let applied = import(&engine)?;
        let accounts = accounts::write(&engine, &self.accounts)?;
        engine.flush().map_err(RestoreError::engine)?;
        let first = |group, index| {
            let membership = bootstrap.membership();
            let meta = SnapshotMeta { index, ballot: Ballot::ZERO, membership };
            Record::Install(group, meta, GENERATION)
        };
        let records = [first(GroupId::META, accounts), first(GroupId::DEFAULT, applied)];
        log.append(&records)
            .and_then(|_| log.sync())
            .map_err(|error| RestoreError::Log(error.to_string()))?;
        let identity = Identity {
            store,
            incarnation: 1,
            consensus: self.consensus,
            name: self.name.clone(),
            cluster_version: bootstrap.cluster_version,
            bootstrap: Some(bootstrap),
            installed: true,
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
            restored_from: None,
        };
        // What cannot be decoded must not be written.
        BootstrapRecord::decode(record.encode()).map_err(RestoreError::Member)
    }
}

fn check_empty(directory: &Path) -> Result<(), RestoreError> {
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
