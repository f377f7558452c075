//! Writes the files of a backup to the disks of a new cluster's member.

use crate::files::{Verified, describe_damage};
use crate::{ClusterRestore, Error, NewMember};
use std::path::Path;
use std::time::{Duration, Instant};
use synod_access::Access;
use synod_backup::BackupError;
use synod_backup_server::inventory_of_files;
use synod_files_server::{DIRECTORY, DiskState, DiskStatus, Files, RestoreKind, Restored};
use synod_node::FirstMember;

/// The space that the restore leaves free in the data directory, in bytes. Only its own entries need room in the log.
pub(super) const RESERVE_BYTES: u64 = 256 << 20;

/// How long the node may take to elect itself and to create the group of files. It takes seconds.
pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(120);

/// How often the restore looks whether it has.
pub(super) const READY_INTERVAL: Duration = Duration::from_millis(20);

impl ClusterRestore<'_> {
    /// Whether the new member gets files. A cluster begins without those that it had only if the operator says so.
    pub(super) fn restores_files(&self) -> Result<bool, Error> {
        let (name, manifest) = (self.backup.name(), self.backup.manifest());
        if self.omissions.files {
            return Ok(false);
        }
        if manifest.leaves_out_files {
            return Err(Error::Refused(format!(
                "the backup {name} was made without the cluster's files: choose another --backup, or restore \
                 this one with --keys-first, and then the files of another with --files"
            )));
        }
        if manifest.is_restore_pending {
            return Err(Error::Refused(format!(
                "the backup {name} was made while a restore of files was pending, and lacks some: choose another \
                 --backup, or restore this one with --keys-first, and then with --files its files and those \
                 of the earlier backup"
            )));
        }
        Ok(manifest.files.is_some())
    }

    /// Refuses files that are damaged, or need another master key.
    pub(super) fn verify_files(&self) -> Result<Verified, Error> {
        let skips = self.omissions.objects;
        let mut needed = self.backup.manifest().files.iter().flat_map(|files| &files.master_keys);
        if let Some(id) = needed.find(|id| !skips.encrypted && !self.master_keys.has(**id)) {
            return Err(Error::Refused(format!(
                "the backup {} has objects that are encrypted with the master key {id:016x}, which it lacks. Give the nodes' \
                 file with --files-key-file, or if it is lost, restore the rest with --skip-encrypted-files",
                self.backup.name()
            )));
        }
        Verified::check(self.backup, None, skips, self.reporter)
    }
}

/// Waits until the member has opened its disks, and fails unless all work. No other member has a copy of their chunks.
pub(super) async fn check_disks(files: &Files) -> Result<(), Error> {
    while files.is_opening_disks() {
        tokio::time::sleep(READY_INTERVAL).await;
    }
    let is_unusable =
        |disk: &DiskStatus| matches!(disk.state, DiskState::Failed | DiskState::Refused);
    match files.own_disks().into_iter().find(is_unusable) {
        None => Ok(()),
        Some(DiskStatus { path, cause, .. }) => Err(Error::Incomplete(format!(
            "the disk {path} cannot be used: {cause}. No node starts in the data directory until the same command has \
             continued and ended. To do without that disk, empty the data directory and the other disks"
        ))),
    }
}

/// Fails if an interrupted restore has used a disk that `member` lacks. Its node would have no right to read that one.
pub(super) fn check_disks_are_named(files: &Files, member: &NewMember) -> Result<(), Error> {
    let built_in = std::path::absolute(member.data_directory.join(DIRECTORY)).unwrap_or_default();
    let is_named = |path: &Path| path == built_in || member.disks.iter().any(|disk| disk == path);
    match files.own_disks().into_iter().find(|disk| !is_named(Path::new(&disk.path))) {
        None => Ok(()),
        Some(DiskStatus { path, .. }) => Err(Error::Incomplete(format!(
            "the interrupted restore has written files to {path}. Repeat the command with --disk {path}, too"
        ))),
    }
}

fn incomplete(cause: &str) -> Error {
    Error::Incomplete(format!(
        "the files are not all restored: {cause}. No node starts in the data directory until the same \
         command has continued and ended. If the files do not fit, add one more --disk. Or delete the directory, empty \
         the disks, and restore with --keys-first"
    ))
}

pub(super) async fn write(
    files: &Files,
    access: &Access,
    member: &FirstMember,
    verified: Verified,
) -> Result<Restored, Error> {
    let failed = |error: synod_files_server::Error| incomplete(&error.to_string());
    let backup = member.restored_from.backup;
    let deadline = Instant::now() + READY_TIMEOUT;
    let restore = loop {
        match files.begin_restore(access, RestoreKind::Whole(backup), &verified.master_keys).await {
            Err(synod_files_server::Error::Unavailable(_)) if Instant::now() < deadline => {
                tokio::time::sleep(READY_INTERVAL).await
            }
            begun => break begun.map_err(failed)?,
        }
    };
    let (items, reading) = verified.read_after(restore.position(), true);
    let restored = restore.run(items).await;
    let reading_error = reading.error().await;
    check_disks(files).await?;
    let restored = match (reading_error, restored) {
        // A rehearsal is neither continued nor repeated with other flags.
        (Some(error), _) if member.inventories.is_some() => {
            return Err(Error::Refused(error.to_string()));
        }
        (Some(error @ BackupError::Damaged { .. }), _) => {
            member.note_damaged_backup();
            let advice = describe_damage(&error);
            return Err(Error::Refused(format!(
                "{advice}. Until then, no node starts in the data directory"
            )));
        }
        (Some(error), _) => return Err(incomplete(&error.to_string())),
        (None, Err(synod_files_server::Error::Full)) => {
            return Err(incomplete("every disk for files is full, except for its reserve"));
        }
        (None, restored) => restored.map_err(failed)?,
    };
    files.end_restore(access).await.map_err(failed)?;
    if let Some(inventories) = &member.inventories
        && let Some(export) = files.export(access).await.map_err(failed)?
    {
        inventories.add(0, inventory_of_files(export.state(), &[]).map_err(failed)?);
    }
    Ok(restored)
}
