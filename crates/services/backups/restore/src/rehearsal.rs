//! Restores a backup into a temporary place, and compares the result with the cluster's own counts and digests.

use crate::{ClusterRestore, Error, NewMember, Reporter, Secrets};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use synod_api::synod::backup::v1::GroupInventory;
use synod_backup::Backup;
use synod_backup::repository::RestoreSize;
use synod_catalog::Service;
use synod_files_server::MasterKeys;
use synod_mvcc::{Inventory, RevisionPolicy};
use synod_node::{Inventories, reserves_of_node};
use synod_storage::{DirectoryLock, Space};

/// The records of one part in the cluster, and after the restore.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// The name of the part.
    pub part: String,
    /// What the cluster had.
    pub saved: Option<Inventory>,
    /// What the restore has written.
    pub restored: Option<Inventory>,
}

impl Comparison {
    /// Whether the restore has written what the cluster had.
    #[must_use]
    pub fn is_equal(&self) -> bool {
        self.saved == self.restored
    }
}

/// The directory of a rehearsal. Everything that is written to it is deleted when this is dropped.
pub struct Scratch {
    path: PathBuf,
    reporter: Reporter,
    _lock: DirectoryLock,
}

impl Scratch {
    /// The name of the folder inside the operator's directory.
    const NAME: &str = "synod-rehearsal";

    /// The folder in that one for all but the lock. What a killed rehearsal has left there is deleted.
    const RESTORED: &str = "restored";

    /// Takes an empty or missing directory.
    ///
    /// # Errors
    /// It has other files, or another rehearsal uses it.
    pub fn create(directory: &Path, reporter: Reporter) -> Result<Self, Error> {
        let unusable =
            |error| Error::Refused(format!("cannot use {}: {error}", directory.display()));
        std::fs::create_dir_all(directory).map_err(unusable)?;
        for entry in std::fs::read_dir(directory).map_err(unusable)? {
            let name = entry.map_err(unusable)?.file_name();
            if name != Self::NAME && name != "lost+found" {
                return Err(Error::Refused(format!(
                    "{} is not empty: give --data-dir an empty or missing directory",
                    directory.display()
                )));
            }
        }
        let path = directory.join(Self::NAME);
        std::fs::create_dir_all(&path).map_err(unusable)?;
        let _lock = DirectoryLock::acquire(&path)
            .map_err(|error| Error::Refused(format!("another rehearsal is running: {error}")))?;
        let leftovers = path.join(Self::RESTORED);
        if leftovers.exists() {
            std::fs::remove_dir_all(leftovers).map_err(unusable)?;
        }
        Ok(Self { path, reporter, _lock })
    }

    /// Returns the free space that must remain, so that a node on the same disk refuses nothing.
    ///
    /// # Errors
    /// The restore would not leave that much.
    pub fn check_room(&self, size: RestoreSize) -> Result<u64, Error> {
        let space = Space::of(&self.path).map_err(|error| {
            Error::Refused(format!("cannot measure {}: {error}", self.path.display()))
        })?;
        let reserve_bytes = reserves_of_node(space, size.largest_group_bytes)
            .max(synod_files_server::limits::default_reserve_bytes(space));
        // An engine rewrites what it has imported.
        let needed_bytes = size.groups_bytes + size.largest_group_bytes + size.files_bytes;
        if space.free_bytes < needed_bytes + reserve_bytes {
            return Err(Error::Refused(format!(
                "the disk of {} has {} MiB free. The rehearsal needs {} MiB, above the {} MiB that a node on that \
                 disk would reserve: choose another --data-dir",
                self.path.display(),
                space.free_bytes >> 20,
                needed_bytes.div_ceil(1 << 20),
                reserve_bytes >> 20
            )));
        }
        Ok(reserve_bytes)
    }

    /// Restores a backup, starts its node without ports, and compares its data with the `saved` inventories of the cluster.
    /// Downloads leave `reserve_bytes` free.
    ///
    /// # Errors
    /// The backup cannot be restored.
    pub async fn restore(
        &self,
        backup: &Backup,
        saved: &[GroupInventory],
        reserve_bytes: u64,
        revisions: RevisionPolicy,
        services: &[&'static Service],
    ) -> Result<Vec<Comparison>, Error> {
        let secrets = Secrets::of(backup)?;
        let master_keys =
            secrets.files_keys().map(MasterKeys::parse).transpose().map_err(Error::Refused)?;
        let member = NewMember {
            name: "rehearsal".to_owned(),
            data_directory: self.path.join(Self::RESTORED).join("data"),
            disks: Vec::new(),
            // Nothing listens there.
            peer_url: "http://127.0.0.1:2380".to_owned(),
            consensus: None,
        };
        let inventories = Inventories::default();
        let mut restore =
            ClusterRestore::new(backup, &secrets, member, services, revisions, self.reporter);
        restore.master_keys = master_keys.unwrap_or_default();
        restore.reserve_bytes = reserve_bytes;
        restore.inventories = Some(inventories.clone());
        restore.run().await?;
        Ok(compare(backup, saved, &inventories.take()))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.path) {
            self.reporter.warn(format!(
                "cannot delete {}, which has the cluster's data: {error}",
                self.path.display()
            ));
        }
    }
}

fn compare(
    backup: &Backup,
    saved: &[GroupInventory],
    restored: &BTreeMap<u64, Inventory>,
) -> Vec<Comparison> {
    let saved: BTreeMap<u64, Inventory> = saved
        .iter()
        .map(|saved| (saved.group, Inventory { records: saved.records, digest: saved.digest }))
        .collect();
    let groups: BTreeSet<u64> = saved.keys().chain(restored.keys()).copied().collect();
    let comparison = |group: u64| {
        let part = backup.manifest().all_parts().find(|(part, _)| part.source.group == group);
        Comparison {
            part: part.map_or_else(|| "files".to_owned(), |(_, name)| name),
            saved: saved.get(&group).copied(),
            restored: restored.get(&group).copied(),
        }
    };
    groups.into_iter().map(comparison).collect()
}
