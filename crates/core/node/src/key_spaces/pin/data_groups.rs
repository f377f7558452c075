//! Pins the data groups of a service after its service group, while the service holds back the changes that span them.

use super::UNAVAILABLE;
use crate::cluster_version::ClusterVersion;
use crate::handle::NodeHandle;
use crate::key_spaces::META;
use crate::limits::{PIN_ATTEMPTS_MAX, PIN_RETRY_DELAY, SERVICE_PAUSE_SECONDS};
use crate::members::unreadable;
use std::collections::{BTreeMap, BTreeSet};
use synod_access::{Backend, Context, Failure, PinnedService, PinnedState, draw};
use synod_catalog::Service;
use synod_consensus::GroupId;
use synod_mvcc::{Command, LeaseId, Put, Reader};
use tokio::time::sleep;

type Pinned = BTreeMap<GroupId, Box<dyn PinnedState>>;

impl NodeHandle {
    /// `first` is a confirmed state of the service group. The first round needs no pause, so a group that is down prolongs none.
    pub(super) async fn pin_with_data_groups(
        &self,
        service: &'static Service,
        (group, first): (GroupId, Reader),
    ) -> Result<PinnedService, Failure> {
        let (mut groups, mut pinned) = (self.data_groups_of(service).await?, Pinned::new());
        for attempt in 1..=PIN_ATTEMPTS_MAX {
            let left = groups.iter().copied().filter(|group| !pinned.contains_key(group));
            pinned.extend(self.pin_anywhere(left.collect()).await);
            if pinned.len() == groups.len() || attempt == PIN_ATTEMPTS_MAX {
                break;
            }
            sleep(PIN_RETRY_DELAY).await;
        }
        let prefix = service
            .data_groups()
            .and_then(|it| it.pauses)
            .filter(|_| self.cluster_version() >= ClusterVersion::V4);
        let mut state = Some(first);
        if let Some(prefix) = prefix
            && !self.is_unchanged(group, state.as_ref()).await
        {
            let down: BTreeSet<_> =
                groups.iter().copied().filter(|it| !pinned.contains_key(it)).collect();
            for attempt in 1..=PIN_ATTEMPTS_MAX {
                let pause = self.begin_pause(group, prefix).await;
                state = self.pin_own([group]).await.remove(&group);
                groups = self.data_groups_of(service).await?;
                pinned = self
                    .pin_anywhere(groups.iter().copied().filter(|it| !down.contains(it)).collect())
                    .await;
                // A full disk refuses the pause, but also the changes.
                let has_lasted = self.end_pause(group, pause).await
                    || self.is_unchanged(group, state.as_ref()).await;
                state = state.filter(|_| has_lasted);
                let is_whole = groups.iter().all(|it| pinned.contains_key(it) || down.contains(it));
                if (state.is_some() && is_whole) || attempt == PIN_ATTEMPTS_MAX {
                    break;
                }
                sleep(PIN_RETRY_DELAY).await;
            }
        }
        let data = groups
            .into_iter()
            .filter(|_| state.is_some())
            .map(|it| (it, pinned.remove(&it)))
            .collect();
        Ok(PinnedService { service, state: state.ok_or(UNAVAILABLE), data })
    }

    /// Call it after the service group is pinned: every data group that it names runs by then.
    async fn data_groups_of(&self, service: &Service) -> Result<Vec<GroupId>, Failure> {
        self.linearize(&META).await?;
        Ok(service.running_groups(&self.reader(&META)?).map_err(unreadable)?.data)
    }

    async fn is_unchanged(&self, group: GroupId, state: Option<&Reader>) -> bool {
        let now = self.pin_own([group]).await.remove(&group);
        now.zip(state).is_some_and(|(now, then)| now.revision() == then.revision())
    }

    /// The key has a lease, so that the pause also ends if this node fails.
    async fn begin_pause(&self, group: GroupId, prefix: &str) -> Option<LeaseId> {
        let lease = LeaseId(i64::from_le_bytes(draw().ok()?) & i64::MAX | 1);
        let grant =
            Command::LeaseGrant { lease, ttl_seconds: SERVICE_PAUSE_SECONDS, linger_seconds: 0 };
        let put = Put { key: format!("{prefix}{:016x}", lease.0).into(), lease, ..Put::default() };
        for command in [grant, Command::Put(put)] {
            self.propose(&Context::new(group), &command).await.ok()?.result.ok()?;
        }
        Some(lease)
    }

    /// Returns whether the pause has lasted until now.
    async fn end_pause(&self, group: GroupId, pause: Option<LeaseId>) -> bool {
        let Some(lease) = pause else { return false };
        self.propose(&Context::new(group), &Command::LeaseRevoke { lease })
            .await
            .is_ok_and(|it| it.result.is_ok())
    }
}
