//! Creates the groups of a service when its first client needs them, and more data groups after members were added.

use super::CreateGroupError;
use crate::handle::NodeHandle;
use crate::limits::FIRST_LEADERS_TIMEOUT;
use crate::members::unreadable;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use synod_access::{Backend, Context, Failure, KeySpaceRefusal, Refused};
use synod_catalog::{NoNewGroup, Service, ServiceGroups, StreamGroups};
use synod_consensus::GroupId;
use synod_mvcc::Revision;
use tokio::time::timeout;

const META: Context = Context::new(GroupId::META);

/// How often a node tries to create the service group. A change of any group's record voids an attempt.
const SERVICE_GROUP_ATTEMPTS_MAX: usize = 8;

/// For each service, the last revision of group 0 that had all of its groups running, and how many were asked for.
#[derive(Debug, Default)]
pub(crate) struct CompleteServices(Mutex<BTreeMap<&'static str, (Revision, usize)>>);

fn refused(reason: KeySpaceRefusal) -> Failure {
    Failure::Refused(Refused::KeySpaces(reason))
}

impl NodeHandle {
    /// The groups of streams that run, as this node knows them.
    pub(crate) fn stream_groups(&self) -> Result<ServiceGroups, Failure> {
        StreamGroups::read(&self.host().status().meta().reader()).map_err(unreadable)
    }

    /// Whether the groups of a service run, and no other can be added now.
    pub(crate) fn has_all_groups(&self, service: &Service, at_least: usize) -> bool {
        let meta = self.host().status().meta().reader();
        let complete = || self.shared.complete_services.0.lock();
        let is_known = |(revision, count): &(Revision, usize)| {
            *revision == meta.revision() && *count >= at_least
        };
        if complete().get(service.name).is_some_and(is_known) {
            return true;
        }
        let (Ok(running), Ok((members, reachable))) =
            (service.running_groups(&meta), self.candidates())
        else {
            return false;
        };
        if !running.is_usable() || service.existing_groups(&meta) != Ok(running) {
            return false;
        }
        let missing = service.create_data_groups(&meta, &members, &reachable, at_least);
        if matches!(missing, Ok(None)) {
            complete().insert(service.name, (meta.revision(), at_least));
        }
        matches!(missing, Ok(None | Some(Err(_))))
    }

    /// See [`synod_access::Administration::create_data_groups`].
    pub(crate) async fn found_data_groups(
        self,
        service: &Service,
        at_least: usize,
    ) -> Result<(), Failure> {
        let running =
            || service.running_groups(&self.host().status().meta().reader()).map_err(unreadable);
        let before = running()?;
        let founded = self.found_missing(service, at_least).await;
        let after = running()?;
        if !after.is_usable() {
            return founded.and(Err(refused(KeySpaceRefusal::NoGroup(NoNewGroup::MembersAway))));
        }
        let new = after.iter().filter(|group| before.iter().all(|old| old != *group));
        // Without them in time, the groups are there all the same, and their clients wait.
        let _ = timeout(FIRST_LEADERS_TIMEOUT, self.await_first_leaders(new.collect())).await;
        Ok(())
    }

    async fn found_missing(&self, service: &Service, at_least: usize) -> Result<(), Failure> {
        for _ in 0..SERVICE_GROUP_ATTEMPTS_MAX {
            if self.begin_service_group(service.name).await? {
                break;
            }
        }
        self.begin_data_groups(service, at_least).await?;
        let meta = self.host().status().meta().reader();
        for group in service.existing_groups(&meta).map_err(unreadable)?.iter() {
            match self.await_founding(group).await {
                Ok(()) => {}
                Err(CreateGroupError::Failed(failure)) => return Err(failure),
                Err(_) => return Err(refused(KeySpaceRefusal::MemberSilent)),
            }
        }
        Ok(())
    }

    async fn begin_data_groups(&self, service: &Service, at_least: usize) -> Result<(), Failure> {
        loop {
            self.linearize(&META).await?;
            let (members, reachable) = self.candidates()?;
            let meta = self.host().status().meta().reader();
            let missing = service.create_data_groups(&meta, &members, &reachable, at_least);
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
