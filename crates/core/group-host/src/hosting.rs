//! Begins to host groups, and leaves them, while the node runs.
//!
//! # Invariants
//! - A group's first record is durable before the group runs.
//! - Every thread knows a group before the core passes on anything of it.

use crate::departure::Leftover;
use crate::error::HostError;
use crate::handle::HostHandle;
use crate::log_thread::LogTask;
use crate::open_group::OpenGroup;
use crate::snapshot_thread::SnapshotTask;
use std::sync::Arc;
use synod_catalog::{LeftGroup, first_record, new_log};
use synod_consensus::{GroupId, LogIndex, SnapshotMeta};
use synod_storage::Record;
use tokio::sync::oneshot;

impl HostHandle {
    /// Begins to host a group whose state this node does not have. `first` is its founding snapshot, which contains no
    /// entries. Returns whether it did: if the node was in the group before, some client may still read the old state.
    ///
    /// # Errors
    /// The state cannot be opened. [`HostError::Stopped`] if the node is stopping.
    pub async fn begin_hosting(
        &self,
        group: GroupId,
        first: SnapshotMeta,
    ) -> Result<bool, HostError> {
        let shared = &self.shared;
        let left = shared.status.left(group);
        if let Some(left) = left {
            self.remove_state(group, left).await?;
        }
        let engines = shared.engines.upgrade().ok_or(HostError::Stopped)?;
        if engines.is_closing(group) {
            return Ok(false);
        }
        let log = new_log(first, left);
        self.write_to_log(group, vec![first_record(group, &log)]).await?;
        let (config, clock) = (shared.config.clone(), shared.clock);
        let returns = left.map_or(0, |left| left.departures);
        let opening = tokio::task::spawn_blocking(move || {
            OpenGroup::open(&config, clock, &engines, group, log, returns)
        });
        let opened = opening.await.expect("it is never aborted, and a panic must not be hidden")?;
        let OpenGroup { generation, machine, core } = opened;
        shared.status.add(group, Arc::clone(&core.shared));
        shared.snapshots.push(SnapshotTask::Host(group, generation), 0);
        shared.apply.host(machine);
        shared.inbox.host(group, Box::new(core));
        Ok(true)
    }

    /// Leaves a group. The log keeps what this node has promised in it. If the group still exists, `removed` is an index that
    /// was committed after it had removed this node. Returns whether the node left: not if the group has added it again.
    ///
    /// # Errors
    /// [`HostError::Stopped`] if the node is stopping. It leaves the group after its next start.
    pub async fn leave(
        &self,
        group: GroupId,
        removed: Option<LogIndex>,
    ) -> Result<bool, HostError> {
        let shared = &self.shared;
        let leftover = shared.inbox.leave(group, removed).await;
        let Some(leftover) = leftover.map_err(|_| HostError::Stopped)? else {
            return Ok(false);
        };
        let Leftover { end, generation, removed_before, departures } = leftover;
        let left = LeftGroup { promised: end.ballot, generation, removed_before, departures };
        self.write_to_log(group, left.records(group, end)).await?;
        shared.status.leave(group, left);
        shared.snapshots.push(SnapshotTask::Leave(group, generation, None), 0);
        Ok(true)
    }

    async fn write_to_log(&self, group: GroupId, records: Vec<Record>) -> Result<(), HostError> {
        let (installed, durable) = oneshot::channel();
        self.shared.log.push(LogTask::Install { group, records, installed }, 0);
        durable.await.map_err(|_| HostError::Stopped)
    }

    /// Removes what may be there of the state of a group that this node has left.
    async fn remove_state(&self, group: GroupId, left: LeftGroup) -> Result<(), HostError> {
        let (removed, receiver) = oneshot::channel();
        let task = SnapshotTask::Leave(group, left.generation, Some(removed));
        self.shared.snapshots.push(task, 0);
        receiver.await.map_err(|_| HostError::Stopped)
    }
}
