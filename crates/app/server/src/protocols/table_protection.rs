//! Tells DynamoDB's API which settings for encryption and recovery are true of this cluster.

use crate::settings::SettingsInForce;
use std::sync::Arc;
use synod_backup_server::ScheduledBackups;
use synod_dynamodb_server::{Backups, Protection};

pub(crate) fn protection(
    settings: &SettingsInForce,
    backups: &Arc<ScheduledBackups>,
) -> Protection {
    let backups = Arc::clone(backups);
    Protection {
        is_emulated: settings.follow(|it| it.dynamodb_emulate_protection),
        has_encrypted_disks: settings.follow(|it| it.dynamodb_encrypted_disks),
        backups: Arc::new(move || scheduled(&backups)),
    }
}

fn scheduled(backups: &ScheduledBackups) -> Option<Backups> {
    let status = backups.status().ok()?;
    let progress = status.progress.filter(|it| !it.point.is_empty() && it.oldest_ms > 0);
    Some(Backups {
        kept_ms: status.schedule?.keep_all_ms,
        period_ms: progress.map(|it| (it.oldest_ms, it.point_ms)),
    })
}
