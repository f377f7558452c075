//! Finds the backup that a restore reads.

use crate::calls::cluster_id;
use crate::{Error, Reporter};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use synod_backup::repository::{Choice, RecoveryKey, Store};
use synod_backup::{Backup, BackupDirectory, BackupError};
use synod_client::Client;

/// Where backups are.
pub enum Source {
    /// A directory, with the recovery key if there is one.
    Directory(BackupDirectory),
    /// A folder in a store.
    Store {
        /// The folder.
        store: Store,
        /// The key of its backups.
        key: RecoveryKey,
        /// Only the backups of this cluster.
        cluster: Option<u64>,
    },
}

/// The backups of one place, and the operator's choice among them.
pub struct Backups {
    /// The place.
    pub source: Source,
    /// The backup with this name.
    pub name: Option<String>,
    /// Or else the last one up to this time, in milliseconds since 1970.
    pub at_ms: Option<u64>,
}

impl Backups {
    /// The backup for a new cluster.
    ///
    /// # Errors
    /// There is no such backup, or it cannot be opened.
    pub async fn choose_cluster(&self, reporter: Reporter) -> Result<Backup, Error> {
        self.choose(None, BackupDirectory::newest_cluster, reporter).await
    }

    /// Whether the operator has chosen, instead of taking the newest.
    pub(crate) fn is_chosen(&self) -> bool {
        self.name.is_some() || self.at_ms.is_some()
    }

    /// `newest` finds the default in a directory, which may have several origins. In a store, the backups of the `running` cluster
    /// come first.
    pub(crate) async fn choose(
        &self,
        running: Option<&Client>,
        newest: impl FnOnce(&BackupDirectory) -> Result<Backup, BackupError>,
        reporter: Reporter,
    ) -> Result<Backup, Error> {
        let backup = match (&self.source, self.name.as_deref()) {
            (Source::Directory(directory), Some(name)) => directory.open(name)?,
            (Source::Directory(directory), None) => newest(&directory.clone().until(self.at_ms))?,
            (Source::Store { store, key, .. }, Some(name)) => {
                store.choose(key, Choice::Named(name))?
            }
            (Source::Store { store, key, cluster }, None) => {
                self.newest_in(store, key, *cluster, running).await?
            }
        };
        backup.be_patient();
        for (part, time) in backup.stale_parts() {
            reporter.warn(format!(
                "{} has the {part} as of {time}, when it could last be read, so it can have half a commit. `--at {time}` chooses the backup of that time",
                backup.name()
            ));
        }
        Ok(backup)
    }

    async fn newest_in(
        &self,
        store: &Store,
        key: &RecoveryKey,
        cluster: Option<u64>,
        running: Option<&Client>,
    ) -> Result<Backup, Error> {
        let at_ms = self.at_ms.unwrap_or(u64::MAX);
        let of = |cluster| store.choose(key, Choice::OfCluster { cluster, at_ms });
        let chosen = match (cluster, running) {
            (Some(cluster), _) => of(cluster),
            (None, None) => store.choose(key, Choice::At(at_ms)),
            (None, Some(running)) => match of(cluster_id(running).await?) {
                Err(BackupError::NoPoint { .. }) => store.choose(key, Choice::At(at_ms)),
                own => own,
            },
        };
        match chosen {
            Err(BackupError::SeveralOrigins { .. }) => Err(several_clusters(store, at_ms)?),
            chosen => Ok(chosen?),
        }
    }
}

/// Names every cluster, because the one with the newest data need not be among those that have run at the same time.
fn several_clusters(store: &Store, at_ms: u64) -> Result<Error, BackupError> {
    let mut points = store.points()?;
    points.retain(|point| point.time_ms <= at_ms);
    points.sort_by_key(|point| Reverse(point.time_ms));
    let mut named = BTreeSet::new();
    points.retain(|point| named.insert(point.cluster));
    let clusters: Vec<String> =
        points.iter().map(|point| format!("{:016x} ({point})", point.cluster)).collect();
    Ok(Error::Refused(format!(
        "{} has backups of different origins, some of which have run at the same time. These are the clusters with their \
         last backups, the newest first: {}. Choose one with --from-cluster ID, or a backup with --backup NAME",
        store.location(),
        clusters.join(", ")
    )))
}
