//! Frees the space of compacted history when a client asks for it. Otherwise the engine frees it
//! while it merges what is written later.

use crate::apply::{ApplyTask, RemovedHistory};
use crate::engines::BOOTSTRAP_GROUPS;
use crate::handle::HostHandle;
use std::collections::BTreeMap;
use synod_access::{Failure, Refused};
use synod_consensus::GroupId;
use tokio::sync::oneshot;
use tracing::warn;

const STOPPED: Failure = Failure::Refused(Refused::Stopped);

impl HostHandle {
    /// Completes once the space of a group's history that was compacted before the call is free on this
    /// node. At once if it was not compacted since the last time.
    ///
    /// # Errors
    /// [`Refused::DiskFull`] if that needs more room than there is.
    pub async fn free_history(self, group: GroupId) -> Result<(), Failure> {
        let _permit = self.admit(group)?;
        // This node may not have applied the compaction yet. Without a leader, it frees what it can.
        let _ = self.linearize(group).await;
        let mut freed = self.shared.freed_history.lock().await;
        // Groups that share an engine are freed together.
        let groups: &[GroupId] =
            if BOOTSTRAP_GROUPS.contains(&group) { &BOOTSTRAP_GROUPS } else { &[group] };
        let removed = self.remove_history(groups).await?;
        if removed.iter().any(|(group, history)| freed.get(group) != Some(history)) {
            self.rewrite_engine(group).await?;
            // The published readers keep the old files.
            self.remove_history(groups).await?;
            freed.extend(removed);
        }
        Ok(())
    }

    /// Waits until these groups have removed all compacted history and replaced their readers.
    async fn remove_history(
        &self,
        groups: &[GroupId],
    ) -> Result<BTreeMap<GroupId, RemovedHistory>, Failure> {
        let mut removed = BTreeMap::new();
        for &group in groups {
            let (sender, receiver) = oneshot::channel();
            self.shared.apply.push(group, ApplyTask::RemoveHistory(sender));
            let left_or_stopped = |_| self.hosted(group).err().unwrap_or(STOPPED);
            removed.insert(group, receiver.await.map_err(left_or_stopped)?);
        }
        Ok(removed)
    }

    async fn rewrite_engine(&self, group: GroupId) -> Result<(), Failure> {
        let (sender, receiver) = oneshot::channel();
        let engines = self.shared.engines.upgrade().ok_or(STOPPED)?;
        let engine = engines.of(group).map_err(|error| Failure::Fatal(error.to_string()))?;
        engine.rewrite(Box::new(move |result| {
            // The request may have been given up.
            let _ = sender.send(result);
        }));
        drop((engine, engines));
        receiver.await.map_err(|_| STOPPED)?.map_err(|error| {
            warn!(%error, "cannot free the space of compacted history");
            Failure::Refused(Refused::DiskFull)
        })
    }
}
