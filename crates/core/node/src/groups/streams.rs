//! Creates the groups of streams when the first of Kafka's clients needs them, and more data groups after members were added.

use super::CreateGroupError;
use crate::cluster_version::ClusterVersion;
use crate::handle::NodeHandle;
use crate::limits::FIRST_LEADERS_TIMEOUT;
use crate::members::unreadable;
use std::sync::atomic::{AtomicI64, Ordering};
use synod_access::{Backend, Context, Failure, KeySpaceRefusal, Refused};
use synod_catalog::{NoNewGroup, ServiceGroups, StreamGroups};
use synod_consensus::GroupId;
use tokio::time::timeout;

const META: Context = Context::new(GroupId::META);

/// How often a node tries to create the service group. A change of any group's record voids an attempt.
const SERVICE_GROUP_ATTEMPTS_MAX: usize = 8;

/// The last revision of group 0 that had all groups of streams running.
#[derive(Debug, Default)]
pub(crate) struct CompleteStreams(AtomicI64);

fn refused(reason: KeySpaceRefusal) -> Failure {
    Failure::Refused(Refused::KeySpaces(reason))
}

impl NodeHandle {
    /// The groups of streams that run, as this node knows them.
    pub(crate) fn stream_groups(&self) -> Result<ServiceGroups, Failure> {
        StreamGroups::read(&self.host().status().meta().reader()).map_err(unreadable)
    }

    /// Whether the groups of streams run, and no other can be added now.
    pub(crate) fn has_all_stream_groups(&self) -> bool {
        let meta = self.host().status().meta().reader();
        let complete = &self.shared.complete_streams.0;
        if complete.load(Ordering::Relaxed) == meta.revision().0 {
            return true;
        }
        let (Ok(running), Ok((members, reachable))) =
            (StreamGroups::read(&meta), self.candidates())
        else {
            return false;
        };
        if !running.is_usable() || StreamGroups::read_existing(&meta) != Ok(running) {
            return false;
        }
        let missing = StreamGroups::create_data_groups(&meta, &members, &reachable);
        if matches!(missing, Ok(None)) {
            complete.store(meta.revision().0, Ordering::Relaxed);
        }
        matches!(missing, Ok(None | Some(Err(_))))
    }

    /// See [`synod_access::Administration::create_stream_groups`].
    pub(crate) async fn found_stream_groups(self) -> Result<(), Failure> {
        if self.cluster_version() < ClusterVersion::V3 {
            return Err(refused(KeySpaceRefusal::OldClusterForStreams));
        }
        let before = self.stream_groups()?;
        let founded = self.found_missing().await;
        let after = self.stream_groups()?;
        if !after.is_usable() {
            return founded.and(Err(refused(KeySpaceRefusal::NoGroup(NoNewGroup::MembersAway))));
        }
        let new = after.iter().filter(|group| before.iter().all(|old| old != *group));
        // Without them in time, the groups are there all the same, and their clients wait.
        let _ = timeout(FIRST_LEADERS_TIMEOUT, self.await_first_leaders(new.collect())).await;
        Ok(())
    }

    async fn found_missing(&self) -> Result<(), Failure> {
        for _ in 0..SERVICE_GROUP_ATTEMPTS_MAX {
            if self.begin_service_group(StreamGroups::SERVICE).await? {
                break;
            }
        }
        self.begin_data_groups().await?;
        let meta = self.host().status().meta().reader();
        for group in StreamGroups::read_existing(&meta).map_err(unreadable)?.iter() {
            match self.await_founding(group).await {
                Ok(()) => {}
                Err(CreateGroupError::Failed(failure)) => return Err(failure),
                Err(_) => return Err(refused(KeySpaceRefusal::MemberSilent)),
            }
        }
        Ok(())
    }

    async fn begin_data_groups(&self) -> Result<(), Failure> {
        loop {
            self.linearize(&META).await?;
            let (members, reachable) = self.candidates()?;
            let meta = self.host().status().meta().reader();
            let missing = StreamGroups::create_data_groups(&meta, &members, &reachable);
            let Some(command) = missing.map_err(unreadable)? else { return Ok(()) };
            let command = command.map_err(|reason| refused(KeySpaceRefusal::NoGroup(reason)))?;
            if self.host().change_meta(&command).await? {
                return Ok(());
            }
        }
    }

    /// Waits until each group has a leader. A data group has its intended one when its first move ends.
    async fn await_first_leaders(&self, groups: Vec<GroupId>) -> Option<()> {
        let mut changed = self.host().status().meta().revision_changed();
        for group in groups {
            while self.group_record(group).ok()??.is_moving() {
                changed.changed().await.ok()?;
            }
            if let Some(shared) = self.host().status().group(group) {
                shared.leader_changed().wait_for(Option::is_some).await.ok()?;
            }
        }
        Some(())
    }
}
