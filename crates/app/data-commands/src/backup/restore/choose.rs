//! Finds the backup that a restore reads.

use super::Restore;
use crate::backup::create::cluster_id;
use crate::backup::location::Location;
use crate::backup::refused;
use synod_backup::repository::Choice;
use synod_backup::{Backup, BackupDirectory, BackupError};
use synod_cli::connection::Cluster;
use synod_cli::problem::Problem;

impl Restore {
    /// The backup of `--backup` or `--at`, or else the newest. `newest` finds that in a directory, which may have several origins.
    /// In a store, those of the `running` cluster come first.
    pub(super) async fn choose(
        &self,
        running: Option<&Cluster>,
        newest: impl FnOnce(&BackupDirectory) -> Result<Backup, BackupError>,
    ) -> Result<Backup, Problem> {
        let chosen = match (&self.source, self.backup.as_deref()) {
            (Location::Local(_), _) if self.from_cluster.is_some() => {
                return Err(Problem::Usage(
                    "--from-cluster is for s3://; in a directory, choose with --backup".to_owned(),
                ));
            }
            (Location::Local(path), Some(name)) => BackupDirectory::at(path).open(name),
            (Location::Local(path), None) => newest(&BackupDirectory::at(path).until(self.at)),
            (Location::Store(bucket), name) => {
                let (store, key, at_ms) = (
                    self.store.open(bucket)?,
                    self.store.needed_key()?,
                    self.at.unwrap_or(u64::MAX),
                );
                let of = |cluster| store.choose(&key, Choice::OfCluster { cluster, at_ms });
                match (name, self.from_cluster, running) {
                    (Some(name), ..) => store.choose(&key, Choice::Named(name)),
                    (_, Some(cluster), _) => of(cluster),
                    (.., None) => store.choose(&key, Choice::At(at_ms)),
                    (.., Some(running)) => match of(cluster_id(running).await?) {
                        Err(BackupError::NoPoint { .. }) => store.choose(&key, Choice::At(at_ms)),
                        own => own,
                    },
                }
            }
        };
        if let (Location::Store(_), Err(error @ BackupError::SeveralOrigins { .. })) =
            (&self.source, &chosen)
        {
            return Err(Problem::Refused(format!("{error}, or a cluster with --from-cluster ID")));
        }
        let backup = chosen.map_err(refused)?;
        backup.be_patient();
        for (part, time) in backup.stale_parts() {
            eprintln!(
                "WARNING: {} has the {part} as of {time}, when it could last be read, so it can have half a commit. `--at {time}` chooses the backup of that time",
                backup.name()
            );
        }
        Ok(backup)
    }
}
