//! The backups that the cluster has recorded.

use crate::problem::Problem;
use crate::text;
use crate::view::{Cell, Page, Section};
use crate::visitor::{Visitor, answer};
use synod_api::synod::monitoring::v1::ListBackupsRequest;
use synod_api::synod::monitoring::v1::backup_records_client::BackupRecordsClient;

const RECORDED_SINCE_VERSION: u32 = 3;

pub(crate) async fn show(visitor: Visitor) -> Result<Page, Problem> {
    let listed =
        answer(BackupRecordsClient::new(visitor.channel()).list(ListBackupsRequest {})).await?;
    let rows = listed.backups.iter().map(|backup| {
        vec![
            Cell::data(&backup.name),
            Cell::duration(text::now().saturating_sub(backup.time_milliseconds) / 1_000),
            Cell::time(backup.time_milliseconds),
            Cell::data(&backup.origin),
            Cell::size(backup.bytes),
            Cell::data(&backup.directory),
        ]
    });
    let is_recording = visitor.access.status().cluster_version >= RECORDED_SINCE_VERSION;
    let section = Section::new("backups", "")
        .note_if(!is_recording, "Backups are recorded only after `synod cluster upgrade`.")
        .table(
            &["Backup", "Age", "Completed", "Of", "Size", "Directory"],
            rows,
            "The cluster knows of no backup. `synod backup create DIRECTORY` makes one.",
        )
        .note_if(
            !listed.backups.is_empty(),
            "`synod backup verify DIRECTORY` checks that they are still intact.",
        )
        .command(visitor.command(&["cluster", "backups"], Vec::new()));
    Ok(Page::new("backups", "Backups").with(section))
}
