//! Backups that a cluster makes by itself, in an S3-compatible store.
//!
//! Group 0 has the schedule, the recovery key, and the progress, which names one member as the **runner**. That member pins all
//! groups, and passes their changes to a [`synod_backup::repository::Chain`]. The leader of group 0 takes over from a runner that is
//! down, or cannot do its work.
//!
//! # Invariants
//! - A runner has a term of its own, and records nothing once a later one has begun. It prunes only up to a point that every later
//!   runner finds.
//! - No write waits for the store: commits over several groups pause only while the states are pinned.
//! - No request returns the recovery key or the store's secret.
//!
//! # Tests
//! `synod-backup` tests the format and the pruning. `tests/backups/` of the system tests runs real clusters and stores.

mod files;
mod limits;
mod point;
mod records;
mod report;
mod requests;
mod runner;
mod supervisor;

pub use point::{ACCESS_KEYS_SECRET, FILES_KEYS_SECRET};
pub use records::{RECOVERY_KEY, store_address};
pub use requests::Error;

use synod_access::{Access, AccessControl, Context};
use synod_consensus::GroupId;
use synod_files_server::Files;

/// A node's part in scheduled backups.
#[derive(Clone, Debug)]
pub struct ScheduledBackups {
    /// The node's own access to group 0.
    meta: Access,
    files: Files,
}

impl ScheduledBackups {
    /// Call [`ScheduledBackups::run`].
    #[must_use]
    pub fn new(access_control: &AccessControl, files: Files) -> Self {
        Self { meta: access_control.as_node(Context::new(GroupId::META)), files }
    }

    fn now_ms(&self) -> u64 {
        self.meta.environment().clock.now_ms()
    }
}
