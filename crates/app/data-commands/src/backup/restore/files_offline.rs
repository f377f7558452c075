//! Writes the files of a backup to the data directory of a new cluster, through a node without ports.

use super::files::{Verified, describe_damage};
use std::sync::Arc;
use std::time::{Duration, Instant};
use synod_access::{Access, AccessControl, Audit, Context, LoginOptions};
use synod_backup::BackupError;
use synod_backup_server::inventory_of_files;
use synod_catalog::Service;
use synod_cli::problem::Problem;
use synod_consensus::GroupId;
use synod_files_server::{
    DIRECTORY, Files, FilesOptions, FilesService, MasterKeys, RestoreKind, Restored,
};
use synod_node::{FirstMember, NodeHandle};

/// The space that the restore leaves free, in bytes. Only its own entries need room in the log.
const RESERVE_BYTES: u64 = 256 << 20;

/// How long the node may take to elect itself and to create the group of files. It takes seconds.
const READY_TIMEOUT: Duration = Duration::from_secs(120);

/// How often the restore looks whether it has.
const READY_INTERVAL: Duration = Duration::from_millis(20);

/// Completes once a node can start in the member's directory.
pub(super) async fn restore(
    member: &FirstMember,
    (verified, master_keys): (Verified, MasterKeys),
    services: &[&'static Service],
) -> Result<Restored, Problem> {
    let node =
        member.start_for_files(services).await.map_err(|error| incomplete(&error.to_string()))?;
    let restored = with_store(member, &node.handle(), verified, master_keys).await;
    node.stop().await;
    let restored = restored?;
    member.finish_files().map_err(|error| incomplete(&error.to_string()))?;
    Ok(restored)
}

fn incomplete(cause: &str) -> Problem {
    Problem::Incomplete(format!(
        "the files are not all restored: {cause}. No node starts in the data directory until the same \
         command has continued and ended. If the files do not fit on one node, delete the directory, and \
         restore with --keys-first"
    ))
}

async fn with_store(
    member: &FirstMember,
    node: &NodeHandle,
    verified: Verified,
    master_keys: MasterKeys,
) -> Result<Restored, Problem> {
    let control =
        AccessControl::new(Arc::new(node.clone()), LoginOptions::default(), Audit::default());
    let access = control.as_node(Context::new(GroupId::DEFAULT));
    let options = FilesOptions {
        reserve_bytes: Some(RESERVE_BYTES),
        master_keys,
        ..FilesOptions::new(member.data_directory.join(DIRECTORY))
    };
    let service = FilesService::start(control, Arc::new(node.clone()), options)
        .await
        .map_err(|cause| incomplete(&cause))?;
    let files = service.files();
    let restored = tokio::select! {
        restored = write(&files, &access, member, verified) => restored,
        reason = node.stopped() => Err(incomplete(&reason.to_string())),
        reason = service.failed() => Err(incomplete(&reason)),
    };
    service.stop().await;
    restored
}

async fn write(
    files: &Files,
    access: &Access,
    member: &FirstMember,
    verified: Verified,
) -> Result<Restored, Problem> {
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
    let restored = match (reading.error().await, restored) {
        // A rehearsal is neither continued nor repeated with other flags.
        (Some(error), _) if member.inventories.is_some() => {
            return Err(Problem::Refused(error.to_string()));
        }
        (Some(error @ BackupError::Damaged { .. }), _) => {
            member.note_damaged_backup();
            let advice = describe_damage(&error);
            return Err(Problem::Refused(format!(
                "{advice}. Until then, no node starts in the data directory"
            )));
        }
        (Some(error), _) => return Err(incomplete(&error.to_string())),
        (None, Err(synod_files_server::Error::Full)) => return Err(incomplete("the disk is full")),
        (None, restored) => restored.map_err(failed)?,
    };
    files.end_restore(access).await.map_err(failed)?;
    if let Some(inventories) = &member.inventories
        && let Some(export) = files.export(access).await.map_err(failed)?
    {
        inventories.add(0, inventory_of_files(export.state()).map_err(failed)?);
    }
    Ok(restored)
}
