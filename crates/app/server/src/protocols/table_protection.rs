//! Tells DynamoDB's API which settings for encryption and recovery are true of this cluster.

use clap::Args;
use std::sync::Arc;
use synod_backup_server::ScheduledBackups;
use synod_dynamodb_server::{Backups, Protection};

/// What the node cannot find out by itself.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct ProtectionFlags {
    /// State that the data directories are on encrypted volumes, so that tables accept DynamoDB's setting for encryption
    #[arg(long)]
    dynamodb_encrypted_disks: bool,

    /// For development: tables accept DynamoDB's settings for encryption and point-in-time recovery, although they have no effect
    #[arg(long)]
    dynamodb_emulate_protection: bool,
}

impl ProtectionFlags {
    pub(crate) fn with(self, backups: &Arc<ScheduledBackups>) -> Protection {
        let backups = Arc::clone(backups);
        Protection {
            is_emulated: self.dynamodb_emulate_protection,
            has_encrypted_disks: self.dynamodb_encrypted_disks,
            backups: Arc::new(move || scheduled(&backups)),
        }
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
