//! Chooses the backup to restore when the operator names none. One directory may hold backups of several origins.

use crate::{Backup, BackupDirectory, BackupError, Manifest, Part};

impl BackupDirectory {
    /// The newest backup of a whole cluster. If the directory has backups of one key space and nothing else, the newest of
    /// those.
    ///
    /// # Errors
    /// There is none, there are several origins to choose from, or a newer manifest cannot be read.
    pub fn newest_cluster(&self) -> Result<Backup, BackupError> {
        let of_cluster = self.newest(|it| it.origin().is_cluster().then(|| it.first()))?;
        let chosen = match of_cluster {
            Some(backup) => Some(backup),
            None => self.newest(|manifest| Some(manifest.first()))?,
        };
        if chosen.is_none()
            && self.until.is_some()
            && let Some(oldest) = self.list()?.into_iter().next()
        {
            return Err(BackupError::NoPoint {
                path: self.path().to_owned(),
                oldest: Some(oldest),
            });
        }
        chosen.ok_or_else(|| BackupError::NotFound { path: self.manifest_path("*") })
    }

    /// The newest backup with the secrets of a cluster.
    pub(crate) fn newest_with_secrets(&self, cluster: u64) -> Result<Backup, BackupError> {
        let newest = self.newest(|it| {
            let is_own = it.cluster.id == cluster && it.origin().is_cluster();
            (is_own && it.key_id().is_some()).then(|| it.first())
        })?;
        newest.ok_or_else(|| BackupError::NotFound { path: self.manifest_path("*") })
    }

    /// The newest backup that has the key space of this name.
    ///
    /// # Errors
    /// As [`BackupDirectory::newest_cluster`].
    pub fn newest_with(&self, key_space: &str) -> Result<Backup, BackupError> {
        let none =
            || BackupError::NoKeySpace { path: self.path().to_owned(), name: key_space.to_owned() };
        self.newest(|manifest| manifest.key_space(key_space))?.ok_or_else(none)
    }

    /// The newest backup that has files.
    ///
    /// # Errors
    /// As [`BackupDirectory::newest_cluster`].
    pub fn newest_with_files(&self) -> Result<Backup, BackupError> {
        let newest = self.newest(|it| it.files.is_some().then(|| it.first()))?;
        newest.ok_or_else(|| BackupError::NoFiles { path: self.path().to_owned() })
    }

    /// The backup with the newest state of a wanted part, if each such part continues the one before it.
    fn newest(
        &self,
        wanted: impl Fn(&Manifest) -> Option<&Part>,
    ) -> Result<Option<Backup>, BackupError> {
        let (mut newest, mut unreadable) = (None::<Backup>, None);
        for name in self.list()? {
            let backup = match self.listed(&name) {
                Ok(backup) => backup,
                Err(error) => {
                    unreadable = Some(error);
                    continue;
                }
            };
            let is_early = self.until.as_ref().is_none_or(|until| backup.manifest.time <= *until);
            let Some(part) = wanted(&backup.manifest).filter(|_| is_early) else { continue };
            if let Some(older) = &newest
                && let Some(before) = wanted(&older.manifest)
                && !continues((&backup.manifest, part), (&older.manifest, before))
            {
                let origins = [describe(older, before), describe(&backup, part)];
                return Err(BackupError::SeveralOrigins { path: self.path().to_owned(), origins });
            }
            // A backup of a stopped member may have an older state than one that was made before it.
            let is_behind = newest.as_ref().is_some_and(|older| {
                wanted(&older.manifest).is_some_and(|before| {
                    older.manifest.origin_of(before) == backup.manifest.origin_of(part)
                        && before.source.applied > part.source.applied
                })
            });
            if !is_behind {
                (newest, unreadable) = (Some(backup), None);
            }
        }
        // It may be the one that is wanted.
        if let Some(error) = unreadable {
            return Err(error);
        }
        newest.map(|backup| self.open(&backup.name)).transpose()
    }
}

/// Whether a part is of the same data as an older one: in the same cluster, or in one that was restored or recovered
/// from it.
fn continues((newer, part): (&Manifest, &Part), (older, before): (&Manifest, &Part)) -> bool {
    let is_same = match (part.name(), before.name()) {
        (Some(name), Some(before)) => name == before,
        _ => part.source.group == before.source.group,
    };
    let id = older.cluster.id;
    is_same && (newer.cluster.id == id || newer.cluster.predecessor == Some(id))
}

fn describe(backup: &Backup, part: &Part) -> String {
    let (cluster, name) = (backup.manifest.cluster.id, &backup.name);
    match backup.manifest.origin_of(part).is_cluster() {
        true => format!("cluster {cluster:x} ({name})"),
        false => format!("{part} of cluster {cluster:x} ({name})"),
    }
}
