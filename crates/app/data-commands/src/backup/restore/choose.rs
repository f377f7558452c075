//! Finds the backup that a restore reads.

use super::Restore;
use crate::backup::location::Location;
use crate::backup::refused;
use synod_backup::repository::Choice;
use synod_backup::{Backup, BackupDirectory, BackupError};
use synod_cli::problem::Problem;

impl Restore {
    /// The backup of `--backup` or `--at`, or else the newest. `newest` finds that in a directory, which may have several origins.
    pub(super) fn choose(
        &self,
        newest: impl FnOnce(&BackupDirectory) -> Result<Backup, BackupError>,
    ) -> Result<Backup, Problem> {
        let at_ms = self.at.unwrap_or(u64::MAX);
        let chosen = match (&self.source, self.backup.as_deref()) {
            (Location::Local(path), Some(name)) => BackupDirectory::at(path).open(name),
            (Location::Local(path), None) => newest(&BackupDirectory::at(path).until(self.at)),
            (Location::Store(bucket), name) => self
                .store
                .open(bucket)?
                .choose(&self.store.needed_key()?, name.map_or(Choice::At(at_ms), Choice::Named)),
        };
        let backup = chosen.map_err(refused)?;
        for (part, time) in backup.stale_parts() {
            eprintln!(
                "WARNING: {} has the {part} as of {time}, when it could last be read, so it can have half a commit. `--at {time}` chooses the backup of that time",
                backup.name()
            );
        }
        Ok(backup)
    }
}
