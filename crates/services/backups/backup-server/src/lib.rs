//! A node's part in backups. It writes every backup as a point of [`synod_backup::repository`] (`point/`, `files.rs`).
//! `directory.rs` writes one for `synod backup create`, which `calls/` sends to that command. The rest makes scheduled backups, in an
//! S3-compatible store.
//!
//! # A scheduled backup
//! Group 0 has the schedule, the recovery key, and the progress (`records.rs`). The progress names one member as the **runner**, in a
//! term of its own. It stays the runner when the leader of group 0 changes. One backup is called a **point**.
//!
//! 1. The leader of group 0 makes itself the runner if there is none, or that one is down or cannot do its work (`supervisor.rs`).
//! 2. The runner's thread waits until the interval has passed, or an operator asks for a backup (`runner.rs`).
//! 3. It has the node pin the states of all groups, at one moment if possible (`node/src/key_spaces/pin.rs`). Then it uploads as chunks
//!    what has changed since the last point (`point.rs`, `files.rs`).
//! 4. It announces the point in group 0, and then writes the object that lists its chunks.
//! 5. It checks that a restore would choose this point, and records the outcome (`outcome.rs`). If the point of a cloned cluster
//!    hides it, `fork.rs` decides which copy goes on. A runner that keeps failing for reasons of its own machine, or whose replicas lag,
//!    hands over to the next member.
//! 6. From time to time, a second thread prunes old points and verifies the others (`maintainer.rs`).
//!
//! The leader of group 0 raises the findings, from the progress alone (`report.rs`).
//!
//! # Invariants
//! - A runner changes the progress only through `Member::record`, which refuses once a later term has begun.
//! - A runner begins to prune only after a majority has confirmed its term and the retention. It prunes only up to a point that every
//!   later runner finds.
//! - A point counts as done only if a restore would choose it, and a runner announces it before it writes it.
//! - A replaced runner may still write the point that it has announced. Its successor builds on that point, or passes over it.
//! - The store has a retention before the schedule does, unless the new one is no longer than the old.
//! - No write waits for the store: writes pause only while the states are pinned.
//! - No request returns the recovery key or the store's secret.
//!
//! # Tests
//! `tests/slow/backups.rs` of `synod-sim-nodes` changes and stalls runners, and lets points expire. `synod-backup` tests
//! the format and the pruning. `tests/backups/` of the system tests runs real clusters and stores.

mod calls;
pub mod defaults;
mod directory;
mod files;
mod fork;
mod history;
mod limits;
mod maintainer;
mod member;
mod outcome;
mod point;
mod record_calls;
mod records;
mod report;
mod requests;
mod runner;
mod running;
mod schedule_calls;
mod supervisor;
mod waiter;
mod worker;

pub use directory::{Encryption, back_up_stopped};
pub use files::inventory_of_files;
pub use point::{
    ACCESS_KEYS_SECRET, FILES_KEYS_SECRET, FilesState, GroupState, KeysState, ServiceState, States,
};
pub use records::{RECOVERY_KEY, store_address};
pub use requests::Error;
pub use running::add_calls;

use std::sync::Arc;
use synod_access::{Access, AccessControl, Context, HistoryReader};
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
    /// Call [`ScheduledBackups::run`], and keep the result as long as the node runs: compactions ask it.
    #[must_use]
    pub fn new(access_control: &AccessControl, files: Files) -> Arc<Self> {
        let meta = access_control.as_node(Context::new(GroupId::META));
        let backups = Arc::new(Self { meta, files });
        let reader: Arc<dyn HistoryReader> = backups.clone();
        backups.meta.environment().history_reader.install(Arc::downgrade(&reader));
        backups
    }

    fn member_id(&self) -> u64 {
        self.meta.identity().member_id
    }

    fn cluster_id(&self) -> u64 {
        self.meta.identity().cluster_id
    }

    fn now_ms(&self) -> u64 {
        self.meta.environment().clock.now_ms()
    }
}
