//! Pins the states of all groups for a backup, within one pause of the commits over several groups.
//!
//! # Invariants
//! - Every commit has taken effect in all or none of the states that are returned together.
//! - A pause ends when the states are pinned. Groups that are down are not asked to pause, so they do not prolong it.

mod data_groups;
mod remote;

use super::META;
use super::export::accounts_in;
use crate::error::UnknownService;
use crate::handle::NodeHandle;
use crate::limits::{PIN_ATTEMPTS_MAX, PIN_OWN_TIMEOUT, PIN_RETRY_DELAY, PIN_TIMEOUT};
use crate::members::unreadable;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use synod_access::{
    Backend, BackupSource, Failure, KeySpaceSettings, PinnedCluster, PinnedKeySpace, PinnedService,
    PinnedState, Refused,
};
use synod_auth::Realm;
use synod_catalog::{Pinning, Service, unknown_service};
use synod_consensus::GroupId;
use synod_mvcc::Reader;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const UNAVAILABLE: Failure = Failure::Refused(Refused::NoLeader);

/// The groups of a backup, except for the default key space.
struct Contents {
    source: BackupSource,
    /// Those of `source` that are not skipped.
    services: Vec<(&'static Service, GroupId)>,
    /// Their data groups, by service group.
    data_groups: BTreeMap<GroupId, Vec<GroupId>>,
}

impl Contents {
    fn key_spaces(&self) -> impl Iterator<Item = GroupId> {
        self.source.key_spaces.iter().map(|it| it.group)
    }

    fn services_in_pause(&self) -> impl Iterator<Item = (&'static Service, GroupId)> {
        self.services.iter().copied().filter(|(it, _)| is_pinned_in_pause(it))
    }

    /// The groups that must pause.
    fn groups(&self) -> BTreeSet<GroupId> {
        let (services, data) =
            (self.services_in_pause().map(|it| it.1), self.data_groups.values().flatten().copied());
        self.key_spaces().chain(services).chain(data).collect()
    }
}

fn is_pinned_in_pause(service: &Service) -> bool {
    service.pinning == Pinning::InPause || service.data_groups().is_some()
}

/// The states that one attempt has pinned.
struct Pins {
    keys: Option<Reader>,
    /// Key spaces and data groups.
    placed: BTreeMap<GroupId, Box<dyn PinnedState>>,
    services: BTreeMap<GroupId, Reader>,
}

impl Pins {
    fn has(&self, group: GroupId) -> bool {
        self.placed.contains_key(&group) || self.services.contains_key(&group)
    }
}

impl NodeHandle {
    /// See [`synod_access::Administration::pin_cluster`].
    pub(crate) async fn pin_all(
        self,
        skipped: Vec<&'static str>,
    ) -> Result<PinnedCluster, Failure> {
        for attempt in 1..=PIN_ATTEMPTS_MAX {
            let before = self.contents(&skipped).await?;
            let available = self.drain_each(before.groups()).await;
            let pins = self.pin_in_pause(&before, &available).await?;
            // A group that was created meanwhile was not paused, and may have the other half of a commit.
            let mut after = self.contents(&skipped).await?;
            // A restore may have ended after its files were pinned.
            after.source.is_restore_pending |= before.source.is_restore_pending;
            let is_whole = after.groups().is_subset(&before.groups())
                && after.groups().intersection(&available).all(|group| pins.has(*group));
            if pins.keys.is_some() && (is_whole || attempt == PIN_ATTEMPTS_MAX) {
                return self.complete(after, pins).await;
            }
            sleep(PIN_RETRY_DELAY).await;
        }
        Err(UNAVAILABLE)
    }

    async fn contents(&self, skipped: &[&str]) -> Result<Contents, Failure> {
        self.linearize(&META).await?;
        let unknown = unknown_service(&self.reader(&META)?, &self.shared.declared_services);
        if let Some(name) = unknown.map_err(unreadable)? {
            return Err(Failure::Fatal(UnknownService(name).to_string()));
        }
        let source = self.describe_for_backup()?;
        let mut services = source.services.clone();
        services.retain(|(service, _)| !skipped.contains(&service.name));
        let (meta, mut data_groups) = (self.reader(&META)?, BTreeMap::new());
        for (service, group) in &services {
            data_groups.insert(*group, service.running_groups(&meta).map_err(unreadable)?.data);
        }
        Ok(Contents { source, services, data_groups })
    }

    /// Adds the accounts, and the groups that need no pause.
    async fn complete(&self, contents: Contents, mut pins: Pins) -> Result<PinnedCluster, Failure> {
        let (source, meta) = (contents.source, self.reader(&META)?);
        let key_space = |settings: &KeySpaceSettings| {
            let accounts =
                accounts_in(Realm::KeySpace(settings.group), &meta).map_err(unreadable)?;
            let state = pins.placed.remove(&settings.group);
            Ok(PinnedKeySpace { settings: settings.clone(), accounts, state })
        };
        let key_spaces = source.key_spaces.iter().map(key_space).collect::<Result<_, Failure>>()?;
        let mut services = Vec::new();
        for (service, group) in contents.services {
            let state = match is_pinned_in_pause(service) {
                true => pins.services.remove(&group),
                false => self.pin_with_retries(group).await,
            };
            let data = contents.data_groups[&group].iter().filter(|_| state.is_some());
            let data = data.map(|it| (*it, pins.placed.remove(it))).collect();
            services.push(PinnedService { service, state: state.ok_or(UNAVAILABLE), data });
        }
        Ok(PinnedCluster { source, keys: pins.keys.ok_or(UNAVAILABLE)?, key_spaces, services })
    }

    async fn pin_with_retries(&self, group: GroupId) -> Option<Reader> {
        for _ in 0..PIN_ATTEMPTS_MAX {
            if let Some(state) = self.pin_own([group]).await.remove(&group) {
                return Some(state);
            }
            sleep(PIN_RETRY_DELAY).await;
        }
        None
    }

    /// Returns the groups that respond and can end their transactions. The pause then need not wait for dead coordinators.
    async fn drain_each(&self, groups: BTreeSet<GroupId>) -> BTreeSet<GroupId> {
        let drain = |group| {
            let node = self.clone();
            async move { node.transactions().drain(group).await.ok().map(|()| group) }
        };
        let drains: JoinSet<_> = groups.into_iter().map(drain).collect();
        drains.join_all().await.into_iter().flatten().collect()
    }

    /// Returns only states of groups in which the pause has lasted, and that of the default key space.
    async fn pin_in_pause(
        &self,
        contents: &Contents,
        groups: &BTreeSet<GroupId>,
    ) -> Result<Pins, Failure> {
        let pause = self.transactions().pause(groups.iter().copied().collect()).await?;
        let is_drained = |group: &GroupId| pause.drained.contains(group);
        let (mut keys, mut placed) = tokio::join!(
            self.pin_own([GroupId::DEFAULT]),
            self.pin_anywhere(contents.key_spaces().filter(is_drained).collect())
        );
        // After the keys, so that the backup has the objects that they mention.
        let (drained, mut services): (Vec<_>, _) = (
            contents.services_in_pause().filter(|it| is_drained(&it.1)).collect(),
            BTreeMap::new(),
        );
        for (service, group) in drained {
            let data = contents.data_groups[&group].iter().copied().filter(is_drained).collect();
            if let Some((state, data)) = self.pin_service(service, group, data).await {
                services.insert(group, state);
                placed.extend(data);
            }
        }
        let lasted = self.transactions().resume(pause).await?;
        placed.retain(|group, _| lasted.contains(group));
        services.retain(|group, _| lasted.contains(group));
        Ok(Pins { keys: keys.remove(&GroupId::DEFAULT), placed, services })
    }

    /// Prefers this node's replicas, unless they lag.
    async fn pin_anywhere(
        &self,
        mut groups: BTreeSet<GroupId>,
    ) -> BTreeMap<GroupId, Box<dyn PinnedState>> {
        let mut own = self.pin_own_within(groups.clone(), PIN_OWN_TIMEOUT).await;
        groups.retain(|group| !own.contains_key(group));
        let mut pinned = self.pin_elsewhere(groups.clone()).await;
        groups.retain(|group| !pinned.contains_key(group));
        own.extend(self.pin_own(groups).await);
        for (group, state) in own {
            pinned.insert(group, Box::new(state));
        }
        pinned
    }

    /// The states of those groups that this node serves and can confirm in time.
    async fn pin_own(
        &self,
        groups: impl IntoIterator<Item = GroupId>,
    ) -> BTreeMap<GroupId, Reader> {
        self.pin_own_within(groups, PIN_TIMEOUT).await
    }

    async fn pin_own_within(
        &self,
        groups: impl IntoIterator<Item = GroupId>,
        limit: Duration,
    ) -> BTreeMap<GroupId, Reader> {
        let serves = |it: &GroupId| self.host().status().group(*it).is_some_and(|it| it.serves());
        let confirm = |group| {
            let node = self.clone();
            async move {
                let state = timeout(limit, node.confirmed_state(group)).await.ok()?.ok()?;
                Some((group, state))
            }
        };
        let wanted = groups.into_iter().filter(|it| *it == GroupId::DEFAULT || serves(it));
        let confirmations: JoinSet<_> = wanted.map(confirm).collect();
        confirmations.join_all().await.into_iter().flatten().collect()
    }
}
